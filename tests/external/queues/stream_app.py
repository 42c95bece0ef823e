"""A consumer group of redis-py for workload.py, which describes its roles, its environment and its journal."""

import os
import sys
from typing import Any

from application import PADDING, connect, produce, record, run_job

STREAM = "jobs"
GROUP = "workers"


def work(client: Any) -> None:
    try:
        client.xgroup_create(STREAM, GROUP, id=0, mkstream=True)
    except Exception as error:
        if not str(error).startswith("BUSYGROUP"):
            raise
    consumer = f"worker-{os.getpid()}"
    # A consumer first asks for the entries that it has left pending.
    client.xreadgroup(GROUP, consumer, {STREAM: 0})
    record("ready")
    while True:
        for _, entries in client.xreadgroup(GROUP, consumer, {STREAM: ">"}, count=10, block=1_000):
            for entry, fields in entries:
                run_job(int(fields[b"number"]), fields[b"padding"].decode())
                client.xack(STREAM, GROUP, entry)
                client.xdel(STREAM, entry)


if __name__ == "__main__":
    connection = connect()
    if sys.argv[1] == "produce":
        produce(lambda number: connection.xadd(STREAM, {"number": number, "padding": PADDING}))
    else:
        work(connection)
