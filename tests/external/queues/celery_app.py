"""A Celery application for workload.py, which describes its roles, its environment and its journal."""

import os
import ssl
import sys
from typing import Any

from application import MASTER_NAME, PADDING, SENTINELS, URL, USES_TLS, produce, record, record_warnings, run_job
from celery import Celery, signals  # type: ignore[import-not-found]
from kombu.transport.redis import QoS  # type: ignore[import-not-found]

app = Celery("celery_app", broker=URL)
if USES_TLS:
    app.conf.broker_use_ssl = {"ssl_cert_reqs": ssl.CERT_REQUIRED}
if SENTINELS:
    app.conf.broker_url = ";".join(f"sentinel://{host}:{port}" for host, port in SENTINELS)
    app.conf.broker_transport_options = {"master_name": MASTER_NAME}
if os.environ.get("QUEUE_RECOVERS"):
    # By default, a job that a worker has fetched but not acknowledged would return after an hour.
    app.conf.broker_transport_options.update(visibility_timeout=5, unacked_restore_throttle=1)
    app.conf.task_acks_late = True

job = app.task(name="job")(run_job)


def send(number: int) -> None:
    job.apply_async((number, PADDING), task_id=str(number))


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
    signals.setup_logging.connect(lambda **_: record_warnings(), weak=False)
    signals.worker_ready.connect(lambda **_: record("ready"), weak=False)
    app.worker_main(["worker", "--concurrency", "2", "--hostname", f"worker-{os.getpid()}"])


if __name__ == "__main__":
    if sys.argv[1] == "produce":
        produce(send)
    else:
        work()
