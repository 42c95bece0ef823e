"""A Celery application for run.py, which describes the roles `produce` and `work`, their environment and their journal."""

import os
import select
import sys
from typing import Any

from celery import Celery  # type: ignore[import-not-found]
from kombu.transport.redis import QoS  # type: ignore[import-not-found]

PADDING = "x" * 200

app = Celery("celery_app", broker=";".join(f"sentinel://127.0.0.1:{port}" for port in os.environ["QUEUE_SENTINELS"].split(",")))
app.conf.update(
    # By default, a job that a worker has fetched but not acknowledged would return after an hour.
    broker_transport_options={"master_name": "apexkv", "visibility_timeout": 5, "unacked_restore_throttle": 1},
    task_acks_late=True,
    task_ignore_result=True,
)


def record(event: str, number: int) -> None:
    with open(os.environ["QUEUE_JOURNAL"], "a") as journal:
        journal.write(f"{event} {number}\n")


def run_job(number: int, padding: str) -> None:
    assert padding == PADDING
    record("done", number)


job = app.task(name="job")(run_job)


def produce() -> None:
    number = 0
    while not select.select([sys.stdin], [], [], 1 / float(os.environ["QUEUE_RATE"]))[0]:
        try:
            job.apply_async((number, PADDING), task_id=str(number))
            record("sent", number)
        except Exception as error:
            print(repr(error), file=sys.stderr)
            record("unconfirmed", number)
        number += 1


def work() -> None:
    remember = QoS.append

    # Celery pops a job, and then stores it as unacknowledged with a second request. If that fails, it forgets the job.
    def remember_or_record(qos: Any, message: Any, tag: str) -> None:
        try:
            remember(qos, message, tag)
        except Exception:
            record("dropped", int(message.headers["id"]))
            raise

    QoS.append = remember_or_record
    app.worker_main(["worker", "--concurrency", "2", "--without-mingle", "--loglevel", "warning"])


if __name__ == "__main__":
    {"produce": produce, "work": work}[sys.argv[1]]()
