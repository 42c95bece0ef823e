"""An RQ application for workload.py, which describes its roles, its environment and its journal."""

import sys

from application import PADDING, connect, produce, record, record_warnings, run_job
from rq import Queue, Worker  # type: ignore[import-not-found]

if __name__ == "__main__":
    queue = Queue(connection=connect())
    if sys.argv[1] == "produce":
        produce(lambda number: queue.enqueue(run_job, number, PADDING))
    else:
        record_warnings()
        worker = Worker([queue], connection=queue.connection)
        record("ready")
        worker.work(logging_level="WARNING")
