"""The part `full`: data fills the disks or the index, and clients of a follower remove it without any other help."""

import base64
import os
import random
import subprocess
import time
from argparse import Namespace
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from processes import Failure, Scratch
from resp import CLOSED, call
from stores import ApexKV
from workload import HERE, Application, at_port

# The smallest disk on which segments, reserve and headroom have their usual proportions.
DISK_BYTES = 64 << 20
INDEX_BYTES = 16 << 20
# Long keys fill the index but for this much.
INDEX_BYTES_FOR_JOBS = 100_000
JOB_BYTES = {"disk": 100_000, "index": 200}
QUEUES = ["bullmq", "bullmq-deferred", "celery", "rq", "sidekiq", "sidekiq-deferred", "stream"]
JOBS_PER_SECOND = 400
REFUSALS_UNTIL_FULL = 50
KEYS_PER_COMMAND = 200
SHORT_VALUE = "v" * 20

Pipeline = Sequence[Sequence[str]]


class SmallCluster(ApexKV):
    """Three nodes with default flags, except for `flags`. `port` is that of a follower."""

    def __init__(self, scratch: Scratch, server: Path, flags: Sequence[str] = ()) -> None:
        environment = {"SMALL_DISK_SERVER": str(server), "SMALL_DISK_BYTES": str(DISK_BYTES)}
        super().__init__(scratch, server.parent, server=HERE / "on_small_disk.sh", flags=flags, environment=environment)
        self.wait_ready()
        self.port = self.ports[self.follower()]
        self.known_restarts = 0

    def node_environment(self, node: int) -> dict[str, str]:
        return {"SMALL_DISK_PATH": str(self.folders[node])}

    def fill(self, pipeline: Callable[[int], Pipeline]) -> int:
        """Sends numbered pipelines until they keep being refused. Returns how many were accepted."""
        accepted = 0
        refusals = 0
        while refusals < REFUSALS_UNTIL_FULL:
            try:
                call(self.port, pipeline(accepted))
                accepted += 1
                refusals = 0
            except Failure:
                refusals += 1
                time.sleep(0.03)
        return accepted

    def restarts(self) -> int:
        """A follower that has fallen behind on a full disk may drop its files, and restart."""
        return self.nodes[self.ports.index(self.port)].log.read_text().count("replaces the data of this node: restarting")

    def call_unless_restarted(self, request: Sequence[str]) -> str | None:
        """Returns None if the follower's restart has hidden the outcome."""
        try:
            return call(self.port, [request])
        except (ConnectionError, Failure) as error:
            is_closed = isinstance(error, ConnectionError) or str(error).endswith(CLOSED.text)
            if not is_closed or self.restarts() == self.known_restarts:
                raise
        self.known_restarts = self.restarts()
        self.scratch.wait_for("the follower", lambda: call(self.port, [["EXISTS", "ready"]]))
        return None

    def wait_for_space(self) -> None:
        """Waits until merges have freed half of each disk, and writes are accepted.

        The history may keep their inputs for ten minutes, but only while a good part of the disk is free.
        """

        def is_half_free() -> bool:
            return all(
                status["disk_bytes"] < DISK_BYTES / 2 and status["counters"]["disk_free_bytes"] > DISK_BYTES / 5
                for status in self.statuses()
            )

        self.scratch.wait_for("free space", is_half_free)
        self.wait_ready()


def drain_queue(name: str, limit: str, scratch: Scratch, options: Namespace) -> str:
    """The workers start when all is full, and the producer competes with them for half of the backlog."""
    flags = ["--max-index-bytes", str(INDEX_BYTES)] if limit == "index" else []
    cluster = SmallCluster(scratch, options.server, flags)
    if limit == "index":
        key_bytes = 20_000
        cluster.fill(lambda number: [["SET", f"{number:0{key_bytes}}", ""]])
        call(cluster.port, [["DEL", f"{number:0{key_bytes}}"] for number in range(INDEX_BYTES_FOR_JOBS // key_bytes)])
    # RQ compresses its jobs.
    padding = base64.b64encode(os.urandom(JOB_BYTES[limit] * 3 // 4)).decode()
    environment = {**at_port(cluster.port), "QUEUE_PADDING": padding, "QUEUE_FORGETS": "yes"}
    app = Application(scratch, name, JOBS_PER_SECOND, environment)
    events = app.journal.events

    def wait_for(what: str, holds: Callable[[], bool]) -> None:
        def holds_or_has_failed() -> bool:
            app.supervise()
            return holds() or events["error"] + app.exits > 0

        scratch.wait_for(what, holds_or_has_failed, options.patience)

    producer = scratch.start([*app.program.command, "produce"], app.environment, subprocess.PIPE)
    wait_for("refusals", lambda: events["unconfirmed"] >= REFUSALS_UNTIL_FULL)
    backlog = events["sent"]
    app.start_workers(scratch)
    wait_for("half of the backlog", lambda: events["done"] >= backlog / 2)
    assert producer.child.stdin
    producer.child.stdin.close()
    wait_for("all jobs", lambda: producer.has_finished() and not app.journal.missing_jobs())
    tally = app.tally()
    if not backlog or events["error"] or tally.lost or tally.repeated or tally.exits:
        raise Failure(f"{tally}, with {events['error']} errors of workers; see {app.journal.path}")
    if limit == "disk":
        cluster.wait_for_space()
    return f"a backlog of {backlog:,} jobs and {events['sent'] - backlog:,} later ones ran once each"


def short_names(command: int) -> list[str]:
    """Their order has nothing to do with that of their writes."""
    chance = random.Random(command)
    return [f"{chance.getrandbits(64):016x}" for _ in range(KEYS_PER_COMMAND)]


def short_pairs(command: int) -> list[str]:
    return [arg for name in short_names(command) for arg in (name, SHORT_VALUE)]


def delete_short_keys(scratch: Scratch, options: Namespace) -> str:
    """Deletes in the order of the keys, as a loop over SCAN does."""
    cluster = SmallCluster(scratch, options.server)
    commands = cluster.fill(lambda number: [["SET", name, SHORT_VALUE] for name in short_names(number)])
    names = sorted(name for number in range(commands) for name in short_names(number))
    for start in range(0, len(names), KEYS_PER_COMMAND):
        call(cluster.port, [["DEL", *names[start : start + KEYS_PER_COMMAND]]])
    cluster.wait_for_space()
    return f"{len(names):,} keys were deleted"


def delete_huge_hash(scratch: Scratch, options: Namespace) -> str:
    cluster = SmallCluster(scratch, options.server)
    others = [f"other:{number}" for number in range(2_000)]
    call(cluster.port, [["SET", name, SHORT_VALUE] for name in others])
    commands = cluster.fill(lambda number: [["HSET", "huge", *short_pairs(number)]])
    for name in ["huge", *others]:
        call(cluster.port, [["DEL", name]])
    cluster.wait_for_space()
    return f"{commands * KEYS_PER_COMMAND:,} fields were collected, beside {len(others):,} other deletes"


def pop_without_headroom(scratch: Scratch, options: Namespace) -> str:
    """The log has only spare segments, for the pops, their origins, and messages."""
    cluster = SmallCluster(scratch, options.server, ["--headroom-bytes", "0"])
    items = cluster.fill(lambda number: [["RPUSH", "queue", f"{number:050000}"]])
    for _ in range(200):
        cluster.call_unless_restarted(["PUBLISH", "news", "x" * 10_000])
    number = 0
    while number < items:
        popped = cluster.call_unless_restarted(["LPOP", "queue"])
        if popped is None:
            left = int(call(cluster.port, [["LLEN", "queue"]]))
            if items - left not in (number, number + 1):
                raise Failure(f"pop {number} of {items} has left {left} items")
            number = items - left
        elif popped == f"{number:050000}":
            number += 1
        else:
            raise Failure(f"pop {number} has returned item {popped[-10:]}")
    cluster.wait_for_space()
    return f"{items:,} items were popped in order; restarts of the follower: {cluster.restarts()}"


Case = Callable[[Scratch, Namespace], str]
DELETIONS: dict[str, Case] = {"keys": delete_short_keys, "hash": delete_huge_hash, "pops": pop_without_headroom}


def cases_of(name: str) -> dict[str, Case]:
    if name in DELETIONS:
        return {"disk": DELETIONS[name]}
    return {limit: partial(drain_queue, name, limit) for limit in JOB_BYTES}


def when_full(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    print("\nApexKV at a follower, with full disks or a full index\n")
    passed = True
    for name in names:
        for limit, case in cases_of(name).items():
            own = Scratch(scratch.new_folder(f"{name}-{limit}"))
            try:
                result = case(own, options)
            except Failure as failure:
                result = f"FAILED: {failure}"
                passed = False
            finally:
                own.kill_all()
            print(f"{name}, full {limit}: {result}", flush=True)
    return passed
