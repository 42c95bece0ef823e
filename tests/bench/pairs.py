#!/usr/bin/env python3
"""Compares this build with a release, a follower with its leader, and ApexKV with Redis: throughput, and CPU time per request.

Run by `make bench-pairs`, on scratch clusters of three nodes.
"""

import argparse
import contextlib
import math
import os
import socket
import statistics
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from paired import duration_text, in_pairs, new_parser, parse, run_load
from processes import HOST, Failure, Scratch, require_programs, run_main, scratch_in
from resp import call
from rounds import Sample, count, folder, median_interval, order, select, table
from stores import ApexKV, Redis, Store, slow_syncs

LOG_BYTES = "log bytes : old"
LOGGED_WRITES = 21
# Long enough for several merges of ApexKV, and several rewrites of Redis.
LONG_SECONDS = 8.0


@dataclass(frozen=True, order=True)
class Setup:
    # "new", "twin" (another cluster of the new build), "old" or "redis".
    program: str
    nodes: int = 3
    # Added to each sync.
    sync_ms: int = 0


NEW, TWIN, OLD = Setup("new"), Setup("twin"), Setup("old")
ONE_REDIS, REPLICATED_REDIS = Setup("redis", nodes=1), Setup("redis")


@dataclass(frozen=True)
class Row:
    name: str
    protocol: str
    request: str
    connections: int
    depth: int
    # The store of the second side.
    base: Setup
    # The least ratio of the two throughputs, or 0.
    target: float = 0
    # Whether the first side runs at a follower, and whether the second does.
    at_follower: bool = False
    base_at_follower: bool = False
    # Whether each SET of the second side waits for a replica.
    base_waits: bool = False
    # One pair of long runs, instead of many short ones.
    is_long: bool = False

    @property
    def ours(self) -> Setup:
        return replace(NEW, sync_ms=self.base.sync_ms)


def all_rows() -> Iterator[Row]:
    for request in ("SET", "GET"):
        yield Row(f"noise {request} 64x1 : itself", "redis", request.lower(), 64, 1, TWIN)
    for protocol, protocol_name in (("native", "native"), ("redis", "RESP")):
        for request in ("SET", "GET", "SET NX PX", "DEL"):
            for connections, depth in ((1, 1), (64, 1), (8, 64)):
                name = f"{protocol_name} {request} {connections}x{depth} : old"
                yield Row(name, protocol, request.lower().replace(" ", "-"), connections, depth, OLD, 0.97)
    for request, target in (("SET", 0.85), ("GET", 0.95), ("INCR", 0.85)):
        yield Row(f"follower {request} 64x1 : leader", "redis", request.lower(), 64, 1, NEW, target, at_follower=True)
    yield from against_redis()
    for sync_ms in (0, 2, 10):
        for request, connections in (("SET", 64), ("INCR", 64), ("LPUSH", 64), ("EVAL-SHA", 64), ("mixed", 64), ("mixed", 4)):
            name = f"gate {request} {connections}x1 : old, {sync_ms} ms"
            yield Row(name, "redis", request.lower(), connections, 1, replace(OLD, sync_ms=sync_ms), 0.97)
    for connections, depth in ((1, 1), (64, 1), (8, 64)):
        yield against_old("RESP", "INCR", connections, depth, 0.97)
    for request in ("SET", "GET", "INCR"):
        for connections, depth in ((1, 1), (64, 1), (8, 64)):
            yield against_old("forwarded", request, connections, depth, 0.95)
    for route in ("RESP", "forwarded"):
        for request in ("GET+SET", "INCR+GET"):
            yield against_old(route, request, 8, 64)
        for connections in (1, 64):
            yield against_old(route, "PUBLISH", connections, 1)


def against_redis() -> Iterator[Row]:
    yield Row("INCR+GET 1x1000 : Redis", "redis", "incr-get", 1, 1000, ONE_REDIS, 0.1)
    yield Row("EVALSHA 50x1 : Redis", "redis", "eval-sha", 50, 1, ONE_REDIS, 0.3)
    for request in ("SET", "GET"):
        yield Row(f"lone {request} 1x1 : Redis", "redis", request.lower(), 1, 1, ONE_REDIS)
    for base, name, target in ((REPLICATED_REDIS, "Redis+2", 0.6), (replace(REPLICATED_REDIS, sync_ms=2), "Redis+2, 2 ms", 0.8)):
        for request in ("SET", "INCR", "LPUSH", "RPOP", "HSET", "ZADD"):
            yield Row(f"{request} 64x1 : {name}", "redis", request.lower(), 64, 1, base, 1 if request == "SET" else target)
        for connections in (1, 64):
            yield Row(f"SET {connections}x1 : {name}, WAIT", "redis", "set", connections, 1, base, base_waits=True)
    for base, name in ((ONE_REDIS, "Redis"), (REPLICATED_REDIS, "Redis+2")):
        yield Row(f"long SET 8x64 : {name}", "redis", "set", 8, 64, base, is_long=True)


def against_old(route: str, command: str, connections: int, depth: int, target: float = 0) -> Row:
    name = f"{route} {command} {connections}x{depth} : old"
    request = command.lower().replace("+", "-")
    is_forwarded = route == "forwarded"
    return Row(name, "redis", request, connections, depth, OLD, target, is_forwarded, is_forwarded)


@contextlib.contextmanager
def subscriber(port: int) -> Iterator[None]:
    """Receives the messages of the load, and discards them."""
    with socket.create_connection((HOST, port)) as connection:
        connection.sendall(b"SUBSCRIBE load\r\n")
        reply = connection.recv(1024)
        if not reply.startswith(b"*"):
            raise Failure(f"SUBSCRIBE failed: {reply!r}")

        def discard() -> None:
            with contextlib.suppress(ConnectionError):
                while connection.recv(1 << 20):
                    pass

        reader = threading.Thread(target=discard)
        reader.start()
        try:
            yield
        finally:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
            reader.join()


def forked_cpu_seconds(store: Store) -> float:
    """The CPU time of the nodes' child processes that have ended. Redis rewrites its log in one."""
    stats = (Path(f"/proc/{node.child.pid}/stat").read_text().rpartition(")")[2].split() for node in store.nodes)
    return sum(int(ticks) for fields in stats for ticks in fields[13:15]) / os.sysconf("SC_CLK_TCK")


def measure(options: argparse.Namespace, row: Row, stores: Mapping[Setup, Store]) -> list[tuple[Sample, Sample]]:
    def run(is_base: bool) -> Sample:
        store = stores[row.base if is_base else row.ours]
        leader = store.leader()
        at_follower = row.base_at_follower if is_base else row.at_follower
        node = store.follower() if at_follower else leader
        flags: list[object] = ["--address", store.address(node), "--leader", store.address(leader), "--pids", store.pids()]
        request, depth = ("set-wait", 2) if is_base and row.base_waits else (row.request, row.depth)
        flags += ["--protocol", row.protocol, "--request", request, "--connections", row.connections, "--depth", depth]
        forked_before = forked_cpu_seconds(store)
        with contextlib.ExitStack() as stack:
            if row.request == "publish":
                stack.enter_context(subscriber(store.ports[store.follower()]))
            result = run_load(options, "throughput", *flags, "--time", f"{LONG_SECONDS if row.is_long else options.seconds}s")
        cpu_seconds = result["cpu_seconds"] + forked_cpu_seconds(store) - forked_before
        store.settle()
        totals = {"cpu": cpu_seconds * 1e6, "leader": result["leader_cpu_seconds"] * 1e6, "switches": result["switches"]}
        costs = {figure: divide(total, result["succeeded"]) for figure, total in totals.items()}
        return {"rate": result["succeeded"] / result["seconds"], "failed": result["failed"], "p99": result["p99_seconds"] * 1e3, **costs}

    return in_pairs(row.name, (False, True), 1 if row.is_long else options.rounds, run)


def divide(dividend: float, divisor: float) -> float:
    """A run in which every request fails must not cost the other runs."""
    return dividend / divisor if divisor else math.inf


def print_row(row: Row, pairs: list[tuple[Sample, Sample]]) -> None:
    sides = list(zip(*pairs, strict=True))
    new, base = (statistics.median(run["rate"] for run in side) for side in sides)
    new_cpu, base_cpu = (statistics.median(run["cpu"] for run in side) for side in sides)
    leader, base_leader = (statistics.median(run["leader"] for run in side) for side in sides)
    switches, base_switches = (statistics.median(run["switches"] for run in side) for side in sides)
    p99, base_p99 = (statistics.median(run["p99"] for run in side) for side in sides)
    new_failed, base_failed = (sum(run["failed"] for run in side) for side in sides)
    rates, cpus = ([divide(ours[figure], theirs[figure]) for ours, theirs in pairs] for figure in ("rate", "cpu"))
    rate = statistics.median(rates)
    cpu = statistics.median(cpus)
    low, high = median_interval(rates)
    mark = "!" if rate < row.target else " "
    target = f"{row.target:.2f}" if row.target else ""
    print(
        f"| {row.name:<31} | {new:>8.0f} | {base:>8.0f} | {rate:>5.3f} | {low:.2f}-{high:.2f} "
        f"| {target:>5}{mark} | {new_cpu:>7.2f} | {base_cpu:>8.2f} | {cpu:>5.3f} "
        f"| {leader:>5.1f}, {base_leader:>5.1f} | {switches:>4.1f}, {base_switches:>4.1f} | {new_failed}, {base_failed} "
        f"| {p99:.1f}, {base_p99:.1f} |",
        flush=True,
    )


def log_bytes(cluster: ApexKV, node: int, command: list[str]) -> float:
    """What a lone write adds to the leader's log. The median leaves out what an idle cluster writes."""
    leader = cluster.leader()

    def written() -> int:
        return int(cluster.statuses()[leader]["counters"]["log_bytes"])

    sizes = []
    for _ in range(LOGGED_WRITES):
        before = written()
        call(cluster.ports[node], [command])
        sizes.append(written() - before)
    return statistics.median(sizes)


def print_log_bytes(clusters: list[ApexKV]) -> None:
    rows = []
    for command in (["SET", "logged", "v" * 256], ["INCR", "logged-count"], ["PUBLISH", "logged", "v" * 256]):
        for route, find_node in (("RESP", ApexKV.leader), ("forwarded", ApexKV.follower)):
            sizes = [log_bytes(cluster, find_node(cluster), command) for cluster in clusters]
            rows.append([f"{route} {command[0]}", *map(str, sizes)])
    print(table(["log bytes of a lone write", "new", "old"], rows), end="", flush=True)


def start_store(options: argparse.Namespace, scratch: Scratch, setup: Setup) -> Store:
    environment = slow_syncs(scratch, 1000 * setup.sync_ms) if setup.sync_ms else {}
    store: Store
    if setup.program == "redis":
        require_programs({"redis-server": "install it, or use --only"})
        store = Redis(scratch, setup.nodes - 1, environment)
    else:
        server = (options.old if setup.program == "old" else options.new) / "apexkv"
        require_programs({str(server): "--old names the folder of a build"})
        store = ApexKV(scratch, options.new, setup.nodes, server=server, environment=environment)
    store.wait_ready()
    # A new node prepares its next segments.
    store.settle()
    return store


@contextlib.contextmanager
def started_stores(options: argparse.Namespace, setups: list[Setup]) -> Iterator[dict[Setup, Store]]:
    """Starts them in this order."""
    with scratch_in(options.scratch_in) as scratch:
        yield {setup: start_store(options, scratch, setup) for setup in setups}


def compare(options: argparse.Namespace, rows: list[Row]) -> None:
    """Measures rows with the same two stores. No other store runs meanwhile."""
    pairs: dict[Row, list[tuple[Sample, Sample]]] = {row: [] for row in rows}
    for start in range(options.starts):
        with started_stores(options, order(sorted({rows[0].ours, rows[0].base}), start)) as stores:
            for row in rows:
                pairs[row] += measure(options, row, stores)
                if start == options.starts - 1:
                    print_row(row, pairs[row])


def main() -> None:
    parser = new_parser(__doc__, rounds=16, seconds=0.1)
    starts = "times that all rounds run, each on new clusters: two of one build can differ by several percent"
    parser.add_argument("--starts", type=count, default=3, help=f"{starts} (default: %(default)s)")
    parser.add_argument("--old", type=folder, required=True, metavar="DIR", help="folder of the apexkv to compare with")
    parser.add_argument("--only", action="append", metavar="TEXT", help="only the rows whose name contains this text; may be repeated")
    options = parse(parser)
    names = select([LOG_BYTES, *(row.name for row in all_rows())], options.only)
    rows = [row for row in all_rows() if row.name in names]
    if LOG_BYTES in names:
        with started_stores(options, [NEW, OLD]) as stores:
            print_log_bytes([store for store in stores.values() if isinstance(store, ApexKV)])
    method = f"Medians of {options.starts} x {options.rounds} pairs of {duration_text(options.seconds)}."
    print(f"{method} 8x64: 8 connections, pipelines of 64. !: below the target.")
    print("Interval: holds the true median with a probability of 95 %, if the pairs are independent.")
    print(f"Redis+2: with two replicas. 2 ms: added to each sync of both sides. Long: one pair of {LONG_SECONDS:g}s for each start.")
    print("CPU: microseconds per request, of all servers together, and of the leaders. Switches: of threads, per request.\n")
    rates = "| new : base                      |    new/s |   base/s | ratio |  interval | target "
    print(f"{rates}| new CPU | base CPU | ratio | leaders' CPU |   switches | failed | p99, ms |")
    print("|---|" + "---:|" * 12, flush=True)
    for base in dict.fromkeys(row.base for row in rows):
        compare(options, [row for row in rows if row.base == base])


if __name__ == "__main__":
    run_main(main)
