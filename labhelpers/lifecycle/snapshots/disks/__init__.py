"""The program that works on the disks of a lab's nodes, as root.

    build    make the disks of a new generation
    scan     report what the nodes have written
    sizes    report the size of each layer, in bytes
    collect  remove layers and disks that nobody needs
    named    remove all saves but those that a person named
    judge    check what was unpacked from a file
    shift    give that to the nodes' own users

**Security.** All this runs as root on files that others have written:

- *Root in a node* (a trainee, or an intruder) can create any names, links and owners on the node's disk, also while it
  is being read. They must not be able to read, write or run anything on this machine. So their files are opened without
  following links (:mod:`.nofollow`), and a host key is used only if OpenSSH could use it (:mod:`.build`).
- *Another user of this machine* could run a node's set-user-id files, and become root of all nodes. So ``nodes``,
  ``saves`` and the images are closed to them (:mod:`labhelpers.lifecycle.ownership`).
- *A trainee of the same class* may hand out a save as a file. They control everything in it: record, names, owners,
  attributes. It is checked on the disk before any of it is used (:mod:`.archive_check`).

The lab's own user can become root of this machine anyway. Only the form of their files is checked, in order that a
damaged one does not block every command.

A node's disk is an overlay (:mod:`labhelpers.lifecycle.snapshots.generations`). A layer may say that a directory had
another place in the layers below (``redirect_dir``); what reads layers follows that as the kernel does
(:mod:`.overlay`), and never out of them.

>>> call(lab.paths, "sizes", {})
{'5f0c1a2b': 41230336}
"""

from __future__ import annotations

import json
from typing import Any

from labhelpers.common.child_environment import PYTHON, python_argv
from labhelpers.common.command_hints import shell_lab
from labhelpers.common.i18n import language
from labhelpers.common.paths import LabPaths
from labhelpers.lab.nodes.host import RootCommandFailedError, as_root
from labhelpers.lifecycle.snapshots.errors import DiskError

LONGEST_WORK_SECONDS = 240.0


def call(paths: LabPaths, verb: str, document: dict[str, Any]) -> dict[str, Any]:
    """Run the program as root for a lab. Raises :class:`DiskError` with its message."""
    settings = {
        **PYTHON, "PYTHONDONTWRITEBYTECODE": "1", "WORKSHOP_LANGUAGE": language(), "WORKSHOP_LAB": shell_lab(),
    }  # fmt: skip
    set_there = [f"{name}={value}" for name, value in settings.items()]  # by `env`, because sudo removes them
    argv = ["env", *set_there, *python_argv("labhelpers.lifecycle.snapshots.disks", verb)]
    whole = json.dumps({**document, "lab_dir": str(paths.root)})
    try:
        done = as_root(argv, input=whole, timeout=LONGEST_WORK_SECONDS)
    except RootCommandFailedError as error:
        raise DiskError((error.stderr.strip() or str(error)).splitlines()[-1]) from error
    answer: dict[str, Any] = json.loads(done.stdout)
    return answer


__all__ = ["DiskError", "call"]
