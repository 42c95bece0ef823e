#!/usr/bin/env python3
"""Compares watches and locks with etcd's, and measures what idle watches and exactly-once writes cost.

Run by `make bench-coordination`. Runs for latency take twice as long as the others. Rows with idle watches have half as many rounds, whose
runs take 5 s. load/coordination.rs takes the measurements of ApexKV, and etcd-load/main.go those of etcd.
"""

import argparse
import math
import time

from paired import Target, add_only, duration_text, in_pairs, new_parser, parse, print_heading, print_row, ready_cluster, run_load
from processes import output, require_programs, run_main, scratch_in
from stores import ApexKV, Etcd, Store, version

AGAINST_ETCD = ["memory", "latency", "fan-out", "lock"]
MEASUREMENTS = [*AGAINST_ETCD, "idle", "exactly-once"]
# With a pause before each write of the latency measurement, no later write helps to announce a commit.
COMMON_FLAGS = ["--value-bytes=256", "--pause=0.001s"]
FAN_OUT = ["--connections=50", "--watches=100"]
IDLE = ["--connections=100", "--watches=1000"]
LOCK = ["--connections=16"]
# A node sends each idle watch its revision this often. The measurements of idle watches last that long, to include the cost.
PROGRESS_SECONDS = 5.0
# etcd is idle if it uses at most one tick of CPU time during a check.
IDLE_CHECK_SECONDS = 0.1
IDLE_CPU_SECONDS = 0.015
IDLE_CHECKS_MAX = 600


def wait_until_idle(etcd: Store) -> None:
    """Waits while etcd removes the watches of a measurement, so that this work does not slow the next one down."""
    for _ in range(IDLE_CHECKS_MAX):
        before = etcd.cpu_seconds()
        time.sleep(IDLE_CHECK_SECONDS)
        if etcd.cpu_seconds() - before < IDLE_CPU_SECONDS:
            return


def measure(options: argparse.Namespace, store: Store, name: str, seconds: float, *flags: str) -> list[float]:
    """The numbers of one run, of which there is at least one."""
    leader = store.leader()
    arguments = [*COMMON_FLAGS, f"--leader-pid={store.nodes[leader].child.pid}", f"--time={seconds}s", *flags, name]
    if isinstance(store, Etcd):
        printed = output([options.etcd_load, "-endpoints", store.etcd_endpoints(), *arguments], timeout=None)
        wait_until_idle(store)
        return [float(line) for line in printed.split()]
    nodes = ["--leader", store.address(leader), "--follower", store.address(store.follower())]
    return list(run_load(options, "coordination", *nodes, *arguments))


def percentile_ms(run: list[float], percent: int, since: str) -> float:
    """A run has two numbers for each write: the seconds from the request to its reply, and to its event."""
    writes = zip(run[::2], run[1::2], strict=True)
    times = sorted(max(event - reply, 0) if since == "reply" else event for reply, event in writes)
    return times[math.ceil(len(times) * percent / 100) - 1] * 1e3


def print_latency(runs: list[tuple[list[float], list[float]]]) -> None:
    # A slow reply would flatter the first two rows.
    for since, percent, target in (
        ("reply", 50, Target()),
        ("reply", 99, Target(below=5, at_most_base=True)),
        ("request", 50, Target()),
        ("request", 99, Target()),
    ):
        pairs = [(percentile_ms(ours, percent, since), percentile_ms(theirs, percent, since)) for ours, theirs in runs]
        print_row(f"{since} to event at a follower, p{percent} ms : etcd", target, pairs)


def compare_with_etcd(options: argparse.Namespace, wanted: list[str], stores: tuple[Store, Store]) -> None:
    def compare_rates(row: str, name: str, *flags: str) -> None:
        rates = in_pairs(name, stores, options.rounds, lambda store: measure(options, store, name, options.seconds, *flags)[0])
        print_row(row, Target(least_ratio=2), rates)

    # First and once: a process keeps memory that it has freed.
    if "memory" in wanted:
        grown = in_pairs("memory", stores, 1, lambda store: measure(options, store, "memory", PROGRESS_SECONDS, *IDLE)[0] / 2**20)
        print_row("100,000 idle watches, MiB : etcd", Target(below=100), grown)
    if "latency" in wanted:
        print_latency(in_pairs("latency", stores, options.rounds, lambda store: measure(options, store, "latency", 2 * options.seconds)))
    if "fan-out" in wanted:
        compare_rates("5,000 watchers, 1 write ahead, events/s : etcd", "fan-out", *FAN_OUT, "--window=1")
        compare_rates("5,000 watchers, 16 writes ahead, events/s : etcd", "fan-out", *FAN_OUT, "--window=16")
    if "lock" in wanted:
        compare_rates("one lock, 16 clients, handovers/s : etcd", "lock", *LOCK)


def measure_costs(options: argparse.Namespace, wanted: list[str], cluster: ApexKV) -> None:
    def blocking_sets(name: str) -> float:
        return measure(options, cluster, name, options.seconds)[0]

    def sets(has_watches: bool) -> float:
        return measure(options, cluster, "sets", max(options.seconds, PROGRESS_SECONDS), *(IDLE if has_watches else []))[0]

    if "exactly-once" in wanted:
        rates = in_pairs("exactly-once", ("exactly-once-sets", "blocking-sets"), options.rounds, blocking_sets)
        print_row("SET/s, 64 clients, exactly once : without", Target(least_ratio=0.9), rates)
    if "idle" in wanted:
        rates = in_pairs("idle", (True, False), math.ceil(options.rounds / 2), sets)
        print_row("SET/s, 64x1, 100,000 idle watches : without", Target(least_ratio=0.95), rates)


def main() -> None:
    parser = new_parser(__doc__, rounds=5, seconds=1.0)
    parser.add_argument("--etcd", default="etcd", metavar="PROGRAM", help="the etcd server")
    parser.add_argument("--etcd-load", default="target/etcd-load", metavar="PROGRAM", help="the program built from tests/bench/etcd-load")
    add_only(parser, MEASUREMENTS)
    options = parse(parser)
    wanted = options.only or MEASUREMENTS
    with scratch_in(options.scratch_in) as scratch:
        cluster = ready_cluster(options, scratch)
        etcd = None
        if set(wanted) & set(AGAINST_ETCD):
            require_programs({options.etcd: "apt-get install etcd-server, or use --etcd", options.etcd_load: "make bench-coordination"})
            etcd = Etcd(scratch, options.etcd)
            etcd.wait_ready()
            print(f"etcd {version(options.etcd)}, through its Go client. Three nodes of each system, which sync every write.")
        print(f"Medians of {options.rounds} pairs of {duration_text(options.seconds)}. !: misses the target.\n")
        print_heading()
        if etcd:
            compare_with_etcd(options, wanted, (cluster, etcd))
            for node in etcd.nodes:
                node.kill()
        measure_costs(options, wanted, cluster)


if __name__ == "__main__":
    run_main(main)
