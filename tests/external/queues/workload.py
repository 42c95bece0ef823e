"""Runs applications side by side, and restarts the workers that exit.

An application has two roles. `produce` sends up to QUEUE_RATE numbered jobs a second until its input closes, and `work`
runs them. A counter has no workers: it sends increments. All connect through the ports in QUEUE_SENTINELS, or else to
QUEUE_URL, and append to the file QUEUE_JOURNAL as journal.py describes. The libraries have their default options,
unless QUEUE_RECOVERS asks them to recover interrupted jobs quickly, or QUEUE_FORGETS to keep no finished ones.
QUEUE_PADDING replaces the payload of the jobs. With QUEUE_DEFERS, jobs are delayed, prioritized or retried.
With QUEUE_BATCH, each call of the producer sends so many jobs.
"""

import contextlib
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from journal import Journal, Tally
from processes import HOST, TIMEOUT_SECONDS, Command, Process, Scratch, Timeout

HERE = Path(__file__).resolve().parent
PYTHON = [sys.executable, "-B"]
# The next fault waits no longer for an application that has not recovered from the last.
RECOVERY_SECONDS = 3
# The second copy of a job is in its queue already when the first runs, and follows within this time.
REPEAT_SECONDS = 1


@dataclass(frozen=True)
class Program:
    command: Command
    workers: int = 0
    # Lower for those that take much CPU time, or send on several threads. Higher for a connection that is never quiet.
    share_of_rate: float = 1
    # A message that a subscriber has missed never arrives, so nobody waits for it.
    subscribes: bool = False


PROGRAMS = {
    "bullmq": Program(["node", HERE / "bullmq_app.js"], workers=2),
    "celery": Program([*PYTHON, HERE / "celery_app.py"], workers=2),
    "rq": Program([*PYTHON, HERE / "rq_app.py"], workers=2, share_of_rate=0.25),
    "sidekiq": Program(["ruby", HERE / "sidekiq_app.rb", "default"], workers=2),
    "bullmq-deferred": Program(["env", "QUEUE_DEFERS=yes", "node", HERE / "bullmq_app.js"], workers=2),
    "sidekiq-deferred": Program(["env", "QUEUE_DEFERS=yes", "ruby", HERE / "sidekiq_app.rb", "default"], workers=2),
    "stream": Program([*PYTHON, HERE / "stream_app.py"], workers=2),
    "sidekiq-1s": Program(["ruby", HERE / "sidekiq_app.rb", 1], workers=1),
    "sidekiq-3s": Program(["ruby", HERE / "sidekiq_app.rb", 3], workers=1),
    "subscriber": Program([*PYTHON, HERE / "pubsub_app.py", "url"], workers=1, subscribes=True),
    "redis-py-subscriber": Program([*PYTHON, HERE / "pubsub_app.py", "host"], workers=1, subscribes=True),
    "ioredis-subscriber": Program(["node", HERE / "node_app.js", "ioredis", "subscriber"], workers=1, subscribes=True),
    "node-redis-subscriber": Program(["node", HERE / "node_app.js", "node-redis", "subscriber"], workers=1, subscribes=True),
    "redis-py": Program([*PYTHON, HERE / "counter_app.py", "redis"], share_of_rate=0.5),
    "redis-py-pipelines": Program([*PYTHON, HERE / "counter_app.py", "pipelines"]),
    "ioredis": Program(["node", HERE / "node_app.js", "ioredis", "counter"], share_of_rate=5),
    "node-redis": Program(["node", HERE / "node_app.js", "node-redis", "counter"], share_of_rate=5),
    "grpc": Program([*PYTHON, HERE / "grpc_app.py"], workers=1, share_of_rate=2),
    "phpredis": Program(["php", HERE / "phpredis_app.php"], share_of_rate=0.5),
    "etcd": Program([*PYTHON, HERE / "counter_app.py", "etcd"], share_of_rate=0.5),
    "kubernetes": Program([*PYTHON, HERE / "counter_app.py", "kubernetes"], share_of_rate=0.5),
}


def at_port(port: int) -> dict[str, str]:
    return {"QUEUE_URL": f"redis://{HOST}:{port}", "QUEUE_SENTINELS": ""}


def through_sentinels(ports: Sequence[int]) -> dict[str, str]:
    return {"QUEUE_URL": "", "QUEUE_SENTINELS": ",".join(map(str, ports))}


class Worker(Process):
    def has_finished(self) -> bool:
        """Its exit is counted, and does not end the run."""
        return self.child.poll() is not None


class Application:
    def __init__(self, scratch: Scratch, name: str, rate: float, environment: Mapping[str, str], copy: str = "") -> None:
        self.name = name
        self.file_name = name + copy
        self.program = PROGRAMS[name]
        self.journal = Journal(scratch.folder / f"{self.file_name}.journal")
        self.exits = 0
        self.environment = {
            **environment,
            "QUEUE_JOURNAL": str(self.journal.path),
            "QUEUE_RATE": str(rate * self.program.share_of_rate),
        }
        self.workers: list[Worker] = []

    def start_workers(self, scratch: Scratch, count: int | None = None) -> None:
        command = [*self.program.command, "work"]
        log = scratch.folder / f"{self.file_name}-workers.log"
        self.workers = [Worker(command, log, self.environment, subprocess.DEVNULL) for _ in range(count or self.program.workers)]
        scratch.processes += self.workers

    def supervise(self) -> None:
        self.journal.read()
        for worker in self.workers:
            if worker.has_finished():
                self.exits += 1
                worker.start()

    def progress(self) -> int:
        return self.journal.events["done" if self.workers else "sent"]

    def tally(self) -> Tally:
        return self.journal.tally_jobs(self.exits) if self.workers else self.journal.tally_increments()


class Workload:
    def __init__(
        self,
        scratch: Scratch,
        names: Sequence[str],
        rate: float,
        environment: Mapping[str, str],
        ports: Mapping[str, int] | None = None,
        copy: str = "",
    ) -> None:
        """With `ports`, each application connects to its own port. `copy` ends the names of the journals and logs."""
        self.scratch = scratch
        self.applications = [
            Application(scratch, name, rate, {**environment, **at_port(ports[name])} if ports else environment, copy) for name in names
        ]
        for app in self.applications:
            app.start_workers(scratch)
        self.wait_for("the workers", lambda app: app.journal.events["ready"] >= len(app.workers))
        self.producers = [
            scratch.start([*app.program.command, "produce"], app.environment, subprocess.PIPE)
            for app in self.applications
        ]
        self.wait_for("the first jobs", lambda app: app.progress() > 0)

    def supervise(self) -> None:
        for app in self.applications:
            app.supervise()

    def wait_for(self, what: str, holds: Callable[[Application], bool], seconds: float = TIMEOUT_SECONDS) -> None:
        def holds_for_all() -> bool:
            self.supervise()
            if late := [app.name for app in self.applications if not holds(app)]:
                raise Timeout(", ".join(late))
            return True

        self.scratch.wait_for(what, holds_for_all, seconds)

    def wait_for_progress(self, seconds: float) -> list[Application]:
        """Returns the applications that have made no progress in this time."""
        self.supervise()
        before = {app: app.progress() for app in self.applications}
        with contextlib.suppress(Timeout):
            self.wait_for("progress", lambda app: app.progress() > before[app], seconds)
        return [app for app in self.applications if app.progress() == before[app]]

    def flow(self, seconds: float) -> None:
        """Lets each application get on, so that the next fault finds it at work."""
        self.wait_for_progress(RECOVERY_SECONDS)
        time.sleep(seconds)

    def wait(self, seconds: float) -> None:
        """Restarts the workers that exit meanwhile."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.supervise()
            time.sleep(0.05)

    def backlog(self) -> int:
        self.supervise()
        return sum(len(app.journal.missing_jobs()) for app in self.applications if app.workers and not app.program.subscribes)

    def wait_for_shorter_backlog(self, seconds: float) -> None:
        before = self.backlog()
        self.scratch.wait_for("the next job", lambda: before == 0 or self.backlog() < before, seconds)

    def finish(self, patience: float) -> None:
        """Ends the producers, and waits for the remaining jobs until none has run for `patience` seconds."""
        self.flow(0)
        for producer in self.producers:
            assert producer.child.stdin
            producer.child.stdin.close()
        self.scratch.wait_for("the producers to end", lambda: all(each.has_finished() for each in self.producers))
        with contextlib.suppress(Timeout):
            while self.backlog():
                self.wait_for_shorter_backlog(patience)
        time.sleep(REPEAT_SECONDS)
        self.supervise()
