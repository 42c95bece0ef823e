"""What the applications in Python share. workload.py describes their roles, their environment and their journal."""

import itertools
import logging
import os
import select
import sys
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlsplit

HOST = "127.0.0.1"
MASTER_NAME = "apexkv"
PADDING = os.environ.get("QUEUE_PADDING", "x" * 200)
SENTINELS = [(HOST, int(port)) for port in os.environ["QUEUE_SENTINELS"].split(",") if port]
URL = os.environ["QUEUE_URL"]
ADDRESS = urlsplit(URL)
USES_TLS = ADDRESS.scheme == "rediss"


def record(event: str, detail: object = "") -> None:
    line = " ".join([event, *str(detail).splitlines()])
    with open(os.environ["QUEUE_JOURNAL"], "a") as journal:
        journal.write(line + "\n")


def run_job(number: int, padding: str) -> None:
    assert padding == PADDING
    record("done", number)


def connect(by_url: bool = True) -> Any:
    """A client of redis-py with default options. A client that is made from a URL does not retry; the other kind does."""
    import redis  # type: ignore[import-not-found]

    if SENTINELS:
        return redis.Sentinel(SENTINELS).master_for(MASTER_NAME)
    if by_url:
        return redis.from_url(URL)
    return redis.Redis(HOST, ADDRESS.port, username=ADDRESS.username, password=ADDRESS.password, ssl=USES_TLS)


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
