"""Sends the same large commands to a follower and to Redis, and compares the replies."""

import contextlib
import time
from collections.abc import Iterator

from families import FAMILIES, Step, read, write
from observed import ObservedCluster, observed_cluster
from resp import ask, command, expect_equal, script, transaction
from stores import Redis
from suite import Suite
from timings import Size, Timing, Timings


class BesideRedis:
    def __init__(self, cluster: ObservedCluster) -> None:
        self.cluster = cluster
        self.redis_port = Redis(cluster.scratch, replicas=0).ports[0]
        # A rewrite in the background would take CPU from the next measurement.
        ask(self.redis_port, command("CONFIG SET auto-aof-rewrite-percentage 0"))
        # Whether a write may have taken effect on one side only.
        self.has_diverged = False

    def prepare(self, requests: bytes) -> None:
        ask(self.redis_port, requests)
        ask(self.cluster.follower_port(), requests)

    def compare(self, step: Step) -> Timing:
        self.has_diverged = step.writes
        expected, redis_seconds = timed(self.redis_port, step.requests)
        with self.cluster.undisturbed():
            actual, seconds = timed(self.cluster.follower_port(), step.requests)
            expect_equal(step.normalise(actual), step.normalise(expected), "the reply differs from Redis's")
            self.has_diverged = False
        return Timing(seconds, redis_seconds, self.cluster.peak_bytes - self.cluster.idle_bytes)


@contextlib.contextmanager
def beside_redis(suite: Suite) -> Iterator[BesideRedis]:
    with observed_cluster(suite) as cluster:
        yield BesideRedis(cluster)


def timed(port: int, requests: bytes) -> tuple[bytes, float]:
    started = time.monotonic()
    replies = ask(port, requests)
    return replies, time.monotonic() - started


def compare_family(suite: Suite, timings: Timings, family: str) -> None:
    with beside_redis(suite) as both:
        for size in timings.sizes:
            with suite.case(str(size)) as case:
                both.prepare(command("FLUSHALL"))
                for step in FAMILIES[family](size):
                    with suite.case(step.name, is_quiet=True):
                        timings.add(family, step.name, size, both.compare(step))
                    if both.has_diverged:
                        case.note = f"the steps after {step.name} did not run"
                        break


def visit_ten_million(suite: Suite) -> None:
    """One list has them all. A set and the keys are visited many times in one transaction, which saves loading."""
    page = Size(suite.scaled(50_000), 10)
    pages = 200
    in_pages = """
        local bytes = 0
        for first = 0, redis.call('LLEN', 'list') - 1, 1000 do
            for _, item in ipairs(redis.call('LRANGE', 'list', first, first + 999)) do bytes = bytes + #item end
        end
        return bytes"""
    steps = [
        read("LPOS list last"),
        Step("a loop of LRANGE", script(in_pages)),
        write("LREM list 0 last"),
        Step("SDIFF in MULTI", transaction([command("SDIFF set copy")] * (pages // 2))),
        Step("KEYS in MULTI", transaction([command("KEYS *missing")] * pages)),
    ]
    with beside_redis(suite) as both:
        with suite.case(f"load {pages * page.count:,} items"):
            both.prepare(command("SADD set", *page.values()) + command("COPY set copy"))
            both.prepare(b"".join(command("SET", name, "") for name in page.names()))
            push = command("RPUSH list", *page.values())
            for _ in range(pages // 4):
                both.prepare(push * 4)
            both.prepare(command("RPUSH list last"))
        for step in steps:
            with suite.case(step.name) as case:
                timing = both.compare(step)
                times = f"{timing.seconds:.2f} s, Redis {timing.reference_seconds:.2f} s"
                case.note = f"{times}; {both.cluster.memory_note()}"
