"""An IPython extension that says to run a chapter's first cell, where a later cell fails in a new kernel.

That happens after a restart of the kernel, and after following a link to the other language in the middle of a
chapter. Both kernelspecs load it; ``%load_ext labhelpers`` replaces its handler.
"""

from __future__ import annotations

import os
import re
from types import TracebackType
from typing import Any

from IPython.core.error import UsageError

from labhelpers.common.i18n import tr

CHAPTER_NOTEBOOK = re.compile(r"(^|/)(en|fr)/\d\d_[^/]+\.ipynb$")


def load_ipython_extension(ipython: Any) -> None:
    """Handle unknown names and magics, if JupyterLab started this kernel for a chapter."""
    if CHAPTER_NOTEBOOK.search(os.environ.get("JPY_SESSION_NAME", "")):
        ipython.set_custom_exc((NameError, UsageError), _remind)


def _remind(
    ipython: Any, kind: type[Exception], error: Exception, trace: TracebackType, tb_offset: int | None = None
) -> list[str]:
    message = tr(
        "Run the chapter's first cell, which begins with %load_ext, and the cells whose results this one uses. That is "
        "needed again after a restart of the kernel, and in the other language, which has its own kernel."
    )
    lines = [f"{kind.__name__}: {error}", message]
    ipython._showtraceback(kind, error, lines)
    return lines
