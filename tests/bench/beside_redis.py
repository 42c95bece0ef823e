#!/usr/bin/env python3
"""Measures three nodes beside one Redis, and beside a Redis with the same durability: `make bench-beside-redis`.

That Redis has two replicas, and each pipeline of writes ends with WAITAOF for the primary and one replica.
"""

import argparse
import json
import socket
import statistics
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from paired import duration_text, new_parser, parse, run_load
from processes import Failure, output, require_programs, run_main, scratch_in
from rounds import Sample, folder, interleave, select, table
from stores import ApexKV, Redis, Store, slow_syncs, version

OURS = "ApexKV"
ALONE = "Redis alone"
DURABLE = "Redis with WAITAOF"
OLD = "other build"
# 8x64 means 8 connections with pipelines of 64.
ROWS = ["GET 1x1", "GET 64x1", "GET 8x64", "SET 1x1", "SET 64x1", "SET 8x64"]
ROWS += [f"{command} 64x1" for command in ("INCR", "LPUSH", "RPOP", "HSET", "ZADD", "EVALSHA")]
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
    rows = select([*ROWS, BULLMQ], options.only)
    print(f"Redis {version('redis-server')}. Medians of {options.rounds} rounds of {duration_text(options.seconds)}.")
    print("In parentheses: the p99 of a pipeline, in milliseconds.")
    for sync_ms in (0, 2):
        with scratch_in(options.scratch_in) as scratch:
            environment = slow_syncs(scratch, 1000 * sync_ms) if sync_ms else {}
            stores = {
                OURS: ApexKV(scratch, options.new, environment=environment),
                DURABLE: Redis(scratch, 2, environment),
                ALONE: Redis(scratch, 0, environment),
            }
            if options.old:
                stores[OLD] = ApexKV(scratch, options.old, environment=environment)
            for store in stores.values():
                store.wait_ready()
                store.settle()
            # Reads sync nothing.
            cells = [measure(options, row, stores) for row in ROWS if row in rows and not (sync_ms and row.startswith("GET"))]
            if BULLMQ in rows:
                cells += measure_bullmq(options, stores)
            file_system = output(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", scratch.folder]).strip()
            print(f"\nOn {file_system}, with {sync_ms} ms added to each sync:\n")
            print(table(["per second", *stores], cells), end="", flush=True)


if __name__ == "__main__":
    run_main(main)
