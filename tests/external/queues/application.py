"""What the applications in Python share. workload.py describes their roles, their environment and their journal."""

import itertools
import logging
import os
import select
import sys
from collections.abc import Callable, Iterator
from typing import Any

HOST = "127.0.0.1"
MASTER_NAME = "apexkv"
PADDING = os.environ.get("QUEUE_PADDING", "x" * 200)
SENTINELS = [(HOST, int(port)) for port in os.environ["QUEUE_SENTINELS"].split(",") if port]
URL = f"redis://{HOST}:{os.environ['QUEUE_PORT']}"


def record(event: str, detail: object = "") -> None:
    line = " ".join([event, *str(detail).splitlines()])
    with open(os.environ["QUEUE_JOURNAL"], "a") as journal:
        journal.write(line + "\n")


def run_job(number: int, padding: str) -> None:
    assert padding == PADDING
    record("done", number)


def connect() -> Any:
    """A client of redis-py with default options."""
    import redis  # type: ignore[import-not-found]

    if SENTINELS:
        return redis.Sentinel(SENTINELS).master_for(MASTER_NAME)
    return redis.from_url(URL)


def paced() -> Iterator[int]:
    """Counts at the producer's rate, until the input closes."""
    for number in itertools.count():
        readable, _, _ = select.select([sys.stdin], [], [], 1 / float(os.environ["QUEUE_RATE"]))
        if readable:
            return
        yield number


def produce(send: Callable[[int], object]) -> None:
    for number in paced():
        try:
            send(number)
            record("sent", number)
        except Exception as error:
            record("unconfirmed", error)


class ErrorRecorder(logging.Handler):
    def emit(self, entry: logging.LogRecord) -> None:
        record("error", entry.getMessage())


def record_warnings() -> None:
    """Workers report a failed command in their log, and mostly carry on."""
    logging.basicConfig(handlers=[logging.StreamHandler(), ErrorRecorder(logging.WARNING)])
