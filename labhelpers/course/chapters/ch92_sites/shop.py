"""The application of chapter 92: each request is one transaction of ten statements. It prints each one's duration."""

from __future__ import annotations

import time
import uuid

import psycopg

PAUSE_SECONDS = 0.1
REQUEST = (
    "begin",
    "insert into workshop_baskets values (%(key)s, 0)",
    *["update workshop_baskets set items = items + 1 where key = %(key)s"] * 7,
    "commit",
)


def serve() -> None:
    """Make requests on one connection, until it fails."""
    # Preparing a statement would cost a round trip of its own.
    with psycopg.connect(autocommit=True, prepare_threshold=None, connect_timeout=5) as connection:
        connection.execute("create table if not exists workshop_baskets (key uuid primary key, items int)")
        while True:
            key, start = uuid.uuid4(), time.perf_counter()
            for statement in REQUEST:
                connection.execute(statement, {"key": key})
            print(f"basket {key} saved in {1000 * (time.perf_counter() - start):.1f} ms", flush=True)
            time.sleep(PAUSE_SECONDS)


if __name__ == "__main__":
    while True:
        try:
            serve()
        except psycopg.OperationalError as error:  # as during a switchover
            print(error, flush=True)
            time.sleep(5 * PAUSE_SECONDS)
