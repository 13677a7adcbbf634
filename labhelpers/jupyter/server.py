"""Runs JupyterLab in this process, so that the process can exit when JupyterLab has stopped."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Any

from jupyterlab.labapp import LabApp

from labhelpers.jupyter import browser
from labhelpers.jupyter.server_extension import print_address

CANCELLATION_SECONDS = 15.0
"""Seconds for the clean-up of a build or a preparation that is interrupted."""


def serve(
    arguments: list[str],
    on_started: Callable[[], object] = lambda: None,
    settings: dict[str, object] | None = None,
    *,
    opens_browser: bool = False,
) -> None:
    """Run JupyterLab until Ctrl-C, SIGTERM or its menu stops it.

    Args:
        arguments: The command-line arguments of ``jupyter lab``.
        on_started: Called once the server is in Jupyter's list of running servers.
        settings: Values for the handlers of the course's URLs.

    Raises:
        SystemExit: JupyterLab could not start, and has logged why.
    """
    # The course repeats some of ServerApp's settings for LabApp on purpose (settings.py).
    logging.getLogger("LabApp").addFilter(lambda record: "moved from LabApp to ServerApp" not in record.getMessage())
    application = LabApp.initialize_server(argv=arguments)
    application.web_app.settings.update(settings or {})
    application.io_loop.add_callback(on_started)
    if opens_browser:
        application.io_loop.add_callback(browser.open_course, application.server_info())
    application.io_loop.add_callback(print_address, application)  # last: whoever reads it finds the build's lock held
    try:
        application.start()
    finally:
        browser.remove_page(application.server_info())  # also the page of a second `start`
    _cancel_tasks(application.io_loop.asyncio_loop)


def _cancel_tasks(loop: asyncio.AbstractEventLoop) -> None:
    """Cancel the requests that Jupyter has abandoned by stopping its event loop.

    A request that reads a file has an AnyIO worker thread, which ends only with the request. At exit, Python would
    wait for that thread for ever: https://github.com/jupyterlab/jupyterlab/issues/10442
    """
    loop.set_exception_handler(_log_unless_cancelled)
    cancelled: set[asyncio.Task[Any]] = set()
    while tasks := asyncio.all_tasks(loop) - cancelled:  # an open connection can start one more meanwhile
        for task in tasks:
            task.cancel()
        cancelled |= tasks
        loop.run_until_complete(asyncio.wait(tasks, timeout=CANCELLATION_SECONDS))


def _log_unless_cancelled(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    if not isinstance(context.get("exception"), asyncio.CancelledError):
        loop.default_exception_handler(context)
