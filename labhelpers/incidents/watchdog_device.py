"""The parts of the lab's watchdog device that are inside a node, and the device's removal.

With ``driver: testing``, Patroni writes to a FIFO what it would tell ``/dev/watchdog``. A script in the node creates
and reads the FIFO, as ``postgres``, for ``watchdog_process``: the host never opens a path of a node.
"""

from __future__ import annotations

from labhelpers.common.i18n import tr
from labhelpers.incidents import background_process
from labhelpers.incidents.actions import POWEROFF_SECONDS
from labhelpers.incidents.driver import LabDriver
from labhelpers.incidents.journal import Journal

FIFO = "/run/postgresql/watchdog"

READ_FIFO = f"""\
set -e
trap 'rm -f {FIFO}' EXIT
mkfifo -m 600 {FIFO}.$$
exec 5<>{FIFO}.$$
mv -T {FIFO}.$$ {FIFO}
while IFS= read -rn1 -u5 message; do
  [ "$message" != C ] || IFS= read -ru5 message
  printf '%s\\n' "$message"
done
"""
"""Prints each message as a line: ``timeout=15``, ``1`` for a keepalive, ``V`` for the magic close.

The FIFO has its name only while it is being read, because Patroni would hang in ``open`` on a FIFO without a reader.
"""

_IS_CONFIGURED = f"grep -qs '^ *device: .*{FIFO}'"
IS_LEFT = f"[ -p {FIFO} ] || {_IS_CONFIGURED} /etc/patroni/*.yml"
"""A shell test that succeeds on a node that has the device, or whose Patroni is configured for it."""

REMOVE_SECTION = "sed -i '/^watchdog:/,/^[^ ]/{/^watchdog:/d; /^ /d}'"
"""Removes the section ``watchdog`` from the configuration file that is named after it."""
_UNCONFIGURE = f"""\
for config in /etc/patroni/*.yml; do
  ! {_IS_CONFIGURED} "$config" || {REMOVE_SECTION} "$config" || exit
done
"""
_APPLY = f"""\
rm -f {FIFO}
pid=$(systemctl show --value -p MainPID "$unit")
[ "$pid" != 0 ] || exit 0
if find /proc/$pid/fd -lname '{FIFO}*' | grep -q .; then exec systemctl restart "$unit"; fi
while caught=$(ps -o caught= -p $pid); do
  case $caught in *[13579bdf]) exec systemctl reload "$unit" ;; esac
  sleep 0.1
done
"""
"""Makes Patroni read its file again.

A Patroni that has the FIFO open is restarted: it applies a new ``watchdog`` section only after a successful keepalive.
Any other is reloaded as soon as it catches SIGHUP (the lowest bit of the mask), which would kill it while it starts.
"""


def stop_processes(driver: LabDriver) -> bool:
    """Terminate the processes of the lab's watchdog devices, so that none cuts a node's power any more.

    Returns:
        Whether there was one.

    Raises:
        WaitTimeoutError: A process did not exit.
    """
    journal, goal = Journal(driver.journal), tr("the end of the watchdog's process")
    stopped = [background_process.stop(journal.watchdog_lock(node), goal) for node in driver.topology.postgres]
    return any(stopped)


def unconfigure(driver: LabDriver) -> None:
    """Remove the device from Patroni's files before the nodes stop: a leader that requires it could not return.

    A node that does not answer must not prevent the stop. It keeps its section until the lab is healed.
    """
    driver.nodes.try_run(driver.topology.postgres, _UNCONFIGURE, timeout=3)


def remove_from(driver: LabDriver, node: str) -> None:
    """Remove the device from a running node and from its Patroni. This may be repeated.

    Raises:
        CommandFailedError: The script failed or timed out.
    """
    driver.nodes.run([node], f"unit={driver.topology.patroni_unit}\n{_UNCONFIGURE}{_APPLY}", timeout=POWEROFF_SECONDS)
