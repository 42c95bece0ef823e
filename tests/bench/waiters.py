#!/usr/bin/env python3
"""Measures what waiting workers cost a cluster of three nodes. A `!` marks a missed target.

group  processor time for a stream entry, with 300 waiting consumers and with 3
burst  the leader's syncs for 200 jobs that are pushed at once to 200 waiting workers
polls  processor time for a BRPOP that times out, while 1,500 workers on all nodes poll 20 empty lists
"""

import argparse
import contextlib
import resource
import selectors
import time
import urllib.request
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from measuring import machine
from paired import Target, add_only, in_pairs, print_heading, print_row
from processes import HOST, TIMEOUT_SECONDS, Failure, require_programs, run_main, scratch_in
from resp import Client, call, texts
from rounds import count, folder
from stores import ApexKV, info

ENTRIES = 60
# Lets the nodes finish the work for one entry before the next arrives.
ENTRY_PAUSE_SECONDS = 0.02
JOBS = 200
POLLERS = 1_500
POLL_SECONDS = 2
POLL = f"BRPOP {' '.join(f'queue:{number}' for number in range(20))} {POLL_SECONDS}"


class Worker(Client):
    """A connection that repeats one blocking command."""

    def __init__(self, port: int, command: str) -> None:
        super().__init__(port)
        self.request = command.split()

    def ask(self) -> None:
        self.send(self.request)

    def answer(self) -> list[str]:
        return texts(self.require("a worker's command"))


def wait_blocked(cluster: ApexKV, clients: int) -> None:
    def is_reached() -> bool:
        return sum(int(info(port)["blocked_clients"]) for port in cluster.ports) == clients

    cluster.scratch.wait_for(f"{clients} blocked clients", is_reached)


@contextlib.contextmanager
def working(cluster: ApexKV, workers: list[Worker], spread_seconds: float = 0) -> Iterator[selectors.BaseSelector]:
    """Sends the first command of each worker, evenly over some time. Closes the workers at the end."""
    with selectors.DefaultSelector() as selector:
        began = time.monotonic()
        for number, worker in enumerate(workers):
            time.sleep(max(0, began + spread_seconds * number / len(workers) - time.monotonic()))
            selector.register(worker.socket, selectors.EVENT_READ, worker)
            worker.ask()
        yield selector
    for worker in workers:
        worker.close()
    wait_blocked(cluster, 0)


def answered(selector: selectors.BaseSelector) -> list[Worker]:
    workers = [key.data for key, _ in selector.select(TIMEOUT_SECONDS)]
    if not workers:
        raise Failure("no worker has got a reply")
    return workers


def cpu_milliseconds(cluster: ApexKV) -> float:
    """The ticks of `Store.cpu_seconds` are too coarse here. The expression is Linux's id for the CPU clock of a process."""
    return 1000 * sum(time.clock_gettime(~node.child.pid << 3 | 2) for node in cluster.nodes)


def log_syncs(cluster: ApexKV, node: int) -> int:
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(f"http://{HOST}:{cluster.admin_ports[node]}/metrics", timeout=TIMEOUT_SECONDS) as lines:
        return next(int(line.split()[-1]) for line in lines if line.startswith(b"apexkv_log_syncs_total"))


def entry_cost(cluster: ApexKV, consumers: int) -> float:
    port = cluster.ports[cluster.leader()]
    call(port, [["DEL", "events"], ["XGROUP", "CREATE", "events", "workers", "$", "MKSTREAM"]])
    workers = [Worker(port, f"XREADGROUP GROUP workers c{number} COUNT 1 BLOCK 0 STREAMS events >") for number in range(consumers)]
    with working(cluster, workers) as selector, contextlib.closing(Worker(port, "XADD events * job 1")) as producer:
        wait_blocked(cluster, consumers)
        cluster.settle()
        before = cpu_milliseconds(cluster)
        for _ in range(ENTRIES):
            producer.ask()
            [entry] = producer.answer()
            consumer = answered(selector)[0]
            if entry not in consumer.answer():
                raise Failure(f"a consumer has got another entry than {entry}")
            consumer.send(["XACK", "events", "workers", entry])
            consumer.answer()
            consumer.ask()
            time.sleep(ENTRY_PAUSE_SECONDS)
        return (cpu_milliseconds(cluster) - before) / ENTRIES


def burst_syncs(cluster: ApexKV, at_leader: bool) -> float:
    leader = cluster.leader()
    port = cluster.ports[leader if at_leader else cluster.follower()]
    workers = [Worker(port, "BRPOP jobs 0") for _ in range(JOBS)]
    jobs = [str(number) for number in range(JOBS)]
    with working(cluster, workers):
        wait_blocked(cluster, JOBS)
        cluster.settle()
        before = log_syncs(cluster, leader)
        call(cluster.ports[leader], [["LPUSH", "jobs", *jobs]])
        if {worker.answer()[1] for worker in workers} != set(jobs):
            raise Failure("the workers have not got each job once")
        return log_syncs(cluster, leader) - before


def repeat_polls(selector: selectors.BaseSelector, least: int) -> int:
    """Returns the number of polls that have timed out."""
    polls = 0
    while polls < least:
        for worker in answered(selector):
            worker.answer()
            worker.ask()
            polls += 1
    return polls


def poll_cost(cluster: ApexKV) -> float:
    workers = [Worker(cluster.ports[number % len(cluster.ports)], POLL) for number in range(POLLERS)]
    with working(cluster, workers, POLL_SECONDS) as selector:
        # The first reply of a connection allocates its buffers.
        repeat_polls(selector, POLLERS)
        before = cpu_milliseconds(cluster)
        polls = repeat_polls(selector, 2 * POLLERS)
        return (cpu_milliseconds(cluster) - before) / polls


def measure_group(new: ApexKV, old: ApexKV, rounds: int) -> None:
    for name, cluster, target in (("new", new, Target(most_ratio=1.5)), ("old", old, Target())):
        row = f"CPU ms per entry, {name}, 300 consumers : 3"
        print_row(row, target, in_pairs(row, (300, 3), rounds, partial(entry_cost, cluster)))


def measure_burst(new: ApexKV, old: ApexKV, rounds: int) -> None:
    for name, at_leader in (("the leader", True), ("a follower", False)):
        row = f"syncs for {JOBS} jobs, workers at {name} : old"
        print_row(row, Target(below=21), in_pairs(row, (new, old), rounds, partial(burst_syncs, at_leader=at_leader)))


def measure_polls(new: ApexKV, old: ApexKV, rounds: int) -> None:
    row = f"CPU ms per empty poll, {POLLERS:,} workers : old"
    print_row(row, Target(most_ratio=1.1), in_pairs(row, (new, old), rounds, poll_cost))


MEASUREMENTS = {"group": measure_group, "burst": measure_burst, "polls": measure_polls}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    parser.add_argument("--old", type=folder, required=True, metavar="DIR", help="folder of the apexkv to compare with")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    parser.add_argument("--rounds", type=count, default=5, help="pairs of runs for each row (default: %(default)s)")
    add_only(parser, list(MEASUREMENTS))
    options = parser.parse_args()
    programs = [options.new / "apexkv", options.new / "apexkv-client", options.old / "apexkv"]
    require_programs(dict.fromkeys(map(str, programs), "build it, or name another folder"))
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with scratch_in(options.scratch_in) as scratch:
        print(*machine(str(scratch.folder)), sep="\n")
        new = ApexKV(scratch, options.new)
        old = ApexKV(scratch, options.new, server=options.old / "apexkv")
        new.wait_ready()
        old.wait_ready()
        print_heading()
        for name in options.only or MEASUREMENTS:
            MEASUREMENTS[name](new, old, options.rounds)


if __name__ == "__main__":
    run_main(main)
