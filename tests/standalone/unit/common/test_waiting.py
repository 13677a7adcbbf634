"""The message of a wait that times out, and the factor that stretches timeouts on slow machines."""

from __future__ import annotations

import pytest

from labhelpers.common.errors import UsageError, WaitTimeoutError
from labhelpers.common.waiting import wait_until


@pytest.mark.parametrize("given", ["fast", "inf", "nan", "0", "-1"])
def test_non_numeric_timeout_factor_is_reported(given: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("WORKSHOP_SLOWNESS", given)
    with pytest.raises(UsageError, match="WORKSHOP_SLOWNESS"):
        wait_until(lambda: True, goal="nothing", timeout=1)


def test_timeout_reports_a_state_only_if_there_is_one() -> None:
    with pytest.raises(WaitTimeoutError, match=r"waiting for a leader\.$"):
        wait_until(lambda: False, goal="a leader", timeout=0)
    with pytest.raises(WaitTimeoutError, match=r"waiting for a leader\. Last seen: pg-1 is stopped\.$"):
        wait_until(lambda: False, goal="a leader", timeout=0, last_state=lambda: "pg-1 is stopped")
