#!/usr/bin/env python3
"""Measures three nodes, with and without the proxy, beside one Redis and a Redis with the same durability: `make bench-beside-redis`.

That Redis has two replicas, and each pipeline of writes ends with WAITAOF for the primary and one replica.
"""

import argparse
import json
import socket
import statistics
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from paired import duration_text, new_parser, parse, run_load
from processes import HOST, TIMEOUT_SECONDS, Failure, output, require_programs, run_main, scratch_in
from resp import Client, Request, call
from rounds import Sample, folder, interleave, select, table
from stores import ApexKV, Redis, Route, Store, slow_syncs, version

OURS = "ApexKV"
PROXIED = "ApexKV through the proxy"
ALONE = "Redis alone"
DURABLE = "Redis with WAITAOF"
OLD = "other build"
# 8x64 means 8 connections with pipelines of 64.
ROWS = ["GET 1x1", "GET 64x1", "GET 8x64", "SET 1x1", "SET 64x1", "SET 8x64"]
ROWS += [f"{command} 64x1" for command in ("INCR", "LPUSH", "RPOP", "HSET", "ZADD", "EVALSHA")]
MIXED = "mixed 1x32"
PUSH = "push to a worker"
# A library that shares a connection sends the commands of its threads together.
SHARING_THREADS = 8
VALUE = "v" * 256
BULLMQ = "BullMQ"
BULLMQ_PROGRAM = Path(__file__).parents[1] / "external/queues/bullmq_app.js"
BULLMQ_JOBS = 3_000
PROMPT_SECONDS = 0.01


@contextmanager
def prompted_replicas(port: int) -> Iterator[None]:
    """Has the primary ask its replicas for their positions, by a WAIT that cannot succeed.

    A replica reports a sync only at the next such request, or once a second. Without this help, the last WAITAOF of a
    round would take longer than the round.
    """
    is_done = threading.Event()

    def prompt() -> None:
        while not is_done.is_set():
            with socket.create_connection(("127.0.0.1", port)) as connection:
                connection.sendall(b"WAIT 3 0\r\n")
                is_done.wait(PROMPT_SECONDS)

    thread = threading.Thread(target=prompt)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()


def rate_text(runs: list[Sample], figure: str) -> str:
    rate = statistics.median(run[figure] for run in runs)
    return f"{float(f'{rate:.3g}'):,.0f}"


def measure_bullmq(options: argparse.Namespace, stores: Mapping[str, Store]) -> list[list[str]]:
    """The library cannot send WAITAOF, so that column stays empty."""
    figures = ("added", "processed")

    def run(store: Store) -> Sample:
        rates = json.loads(output(["node", BULLMQ_PROGRAM, "speed", store.ports[store.leader()], BULLMQ_JOBS], warns=True))
        return dict(zip(figures, rates, strict=True))

    samples = interleave(BULLMQ, {name: store for name, store in stores.items() if name != DURABLE}, options.rounds, run)

    def cells(figure: str) -> list[str]:
        return [rate_text(samples[name], figure) if name in samples else "" for name in stores]

    return [[f"{BULLMQ} jobs {figure}", *cells(figure)] for figure in figures]


def mixed_pipelines(port: int, seconds: float) -> Iterator[float]:
    """Each thread reads a page, stores a session with its TTL, and queues a job. Yields the time of each pipeline."""
    requests: list[Request] = []
    for thread in range(SHARING_THREADS):
        requests += [["GET", f"page:{thread}"], ["SET", f"session:{thread}", VALUE], ["EXPIRE", f"session:{thread}", 600]]
        requests.append(["LPUSH", "mixed:jobs", VALUE])
    end = time.monotonic() + seconds
    with Client(port) as client:
        while (began := time.monotonic()) < end:
            client.send(*requests)
            for request in requests:
                client.require(request[0])
            yield time.monotonic() - began
    call(port, [["DEL", "mixed:jobs"]])


def pushes_to_worker(port: int, seconds: float) -> Iterator[float]:
    """Yields the time from each push until the blocked worker has its job."""
    end = time.monotonic() + seconds
    with Client(port) as producer, Client(port) as worker:
        while time.monotonic() < end:
            worker.send(["BRPOP", "pushed:jobs", 0])
            while "blocked_clients:1" not in str(producer.pipeline([["INFO", "clients"]])[0]):
                if time.monotonic() > end + TIMEOUT_SECONDS:
                    raise Failure("the worker does not block")
            began = time.monotonic()
            producer.send(["LPUSH", "pushed:jobs", VALUE])
            worker.require("BRPOP")
            yield time.monotonic() - began
            producer.require("LPUSH")


TIMED_ROWS: dict[str, Callable[[int, float], Iterator[float]]] = {MIXED: mixed_pipelines, PUSH: pushes_to_worker}


def measure_times(options: argparse.Namespace, row: str, stores: Mapping[str, Store]) -> list[str]:
    """With one connection, WAITAOF would only show how often the replicas are prompted, so that column stays empty."""

    def run(store: Store) -> Sample:
        return {"p50": 1e3 * statistics.median(TIMED_ROWS[row](store.ports[store.leader()], options.seconds))}

    samples = interleave(row, {name: store for name, store in stores.items() if name != DURABLE}, options.rounds, run)
    medians = {name: f"{statistics.median(run['p50'] for run in runs):.2f} ms" for name, runs in samples.items()}
    return [row, *(medians.get(name, "") for name in stores)]


def start_proxy(cluster: ApexKV, programs: Path) -> Route:
    port = cluster.scratch.port()
    endpoints = ",".join(map(cluster.address, range(len(cluster.nodes))))
    proxy = cluster.scratch.start([programs / "apexkv", "proxy", "--endpoints", endpoints, "--listen", f"{HOST}:{port}"])
    cluster.scratch.wait_for("the proxy", lambda: call(port, [["PING"]]))
    return Route(cluster, proxy, port)


def measure(options: argparse.Namespace, row: str, stores: Mapping[str, Store]) -> list[str]:
    command, shape = row.split()
    connections, depth = shape.split("x")
    request = "eval-sha" if command == "EVALSHA" else command.lower()

    def run(store: Store) -> Sample:
        leader = store.address(store.leader())
        flags = ["--address", leader, "--leader", leader, "--pids", store.pids(), "--time", f"{options.seconds}s"]
        flags += ["--protocol", "redis", "--request", request, "--connections", connections, "--depth", depth]
        with ExitStack() as stack:
            if store is stores[DURABLE] and command != "GET":
                flags.append("--wait-aof")
                stack.enter_context(prompted_replicas(store.ports[store.leader()]))
            result = run_load(options, "throughput", *flags)
        if result["failed"]:
            raise Failure(f"{result['failed']} requests have failed")
        return {"rate": result["succeeded"] / result["seconds"], "p99": result["p99_seconds"] * 1e3}

    samples = interleave(row, stores, options.rounds, run)
    cells = [row]
    for runs in samples.values():
        p99 = statistics.median(run["p99"] for run in runs)
        cells.append(f"{rate_text(runs, 'rate')} ({p99:.1f})")
    return cells


def main() -> None:
    parser = new_parser(__doc__, rounds=6, seconds=0.3)
    parser.add_argument("--only", action="append", metavar="TEXT", help="only the rows whose name contains this text; may be repeated")
    parser.add_argument("--old", type=folder, metavar="DIR", help="another build of ApexKV, for a further column")
    options = parse(parser)
    require_programs({"redis-server": "make bench-beside-redis installs it"})
    rows = select([*ROWS, *TIMED_ROWS, BULLMQ], options.only)
    print(f"Redis {version('redis-server')}. Medians of {options.rounds} rounds of {duration_text(options.seconds)}.")
    print("In parentheses: the p99 of a pipeline, in milliseconds.")
    for sync_ms in (0, 2):
        with scratch_in(options.scratch_in) as scratch:
            environment = slow_syncs(scratch, 1000 * sync_ms) if sync_ms else {}
            cluster = ApexKV(scratch, options.new, environment=environment)
            stores: dict[str, Store] = {
                OURS: cluster,
                DURABLE: Redis(scratch, 2, environment),
                ALONE: Redis(scratch, 0, environment),
            }
            if options.old:
                stores[OLD] = ApexKV(scratch, options.old, environment=environment)
            for store in stores.values():
                store.wait_ready()
                store.settle()
            stores = {PROXIED: start_proxy(cluster, options.new), **stores}
            # Reads sync nothing.
            cells = [measure(options, row, stores) for row in ROWS if row in rows and not (sync_ms and row.startswith("GET"))]
            cells += [measure_times(options, row, stores) for row in TIMED_ROWS if row in rows]
            if BULLMQ in rows:
                cells += measure_bullmq(options, stores)
            file_system = output(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", scratch.folder]).strip()
            print(f"\nOn {file_system}, with {sync_ms} ms added to each sync:\n")
            print(table(["per second", *stores], cells), end="", flush=True)


if __name__ == "__main__":
    run_main(main)
