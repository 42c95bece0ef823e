"""The part of run.py that stalls the disks of Redis and of ApexKV under the same applications."""

from argparse import Namespace
from collections.abc import Sequence
from dataclasses import dataclass

from processes import Scratch
from servers import VOTERS, Cluster, Disks
from stores import Redis
from workload import Workload, at_port

# Short, because each row would wait this long. A job that the library finds after a minute counts as missing.
PATIENCE_SECONDS = 5


@dataclass(frozen=True)
class Case:
    seconds: float
    # ApexKV's --redis-timeout, or "default". None for Redis.
    timeout: str | None = None
    stalls_all_disks: bool = False

    def __str__(self) -> str:
        disks = "all disks" if self.stalls_all_disks else "leader's disk"
        return f"{self.seconds:g} s, " + (f"timeout {self.timeout}, {disks}" if self.timeout else "Redis")


def stall_redis(scratch: Scratch, names: Sequence[str], options: Namespace, case: Case) -> Workload:
    disks = Disks(scratch)
    redis = Redis(scratch, replicas=0, environment=disks.environment(0))
    workload = Workload(scratch, names, options.rate, at_port(redis.ports[0]))
    for _ in range(options.stalls):
        workload.flow(options.interval)
        disks.stall([0], case.seconds)
    return workload


def stall_apexkv(scratch: Scratch, names: Sequence[str], options: Namespace, case: Case) -> Workload:
    """The clients' node leads in every second stall."""
    flags = [] if case.timeout == "default" else [f"--redis-timeout={case.timeout}"]
    cluster = Cluster(scratch, options.server, flags=flags)
    workload = Workload(scratch, names, options.rate, at_port(cluster.ports[cluster.home]))
    for stall in range(options.stalls):
        cluster.make_leader(cluster.home if stall % 2 else 0)
        workload.flow(options.interval)
        cluster.disks.stall(range(VOTERS) if case.stalls_all_disks else [cluster.leader()], case.seconds)
        cluster.wait_ready()
    return workload


def measure(scratch: Scratch, names: Sequence[str], options: Namespace, case: Case) -> list[str]:
    """The cells of a row, from fresh servers and applications."""
    own = Scratch(scratch.new_folder(f"{case.seconds:g}s-{case.timeout or 'redis'}"))
    stall = stall_apexkv if case.timeout else stall_redis
    try:
        workload = stall(own, names, options, case)
        workload.finish(PATIENCE_SECONDS)
    finally:
        own.kill_all()
    tallies = [app.tally() for app in workload.applications]
    return [f"{tally.errors + tally.exits}/{tally.repeated}/{tally.lost}" for tally in tallies]


def print_row(head: str, cells: Sequence[str]) -> None:
    print(f"| {head:<37} | " + " | ".join(f"{cell:>10}" for cell in cells) + " |", flush=True)


def compare_stalls(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    print(f"\n{options.stalls} stalls each: errors and worker exits / repeated / missing after {PATIENCE_SECONDS} s\n")
    print_row("", names)
    print("|---|" + "---:|" * len(names))
    for seconds in options.stall_seconds:
        cases = [Case(seconds)]
        for timeout in options.timeouts:
            cases += [Case(seconds, timeout), Case(seconds, timeout, stalls_all_disks=True)]
        for case in cases:
            print_row(str(case), measure(scratch, names, options, case))
    return True
