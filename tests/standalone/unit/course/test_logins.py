"""Comparing a password with a role's verifier. The verifiers were made by PostgreSQL 17."""

from __future__ import annotations

import pytest

from labhelpers.course.toolkit.logins import is_password_of

VERIFIERS = [
    (
        "rep-pass",
        "SCRAM-SHA-256$4096:KJtFhE+ZkQ2nZz53BzLjzw==$iK8TkxDrgR6BTnwkpp152Iz9aZHpZjVGheTr1caMX/M=:"
        "7xB9oMTwn9q8mPkkB13zYgqGA1iaqNdMBxgBRCtWulM=",
    ),
    (
        "clé:\N{LATIN SMALL LIGATURE FI}",
        "SCRAM-SHA-256$4096:iDlz8Iz2YD4k60m8iQ2BHQ==$uWBAPky+XKI36U4zty61qBAeex03M616c4UMt5iTIM0=:"
        "IAuB4m6jPv2dRHeUffK20gIQRApcT2oSVFux+YSLzks=",
    ),
    ("rep-pass", "md54805b22b50f3b471288ac4fcb498bc14"),
]


@pytest.mark.parametrize(("password", "verifier"), VERIFIERS, ids=["scram", "scram beyond ASCII", "md5"])
def test_only_the_roles_password_matches_its_verifier(password: str, verifier: str) -> None:
    assert is_password_of("c", password, verifier)
    assert not is_password_of("c", password[:-1], verifier)


def test_no_password_matches_a_role_without_one() -> None:
    assert not is_password_of("c", "rep-pass", "")
