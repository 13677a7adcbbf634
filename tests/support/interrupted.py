"""Says at which lines a test was interrupted. pytest names only the innermost one, which is mostly a library's."""

from __future__ import annotations

from pathlib import Path

import pytest

AT = "interrupted at "
"""How the line begins. The runner takes it into its summary."""


@pytest.hookimpl(trylast=True)  # once pytest has stopped capturing what is printed
def pytest_keyboard_interrupt(excinfo: pytest.ExceptionInfo[BaseException]) -> None:
    places = [(Path(entry.path), entry.lineno + 1) for entry in excinfo.traceback]
    if ours := [f"{path.name}:{line}" for path, line in places if "site-packages" not in path.parts]:
        print(f"\n{AT}{', '.join(ours)}", flush=True)
