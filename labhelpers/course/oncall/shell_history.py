"""Notes the commands that a person types on the nodes during a shift: in a shell, or after ``ssh NODE``.

Debian's bash reads ``/etc/bash.bashrc`` in both cases. The lab's own commands begin alike, and are left out.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from labhelpers.course.oncall.state import ShellCommand
from labhelpers.lab.nodes.remote_command import BASH

if TYPE_CHECKING:
    from labhelpers.lab.lab import Lab

HOOK, LOG = "/etc/workshop-shift.sh", "/var/log/workshop-shift"
ASK_SECONDS = 10.0
LONGEST_CHARACTERS = 300

_HOOK = rf"""
_shift_note() {{ [ ! -w {LOG} ] || printf '%s %s\n' "${{EPOCHREALTIME/,/.}}" "${{1//$'\n'/; }}" >>{LOG}; }}
case ${{BASH_EXECUTION_STRING-}} in
  '') PS0='$(_shift_note "$(HISTTIMEFORMAT= history 1 | cut -c 8-)")' ;;
  'exec {BASH} '* | *pgbackrest*:remote*) ;;
  *) _shift_note "$BASH_EXECUTION_STRING" ;;
esac
"""
_REMOVE = f"sed -i '\\#{HOOK}#d' /etc/bash.bashrc; rm -f {HOOK} {LOG}"
_INSTALL = f"""{_REMOVE}
install -m 622 /dev/null {LOG}
cat >{HOOK} <<'END'{_HOOK}END
sed -i '1i . {HOOK}' /etc/bash.bashrc"""


def begin(lab: Lab) -> None:
    """From now on, in each new shell. Raises :class:`CommandFailedError`."""
    lab.nodes.run(lab.topology.names, _INSTALL, timeout=ASK_SECONDS)


def so_far(lab: Lab, began: float) -> set[ShellCommand]:
    """Those of the nodes that answer, in seconds since ``began`` (seconds since 1970), without the lab's passwords."""
    found = set()
    for answer in lab.nodes.try_run(lab.topology.names, f"tail -n 2000 {LOG}", timeout=ASK_SECONDS):
        text = answer.stdout
        for secret in lab.paths.keys.glob("*.secret"):
            text = text.replace(lab.secret(secret.stem), "••••••••")
        for at, typed in re.findall(r"^([0-9]{10}\.[0-9]+) (.+)", text, re.M):
            shown = typed if len(typed) <= LONGEST_CHARACTERS else f"{typed[:LONGEST_CHARACTERS]} …"
            found.add(ShellCommand(float(at) - began, answer.node, shown))
    return found


def end(lab: Lab) -> None:
    """On the nodes that answer."""
    lab.nodes.try_run(lab.topology.names, _REMOVE, timeout=ASK_SECONDS)
