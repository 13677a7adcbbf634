"""Mistakes on a trial's command line are refused before a file is read or a lab is built."""

from __future__ import annotations

import pytest

from tests.standalone.unit.cli.test_lab import typed


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--setup", "no-such-psql -f schema.sql"], "There is no command 'no-such-psql'"),
        (["--program", "./no-such-shop"], "There is no command './no-such-shop'"),
        (["--program", "sh -c 'true"], "close its quotes"),
        (["--stored", "select 1"], "need --program"),
        (["--program", "sh", "--max-lost", "0"], "needs --stored"),
    ],
)
def test_mistake_is_refused_at_once(capsys: pytest.CaptureFixture[str], options: list[str], message: str) -> None:
    assert message in typed(capsys, "trial", "absent.yml", *options)
