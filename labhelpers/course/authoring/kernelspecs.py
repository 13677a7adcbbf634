"""The two kernelspecs, English and français, that the notebooks name."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import Any

from labhelpers.common.i18n import Language


@dataclass(frozen=True, slots=True)
class KernelSpec:
    """One language's kernelspec."""

    language: Language
    name: str
    display_name: str

    def in_notebook(self) -> dict[str, str]:
        """How a notebook's metadata names it."""
        return {"name": self.name, "display_name": self.display_name, "language": "python"}

    def spec(self) -> dict[str, Any]:
        python = sys.executable
        return {
            # Silent about TCP without encryption: JupyterLab's kernels listen on loopback, their messages are signed.
            "argv": [python, "-m", "ipykernel_launcher", "-f", "{connection_file}", "--IPKernelApp.log_level=40"],
            "display_name": self.display_name,
            "language": "python",
            # The second silences a warning that the debugger prints at every start.
            "env": {"WORKSHOP_LANGUAGE": self.language, "PYDEVD_DISABLE_FILE_VALIDATION": "1"},
            "metadata": {"debugger": False},
        }


KERNELS: dict[Language, KernelSpec] = {
    "en": KernelSpec("en", "workshop-en", "English"),
    "fr": KernelSpec("fr", "workshop-fr", "Français"),
}
