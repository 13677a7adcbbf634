"""Opens the course in a browser, through a private page that redirects to its address.

The address has JupyterLab's token, which gives root. Any user can read a command line, so the browser gets only the
page's name. Jupyter has such a page too, but below ``~/.local``: a browser that is a snap, as on Ubuntu, reads only
visible files of the home directory (https://snapcraft.io/docs/home-interface).
"""

from __future__ import annotations

import threading
import webbrowser
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from markupsafe import Markup

from labhelpers.common.logs import suppress_and_log
from labhelpers.common.state_files import write_text
from labhelpers.jupyter.server_extension import address


def open_course(server: Mapping[str, Any]) -> None:
    """Write the page for a server, as ``jupyter server list --json`` describes it, and show it in a browser."""
    page = _page(server)
    redirect = Markup('<!DOCTYPE html><meta http-equiv="refresh" content="0;url={}">\n').format(address(server))
    with suppress_and_log(OSError):  # with a read-only home directory, the printed address remains
        write_text(page, redirect, mode=0o600)
        # A browser that $BROWSER names is waited for.
        threading.Thread(target=webbrowser.open, args=(page.as_uri(),)).start()


def remove_page(server: Mapping[str, Any]) -> None:
    """Remove a server's page, if it has one."""
    with suppress_and_log(OSError):
        _page(server).unlink(missing_ok=True)


def _page(server: Mapping[str, Any]) -> Path:
    return Path.home() / f"open-patroni-workshop-{server['port']}.html"
