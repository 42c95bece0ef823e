"""An RQ application for workload.py, which describes its roles, its environment and its journal."""

import os
import sys

from application import PADDING, connect, produce, record, record_warnings, run_job
from rq import Queue, Worker  # type: ignore[import-not-found]

if __name__ == "__main__":
    queue = Queue(connection=connect())
    if sys.argv[1] == "produce":
        result_ttl = 0 if os.environ.get("QUEUE_FORGETS") else None
        produce(lambda number: queue.enqueue(run_job, number, PADDING, result_ttl=result_ttl))
    else:
        record_warnings()
        worker = Worker([queue], connection=queue.connection)
        record("ready")
        worker.work(logging_level="WARNING")
