"""A machine whose root forges its answers to Ansible: the ``ForceCommand`` of a test's sshd.

It executes no command that it is sent, so whatever happens to the test's files was done by Ansible's side.

    hostile_machine.py ANSWERS.json

The file has ``home``, ``tmp`` and ``python``, which are reported as these paths; ``output``, for any other command; and
``module``, the result of every module.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

SFTP_SERVER = "/usr/lib/openssh/sftp-server"


def main() -> None:
    answers, command = json.loads(Path(sys.argv[1]).read_bytes()), os.environ["SSH_ORIGINAL_COMMAND"]
    with Path(sys.argv[1]).with_name("sessions.log").open("a") as log:
        print(json.dumps({"command": command, "agent": "SSH_AUTH_SOCK" in os.environ}), file=log)
    if command.strip() == SFTP_SERVER:
        os.execv(SFTP_SERVER, [SFTP_SERVER])
    elif "ENDFOUND" in command:
        print("FOUND", answers["python"], "ENDFOUND", sep="\n")
    elif "echo ~" in command and "mkdir" not in command:
        print(answers["home"])
    elif "umask 77 && mkdir" in command:
        print(answers["tmp"])
    elif "AnsiballZ" in command and "chmod" not in command:
        print(json.dumps(answers["module"]))
    elif command.startswith("/bin/sh -c ") and "python" in command and not os.isatty(0):  # a module on standard input
        sys.stdin.read()
        print(json.dumps(answers["module"]))
    else:
        print(answers["output"])


if __name__ == "__main__":
    main()
