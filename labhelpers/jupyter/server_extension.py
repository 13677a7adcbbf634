"""A Jupyter server extension that serves the course's ``/workshop`` URLs and keeps unedited chapters unchanged.

``/workshop`` leads to the first chapter in the language that the browser asks for, unless ``workshop start
--language`` chose one. The other URLs are those of ``contents``, ``learning_paths``, ``no_lab``, ``preparation`` and
``reference``.
"""

from __future__ import annotations

import os
import re
import socket
import sys
from collections.abc import Mapping
from typing import Any

from jupyter_server.base.handlers import JupyterHandler
from jupyter_server.utils import url_path_join
from jupyterlab_server import settings_utils, translations_handler
from tornado import web

from labhelpers.common.i18n import LANGUAGES, Language, language, tr
from labhelpers.common.suggested_commands import command_hint
from labhelpers.course.authoring.catalogue import chapter_files
from labhelpers.course.authoring.generator import LANGUAGE_INFO
from labhelpers.jupyter import flow
from labhelpers.jupyter.contents import CopyHandler
from labhelpers.jupyter.learning_paths import BookmarkHandler
from labhelpers.jupyter.no_lab import MISSING_REQUIREMENT, ExampleHandler, NoLabHandler
from labhelpers.jupyter.preparation import PreparationHandler
from labhelpers.jupyter.reference import LabStateHandler, ReferenceHandler
from labhelpers.jupyter.settings import first_page
from labhelpers.lab.nodes.host import user_name

PATH = "/workshop"
LANGUAGE_PACKS = {"en": "en", "fr": "fr_FR"}
CHOSEN = "WORKSHOP_START_LANGUAGE"
"""The environment variable with the language of ``workshop start --language``, if given."""
LISTEN = "WORKSHOP_LISTEN"
"""The variable with the address that JupyterLab listens on, by default ``localhost``. In the container image it is
``0.0.0.0``, because a published port leads to the container's own address."""


def preferred_language(accept_language: str | None) -> Language:
    """Return the course language that the browser prefers.

    https://www.rfc-editor.org/rfc/rfc9110#field.accept-language

    Args:
        accept_language: The request's ``Accept-Language`` header, if it has one.

    Returns:
        English or French, whichever the header ranks higher; the locale's language if it names neither.
    """
    candidates: list[tuple[float, int, Language]] = []
    for position, item in enumerate((accept_language or "").split(",")):
        match = re.fullmatch(r"\s*([A-Za-z]+)[A-Za-z0-9-]*\s*(?:;\s*q\s*=\s*([0-9.]+)\s*)?", item)
        if match and match[1].lower() in ("en", "fr"):
            candidate: Language = "fr" if match[1].lower() == "fr" else "en"
            try:
                weight = float(match[2]) if match[2] else 1.0
            except ValueError:
                continue
            candidates.append((-weight, position, candidate))
    return min(candidates)[2] if candidates else language()


class FirstPageHandler(JupyterHandler):
    """The handler that redirects to the first chapter, after Jupyter's own login (the token)."""

    @web.authenticated
    def get(self) -> None:
        """Redirect to the first chapter, in the language of ``workshop start`` or else of the browser."""
        page_language = preferred_language(os.environ.get(CHOSEN) or self.request.headers.get("Accept-Language"))
        if terminals := self.settings.get("terminal_manager"):  # new terminals then speak the course's language
            terminals.extra_env["WORKSHOP_LANGUAGE"] = page_language
        # JupyterLab's default for its menus is the locale of the server's process, which it reads when it is imported.
        for module in (settings_utils, translations_handler):
            vars(module)["SYS_LOCALE"] = LANGUAGE_PACKS[page_language]
        self.redirect(url_path_join(self.base_url, first_page(page_language, chapter_files()[0])))


class DisabledExportHandler(JupyterHandler):
    """The handler of nbconvert's own formats, which ``settings`` disables. Jupyter's would answer with an error 500."""

    @web.authenticated
    def get(self) -> None:
        """Say why there is no such export."""
        self.set_status(403)
        self.set_header("Content-Type", "text/plain; charset=utf-8")
        self.finish(
            tr(
                "This export is disabled, because a notebook could use it to run code when it is opened. Use “Save as "
                "a page”, or type jupyter nbconvert in the terminal."
            )
        )

    post = get


def undo_opening(model: dict[str, Any], **_: object) -> None:
    """Before a chapter is saved, undo what merely opening it adds: Python's version, and the first automatic outputs.

    Otherwise each chapter that was opened would count as edited, and an update would not replace it.

    Args:
        model: The file that Jupyter's contents manager is about to save; it is changed in place.
    """
    if model["type"] != "notebook" or "workshop" not in (metadata := model["content"].get("metadata", {})):
        return
    metadata["language_info"] = dict(LANGUAGE_INFO)
    if "workshop_steps" in metadata or "papermill" in metadata:
        return
    executed = [cell for cell in model["content"]["cells"] if cell.get("execution_count") or cell.get("outputs")]
    if all("automatic" in cell["metadata"].get("tags", ()) for cell in executed):
        for cell in executed:
            cell.update(outputs=[], execution_count=None)


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    return [{"module": "labhelpers.jupyter.server_extension"}]


def _load_jupyter_server_extension(server: Any) -> None:
    root = url_path_join(server.base_url, PATH)
    handlers = {
        "": FirstPageHandler,
        "/bookmark": BookmarkHandler,
        "/copy": CopyHandler,
        "/example": ExampleHandler,
        "/lab-state": LabStateHandler,
        "/no-lab": NoLabHandler,
        "/preparation": PreparationHandler,
        "/reference": ReferenceHandler,
    }
    server.web_app.add_handlers(".*$", [(root + path, handler) for path, handler in handlers.items()])
    exports = url_path_join(server.base_url, r"nbconvert/(?!workshop\b).*")
    server.web_app.add_handlers(".*$", [(exports, DisabledExportHandler)])
    server.contents_manager.register_pre_save_hook(undo_opening)
    server.web_app.settings.setdefault("page_config_data", {})["workshopTexts"] = {
        code: {name: text.translate(code) for name, text in flow.TEXTS.items()} for code in LANGUAGES
    }
    # Jupyter prints the address three times, as an error; ours is one line.
    server.log.addFilter(lambda record: "To access the server" not in record.getMessage())


def print_address(server: Any) -> None:
    """Print the address once the server listens, because Jupyter's own log is off."""
    if stderr_is_journal():
        return
    if server.web_app.settings.get(MISSING_REQUIREMENT):
        end = tr("Without a lab, you can read every chapter, and run chapters 01 and 27. Ctrl-C closes JupyterLab.")
    elif LISTEN in os.environ:
        end = tr("Ctrl-C, or stopping the container, stops the lab too. Nothing is lost: start it again.")
    else:
        start, down = command_hint("start"), command_hint("down")
        end = tr(
            "Ctrl-C closes JupyterLab. The lab stays: {start} opens it again, {down} removes it.",
            start=start,
            down=down,
        )
    if LISTEN not in os.environ:  # the container's path means nothing outside
        end = tr("Your notebooks are in  {folder}", folder=server.root_dir) + "\n" + end
    print(f"\n{address_message(server.server_info())}\n{end}\n", file=sys.stderr, flush=True)


def address(server: Mapping[str, Any]) -> str:
    """Return the course's address on a Jupyter server.

    Args:
        server: Jupyter's description of the server, as in ``jupyter server list --json``.

    Returns:
        The URL, including the token.
    """
    # A container's own name and address mean nothing outside.
    url = f"http://localhost:{server['port']}{server['base_url']}" if LISTEN in os.environ else server["url"]
    return f"{url_path_join(url, PATH)}?token={server['token']}"


def address_message(server: Mapping[str, Any]) -> str:
    """Return the message that announces the course's address.

    Args:
        server: Jupyter's description of the server, as in ``jupyter server list --json``.

    Returns:
        The address and, outside the container image, the SSH tunnel that reaches it from a laptop. In a systemd
        service, whose output is logged, a message without the token.
    """
    if stderr_is_journal():
        return tr("To see its address, type: {start}", start=command_hint("start"))
    if LISTEN in os.environ:
        return tr("The course is open at  {address}", address=address(server))
    tunnel = f"ssh {ssh_destination(os.environ)} -L {server['port']}:localhost:{server['port']}"
    return tr(
        "The course is open at  {address}\nFrom a laptop, first:  {tunnel}", address=address(server), tunnel=tunnel
    )


def stderr_is_journal() -> bool:
    """Return whether stderr is systemd's journal. A terminal inherits the variable, but has another stream."""
    stream = os.fstat(2)
    return os.environ.get("JOURNAL_STREAM") == f"{stream.st_dev}:{stream.st_ino}"


def ssh_destination(environ: Mapping[str, str]) -> str:
    """Return the ``ssh`` destination of this machine: as in the present SSH session, else by its host name.

    >>> ssh_destination({"SUDO_USER": "ada", "SSH_CONNECTION": "192.0.2.7 50122 192.0.2.1 2207"})
    'ada@192.0.2.1 -p 2207'

    Args:
        environ: The environment, from which ``SUDO_USER`` and ``SSH_CONNECTION`` are read.

    Returns:
        ``user@host``, followed by ``-p PORT`` unless the port is 22.
    """
    user = environ.get("SUDO_USER") or user_name()
    *_, host, port = environ.get("SSH_CONNECTION", f"{socket.gethostname()} 22").split()
    return f"{user}@{host}" + ("" if port == "22" else f" -p {port}")
