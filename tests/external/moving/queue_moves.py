"""BullMQ and Sidekiq move in and back while they add and run jobs. They only see their address lead elsewhere."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

from journal import Journal
from moves import RunningMove
from processes import HOST, Command, Process, require_programs
from resp import strings
from stage import Stage, require, run_redis
from switchboard import Switchboard

APPLICATIONS = Path(__file__).resolve().parents[1] / "queues"
JOBS_PER_SECOND = 200
JOBS_PER_STEP = 300


def move_queue(stage: Stage, program: Command, unfinished_jobs: Callable[[int], set[int]]) -> None:
    """Moves in and back with a busy worker, and again with a backlog. `unfinished_jobs` reads a fenced server."""
    scratch = stage.scratch
    redis, _ = stage.start_redis()
    board = Switchboard(scratch, redis)
    journal = Journal(scratch.folder / "journal")
    environment = {"QUEUE_URL": f"redis://{HOST}:{board.port}", "QUEUE_SENTINELS": "", "QUEUE_JOURNAL": str(journal.path)}
    environment |= {"QUEUE_RATE": str(JOBS_PER_SECOND), "QUEUE_RECOVERS": "1"}

    def count(event: str) -> int:
        journal.read()
        return journal.events[event]

    def wait_for_jobs(event: str) -> None:
        goal = count(event) + JOBS_PER_STEP
        scratch.wait_for(f"jobs to be {event}", lambda: count(event) >= goal)

    def start_worker() -> Process:
        return scratch.start([*program, "work"], environment)

    producer = scratch.start([*program, "produce"], environment, subprocess.PIPE)
    worker = start_worker()
    unfinished: set[int] = set()
    pauses = []
    for has_backlog in (False, True):
        for flag, source, target in (("--from", redis, stage.port), ("--to", stage.port, redis)):
            wait_for_jobs("done")
            move = RunningMove(stage.cluster, f"{flag} redis://{HOST}:{redis} --replace").following()
            if has_backlog:
                worker.stop()
            wait_for_jobs("sent")
            pauses.append(f"{move.cut_over():.2f} s")
            unfinished |= unfinished_jobs(source)
            board.switch(target)
            if has_backlog:
                worker = start_worker()
    wait_for_jobs("sent")
    producer.child.communicate()
    scratch.wait_for("all jobs", lambda: count("done") and not journal.missing_jobs() and not unfinished_jobs(redis))
    repeated = {job for job, runs in journal.numbers["done"].items() if runs > 1}
    require(repeated <= unfinished, f"no finished job has run again: {sorted(repeated - unfinished)}")
    print(f"  {count('sent')} jobs, none lost; {len(repeated)} were unfinished at a cut-over and ran again; pauses: {', '.join(pauses)}")


def active_bullmq_jobs(port: int) -> set[int]:
    ids = strings(run_redis(port, "LRANGE bull:jobs:active 0 -1"))
    return {json.loads(strings(run_redis(port, f"HGET bull:jobs:{job.decode()} data"))[0])["number"] for job in ids}


def bullmq(stage: Stage) -> None:
    """No job of BullMQ is lost, and none runs again whose completion was acknowledged."""
    move_queue(stage, ["node", APPLICATIONS / "bullmq_app.js"], active_bullmq_jobs)


def sidekiq(stage: Stage) -> None:
    """Each job of Sidekiq runs once."""
    require_programs({"sidekiq": "apt-get install ruby-sidekiq"})
    move_queue(stage, ["ruby", APPLICATIONS / "sidekiq_app.rb", "default"], lambda _: set())


CASES = [bullmq, sidekiq]
