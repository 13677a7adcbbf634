"""``python plain_client.py LOG``: an application that waits for its commits, and shares no code with the recording.

It prints each acknowledged key and each failure, and writes ``TIME KEY`` or ``TIME failed`` to its own log.
"""

from __future__ import annotations

import sys
import time
import uuid
from pathlib import Path

import psycopg

TIMEOUTS = "connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1"


def main(log: Path) -> None:
    with log.open("w", encoding="ascii", buffering=1) as file:

        def report(result: object) -> None:
            print(time.monotonic(), result, file=file)
            print(result, flush=True)

        while True:
            try:
                with psycopg.connect(TIMEOUTS, autocommit=True) as connection:
                    while True:
                        key = uuid.uuid4()
                        connection.execute("insert into plain values (%s)", [key])
                        report(key)
                        time.sleep(0.05)
            except psycopg.Error:
                report("failed")
                time.sleep(0.25)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
