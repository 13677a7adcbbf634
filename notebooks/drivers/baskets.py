"""Save baskets from three threads, with SQLAlchemy and psycopg. The runbook page "drivers" explains the settings.

    pip install sqlalchemy 'psycopg[binary]'
    python baskets.py [--defaults]

It reads PGHOST, PGPORT, PGUSER, PGPASSWORD and PGDATABASE, and needs: create table baskets (key uuid primary key)
"""

from __future__ import annotations

import logging
import sys
import threading
import time
import uuid

from sqlalchemy import create_engine, text
from sqlalchemy.exc import DBAPIError

URL = "postgresql+psycopg://?target_session_attrs=read-write"
INSERT = text("insert into baskets values (:key) on conflict (key) do update set key = excluded.key")
PAUSE_SECONDS = 0.25

log = logging.getLogger("baskets")

if "--defaults" in sys.argv:
    engine = create_engine(URL)
else:
    timeouts = {"connect_timeout": 5, "tcp_user_timeout": 10000, "keepalives_idle": 4, "keepalives_interval": 1}
    options = "-c lock_timeout=5s -c tcp_keepalives_idle=10 -c tcp_keepalives_interval=5"
    engine = create_engine(URL, connect_args=dict(timeouts, options=options), pool_pre_ping=True)


def work(worker: str) -> None:
    """Save one basket after another."""
    key = uuid.uuid4()
    while True:
        try:
            with engine.begin() as connection:
                connection.execute(INSERT, {"key": key})
        except DBAPIError as error:  # it may have been committed, so the retry keeps the key
            log.warning("%s will retry: %s", worker, error.orig)
        else:
            log.info("basket %s saved by %s", key, worker)
            key = uuid.uuid4()
        time.sleep(PAUSE_SECONDS)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    workers = [threading.Thread(target=work, args=[f"worker-{number}"], daemon=True) for number in range(3)]
    for thread in workers:
        thread.start()
    for thread in workers:
        thread.join()
