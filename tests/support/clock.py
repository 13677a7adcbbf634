"""A clock without real waits, for testing modules that wait."""

from __future__ import annotations

import pytest


class Clock:
    """Replaces the module ``time``: sleeping only advances the clock."""

    def __init__(self) -> None:
        self.now = 100.0

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def rule(self, monkeypatch: pytest.MonkeyPatch, *modules: str) -> None:
        """Use this clock in these modules of ``labhelpers``. Its time does not depend on the machine's speed."""
        monkeypatch.delenv("WORKSHOP_SLOWNESS", raising=False)
        for module in modules:
            monkeypatch.setattr(f"labhelpers.{module}.time", self)
