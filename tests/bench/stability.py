#!/usr/bin/env python3
"""Whether a cluster keeps its leader on a busy machine: counts new terms and failed writes, with default flags.

Run by `make bench-stability`. It prints a table in Markdown, a row at a time.
"""

import argparse
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from measuring import Object, failures
from processes import HOST, TIMEOUT_SECONDS, Failure, run_main, scratch_in
from stores import ApexKV

# The nodes learn in this time how late they run.
WARMUP_SECONDS = 10


def write_as_redis(port: int, seconds: int) -> Object:
    """Sends one SET after the other. Returns the figures after the warm-up, under the names of the client's load."""
    result: Object = {"operations": 0, "errors": {}, "max_us": 0}
    start = time.monotonic() + WARMUP_SECONDS
    with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection, connection.makefile("rb") as replies:
        while (sent := time.monotonic()) < start + seconds:
            connection.sendall(f"SET at:{port} {sent}\r\n".encode())
            reply = replies.readline().decode()
            if not reply:
                raise Failure("a node has closed the connection of a Redis client")
            if sent < start:
                continue
            result["max_us"] = max(result["max_us"], (time.monotonic() - sent) * 1e6)
            status = reply.split()[0]
            if status == "+OK":
                result["operations"] += 1
            else:
                result["errors"][status] = result["errors"].get(status, 0) + 1
    return result


def term(cluster: ApexKV) -> int:
    return int(max(status["term"] for status in cluster.scratch.wait_for("the status", cluster.statuses)))


def measure(cluster: ApexKV, loops: int, connections: int, seconds: int) -> None:
    cluster.wait_ready()
    for _ in range(loops):
        cluster.scratch.start(["sh", "-c", "while :; do :; done"])
    flags = ["--workload", "set", "--connections", connections, "--warmup", f"{WARMUP_SECONDS}s", "--duration", f"{seconds}s"]
    with ThreadPoolExecutor(1 + len(cluster.ports)) as pool:
        loads = [pool.submit(cluster.bench, *flags)]
        loads += [pool.submit(write_as_redis, port, seconds) for port in cluster.ports]
        time.sleep(WARMUP_SECONDS)
        first_term = term(cluster)
        results = [load.result() for load in loads]
    new_terms = term(cluster) - first_term
    writes = sum(result["operations"] for result in results)
    slowest = max(result["max_us"] for result in results) / 1000
    print(f"| {loops} | {connections:,} | {new_terms} | {writes:,} | {failures(results) or 0} | {slowest:,.0f} ms |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    parser.add_argument("--seconds", type=int, default=300, help="the length of each row (default: %(default)s)")
    parser.add_argument(
        "--row", type=int, nargs=2, action="append", metavar=("LOOPS", "CONNECTIONS"),
        help="so many busy loops beside so many writing connections (default: 24 16, and 0 1000)",
    )
    arguments = parser.parse_args()
    print("| busy loops | connections | new terms | writes | failed | slowest |\n|---:|---:|---:|---:|---:|---:|", flush=True)
    for loops, connections in arguments.row or [(24, 16), (0, 1000)]:
        with scratch_in(arguments.scratch_in) as scratch:
            measure(ApexKV(scratch, arguments.new.resolve()), loops, connections, arguments.seconds)


if __name__ == "__main__":
    run_main(main)
