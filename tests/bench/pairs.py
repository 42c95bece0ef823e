#!/usr/bin/env python3
"""Compares this build with a release, a follower with its leader, and ApexKV with Redis: throughput, and CPU time per request.

Run by `make bench-pairs`, on scratch clusters of three nodes.
"""

import argparse
import contextlib
import math
import socket
import statistics
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from paired import duration_text, in_pairs, new_parser, parse, ready_cluster, run_load
from processes import HOST, Failure, require_programs, run_main, scratch_in
from rounds import Sample, count, folder, median_interval, order, select, table
from stores import ApexKV, Redis, Store, call

LOG_BYTES = "log bytes : old"
LOGGED_WRITES = 21


@dataclass(frozen=True)
class Row:
    name: str
    protocol: str
    request: str
    connections: int
    depth: int
    # The store of the second side.
    base: str
    # The least ratio of the two throughputs, or 0.
    target: float = 0
    # Whether the first side runs at a follower, and whether the second does.
    at_follower: bool = False
    base_at_follower: bool = False


def all_rows() -> Iterator[Row]:
    for protocol, protocol_name in (("native", "native"), ("redis", "RESP")):
        for request in ("SET", "GET", "SET NX PX", "DEL"):
            for connections, depth in ((1, 1), (64, 1), (8, 64)):
                name = f"{protocol_name} {request} {connections}x{depth} : old"
                yield Row(name, protocol, request.lower().replace(" ", "-"), connections, depth, "old", 0.97)
    for request in ("SET", "GET", "INCR"):
        yield Row(f"follower {request} 64x1 : leader", "redis", request.lower(), 64, 1, "new", 0.85, at_follower=True)
    yield Row("INCR+GET 1x1000 : Redis", "redis", "incr-get", 1, 1000, "redis", 0.1)
    yield Row("EVALSHA 50x1 : Redis", "redis", "eval-sha", 50, 1, "redis", 0.3)
    for connections, depth in ((1, 1), (64, 1), (8, 64)):
        yield against_old("RESP", "INCR", connections, depth, 0.97)
    for request in ("SET", "INCR"):
        for connections, depth in ((1, 1), (64, 1), (8, 64)):
            yield against_old("forwarded", request, connections, depth, 0.95)
    for route in ("RESP", "forwarded"):
        for request in ("GET+SET", "INCR+GET"):
            yield against_old(route, request, 8, 64)
        for connections in (1, 64):
            yield against_old(route, "PUBLISH", connections, 1)


def against_old(route: str, command: str, connections: int, depth: int, target: float = 0) -> Row:
    name = f"{route} {command} {connections}x{depth} : old"
    request = command.lower().replace("+", "-")
    is_forwarded = route == "forwarded"
    return Row(name, "redis", request, connections, depth, "old", target, is_forwarded, is_forwarded)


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


def measure(options: argparse.Namespace, row: Row, stores: Mapping[str, Store]) -> list[tuple[Sample, Sample]]:
    def run(is_base: bool) -> Sample:
        store = stores[row.base if is_base else "new"]
        leader = store.leader()
        at_follower = row.base_at_follower if is_base else row.at_follower
        node = store.follower() if at_follower else leader
        flags: list[object] = ["--address", store.address(node), "--leader", store.address(leader), "--pids", store.pids()]
        flags += ["--protocol", row.protocol, "--request", row.request, "--connections", row.connections, "--depth", row.depth]
        with contextlib.ExitStack() as stack:
            if row.request == "publish":
                stack.enter_context(subscriber(store.ports[store.follower()]))
            result = run_load(options, "throughput", *flags, "--time", f"{options.seconds}s")
        cpu = divide(result["cpu_seconds"] * 1e6, result["succeeded"])
        return {"rate": result["succeeded"] / result["seconds"], "cpu": cpu, "failed": result["failed"]}

    return in_pairs(row.name, (False, True), options.rounds, run)


def divide(dividend: float, divisor: float) -> float:
    """A run in which every request fails must not cost the other runs."""
    return dividend / divisor if divisor else math.inf


def print_row(row: Row, pairs: list[tuple[Sample, Sample]]) -> None:
    sides = list(zip(*pairs, strict=True))
    new, base = (statistics.median(run["rate"] for run in side) for side in sides)
    new_cpu, base_cpu = (statistics.median(run["cpu"] for run in side) for side in sides)
    new_failed, base_failed = (sum(run["failed"] for run in side) for side in sides)
    rates, cpus = ([divide(ours[figure], theirs[figure]) for ours, theirs in pairs] for figure in ("rate", "cpu"))
    rate = statistics.median(rates)
    cpu = statistics.median(cpus)
    low, high = median_interval(rates)
    mark = "!" if rate < row.target else " "
    target = f"{row.target:.2f}" if row.target else ""
    print(
        f"| {row.name:<29} | {new:>8.0f} | {base:>8.0f} | {rate:>5.3f} | {low:.2f}-{high:.2f} "
        f"| {target:>5}{mark} | {new_cpu:>7.2f} | {base_cpu:>8.2f} | {cpu:>5.3f} | {new_failed}, {base_failed} |",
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


@contextlib.contextmanager
def started_stores(options: argparse.Namespace, names: list[str]) -> Iterator[dict[str, Store]]:
    """Starts them in this order."""
    with scratch_in(options.scratch_in) as scratch:
        stores: dict[str, Store] = {}
        for name in names:
            if name == "redis":
                require_programs({"redis-server": "install it, or use --only"})
                stores[name] = Redis(scratch, replicas=0)
            elif name == "old":
                require_programs({str(options.old / "apexkv"): "--old names the folder of a build"})
                stores[name] = ready_cluster(options, scratch, options.old / "apexkv")
            else:
                stores[name] = ready_cluster(options, scratch)
        yield stores


def main() -> None:
    parser = new_parser(__doc__, rounds=4, seconds=0.3)
    starts = "times that all rounds run, each on new clusters: two of one build can differ by several percent"
    parser.add_argument("--starts", type=count, default=2, help=f"{starts} (default: %(default)s)")
    parser.add_argument("--old", type=folder, required=True, metavar="DIR", help="folder of the apexkv to compare with")
    parser.add_argument("--only", action="append", metavar="TEXT", help="only the rows whose name contains this text; may be repeated")
    options = parse(parser)
    names = select([LOG_BYTES, *(row.name for row in all_rows())], options.only)
    rows = [row for row in all_rows() if row.name in names]
    bases = {row.base for row in rows}
    if LOG_BYTES in names:
        with started_stores(options, ["new", "old"]) as stores:
            print_log_bytes([store for store in stores.values() if isinstance(store, ApexKV)])
    method = f"Medians of {options.starts} x {options.rounds} pairs of {duration_text(options.seconds)}."
    print(f"{method} 8x64: 8 connections, pipelines of 64. !: below the target.")
    print("Interval: holds the true median with a probability of 95 %, if the pairs are independent.")
    print("CPU: microseconds per request, of all servers together.\n")
    print("| new : base                    |    new/s |   base/s | ratio |  interval | target | new CPU | base CPU | ratio | failed |")
    print("|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|", flush=True)
    pairs: dict[Row, list[tuple[Sample, Sample]]] = {row: [] for row in rows}
    for start in range(options.starts if rows else 0):
        with started_stores(options, order(sorted({"new", *bases}), start)) as stores:
            for row in rows:
                pairs[row] += measure(options, row, stores)
                if start == options.starts - 1:
                    print_row(row, pairs[row])


if __name__ == "__main__":
    run_main(main)
