"""Defines the two Jupyter kernelspecs, English and French, that the notebooks name."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from typing import Any

from labhelpers.common.i18n import Language


@dataclass(frozen=True, slots=True)
class KernelSpec:
    """The kernelspec for one language.

    Attributes:
        language: The language of the kernel's messages.
        name: The identifier by which notebooks name the kernel.
        display_name: The name that JupyterLab shows.
    """

    language: Language
    name: str
    display_name: str

    def in_notebook(self) -> dict[str, str]:
        """Return the ``kernelspec`` entry for a notebook's metadata."""
        return {"name": self.name, "display_name": self.display_name, "language": "python"}

    def spec(self) -> dict[str, Any]:
        """Return the contents of ``kernel.json``, for the running Python interpreter."""
        # The log level hides a warning about unencrypted TCP: kernels listen on loopback and sign their messages.
        options = ["--IPKernelApp.log_level=40", "--IPKernelApp.ignore_cwd=True"]
        options += ["--ext=labhelpers.jupyter.safeguards", "--ext=labhelpers.jupyter.reminder"]
        return {
            # With -P and ignore_cwd, a file beside the notebook is never imported in place of a module.
            "argv": [sys.executable, "-P", "-m", "ipykernel_launcher", "-f", "{connection_file}", *options],
            "display_name": self.display_name,
            "language": "python",
            # The second variable silences a warning that the debugger prints at every start.
            "env": {"WORKSHOP_LANGUAGE": self.language, "PYDEVD_DISABLE_FILE_VALIDATION": "1"},
            "metadata": {"debugger": False},
        }


KERNELS: dict[Language, KernelSpec] = {
    "en": KernelSpec("en", "workshop-en", "English"),
    "fr": KernelSpec("fr", "workshop-fr", "Français"),
}
