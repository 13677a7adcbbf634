"""What ``./workshop`` runs while a clone's ``.venv`` is missing or outdated.

``--help``, ``--version`` and ``doctor`` are answered without installing anything. This module needs only Python's
standard library.
"""

from __future__ import annotations

import os
import signal
import sys
import tomllib
from collections.abc import Sequence

from labhelpers.common.errors import LabError
from labhelpers.common.i18n import tr
from labhelpers.common.suggested_commands import MAIN
from labhelpers.lifecycle import doctor, proxy
from labhelpers.lifecycle.installation import ROOT, install, require_run_bits


def main(fingerprint: str, is_question: str, command: str, *arguments: str) -> None:
    """Answer a question, or install and run the real command. This does not return.

    Args:
        fingerprint: Identifies what the environment is made from.
        is_question: Not empty for a command line that must install nothing.
        command: The subcommand, or an option in its place.
        *arguments: The user's whole command line.
    """
    sys.stdout.reconfigure(errors="replace")  # type: ignore[union-attr]
    try:
        if is_question:
            sys.exit(_answer(command, arguments))
        proxy.inherit_from_sudo()
        proxy.apt_proxies(as_root=False)
        install(command, arguments, fingerprint)
    except LabError as error:
        sys.exit(f"workshop: {error}")
    except OSError as error:
        sys.exit("workshop: " + tr("{file} can't be read or written: {reason}.", file=ROOT, reason=error.strerror))
    except KeyboardInterrupt:
        print("workshop:", tr("interrupted. Run the command again to continue."), file=sys.stderr)
        sys.exit(128 + signal.SIGINT)
    program = str(ROOT / ".venv/bin/workshop")
    os.execv(program, [program, *arguments])


def _answer(command: str, arguments: Sequence[str]) -> int:
    if os.environ.get("_WORKSHOP_COMPLETE"):
        return 1  # the user's shell would evaluate our output as its completion script
    if command == "doctor" and not {"-h", "--help"} & set(arguments):
        require_run_bits()
        facts = list(doctor.examine_machine(MAIN, lab_is_up=False))
        return doctor.print_facts(MAIN, facts, as_json="--json" in arguments)
    if command == "--version":
        print("workshop", tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"])
        return 0
    help_text = tr(
        "Start here:\n"
        "  ./workshop start          Build the lab and open the course in JupyterLab.\n"
        "  ./workshop doctor         Check this machine; nothing is installed.\n"
        "  ./workshop simulate FILE  Simulate faults in your own Patroni cluster.\n"
        "  ./workshop test           Run the tests.\n\n"
        "Options of start: --language en|fr (by default the browser's), --no-browser,\n"
        "--port NUMBER, --postgres VERSION, --lab NAME.\n\n"
        "The first command installs what it needs. After ./workshop start, --help lists\n"
        "all commands and their options. See also README.md."
    )
    print(tr("A course on PostgreSQL high availability, on a real cluster."), help_text, sep="\n\n")
    return 0
