#!/usr/bin/env python3
"""Measures `apexkv proxy` before three nodes: `make bench-proxy`, which puts tests/external/queues into PYTHONPATH.

  speed      GET, LPUSH and BullMQ, in pairs with the manual's HAProxy before a follower of the same cluster
  pause      100 busy connections, while the leader is killed
  pause-tls  the same with 2,000 connections, TLS, a login, and nodes with --memory 1GiB
  pause-open the same without TLS and a login, which shows their share
  memory     an idle proxy with TLS

A missed target gets the mark "!". The exit code is 1 if a client has seen an error.
"""

import argparse
import json
import math
import resource
import selectors
import statistics
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from beside_redis import BULLMQ_JOBS, BULLMQ_PROGRAM
from deployment import USER, Access, Deployment
from loads import TimedBenchmark, fill
from measuring import machine
from paired import Target, add_only, duration, duration_text, in_pairs, print_heading, print_row
from processes import Failure, Process, Scratch, output, require_programs, run_main, scratch_in
from resp import Client, call, command
from rounds import Sample, count, folder, table
from stores import Route, Store

# Connections, and the depth of their pipelines.
SHAPES = [(1, 1), (64, 1), (8, 64)]
AS_FAST = Target(least_ratio=1)
WARMUP_SECONDS = 1
# Twice as long as the proxy tries to resume a connection.
SILENCE_SECONDS = 60
IDLE_SECONDS = 3
IDLE_TARGET_MIB = 10
POOL_CONNECTIONS = 100


class Incrementer:
    """A connection that always has one INCR of its own key in flight, so a lost or repeated write shows in the next reply."""

    def __init__(self, client: Client, key: str) -> None:
        self.socket = client.socket
        self.request = command("INCR", key)
        self.value = 0
        self.received = b""
        self.sent_at = 0.0

    def send(self) -> None:
        self.sent_at = time.monotonic()
        self.socket.sendall(self.request)

    def receive(self) -> bool:
        """Returns whether the reply is complete."""
        chunk = self.socket.recv(4096)
        if not chunk:
            raise Failure("the connection was closed")
        self.received += chunk
        if not self.received.endswith(b"\r\n"):
            return False
        reply = self.received.decode().strip()
        self.received = b""
        self.value += 1
        if reply != f":{self.value}":
            raise Failure("a write was lost or repeated" if reply.startswith(":") else reply)
        return True


def start_cluster(options: argparse.Namespace, scratch: Scratch, access: Access, flags: Sequence[str] = ()) -> Deployment:
    return Deployment(scratch, options.new / "apexkv", access, flags=flags, has_slow_disks=False)


def connect(cluster: Deployment, port: int, connections: int, stack: ExitStack) -> list[Client]:
    greeting = ["AUTH", USER, cluster.secret] if cluster.secret else ["PING"]
    clients = []
    for _ in range(connections):
        client = stack.enter_context(Client(port))
        client.send(greeting)
        client.require(greeting[0])
        clients.append(client)
    return clients


def bullmq(route: Store, jobs: int) -> Sample:
    added, processed = json.loads(output(["node", BULLMQ_PROGRAM, "speed", route.ports[0], jobs], warns=True))
    return {"added": added, "processed": processed}


def speed(options: argparse.Namespace, scratch: Scratch) -> None:
    require_programs({"redis-benchmark": "apt-get install redis-tools", "node": "install Node.js"})
    cluster = start_cluster(options, scratch, Access.OPEN)
    fill(cluster)
    cluster.settle()
    follower = cluster.follower()
    proxy_port = scratch.port()
    haproxy_port = scratch.port()
    ours = Route(cluster, cluster.start_proxy(proxy_port), proxy_port)
    base = Route(cluster, cluster.start_haproxy(haproxy_port, cluster.ports, [follower]), haproxy_port)

    def compare(row: str, load: Callable[[Store], Sample], figures: dict[str, str]) -> None:
        def run(route: Route) -> Sample:
            sample = load(route)
            if cluster.leads(follower):
                raise Failure("HAProxy's follower has become the leader; measure on a quieter machine")
            # The list of redis-benchmark.
            call(proxy_port, [["DEL", "mylist"]])
            cluster.settle()
            return sample

        pairs = in_pairs(row, (ours, base), options.rounds, run)
        for figure, label in figures.items():
            target = Target() if figure == "cpu" else AS_FAST
            print_row(f"{row}, {label}", target, [(first[figure], second[figure]) for first, second in pairs])

    print(f"The base is HAProxy and a follower. Medians of {options.rounds} pairs of {duration_text(options.seconds)}.")
    print("8x64: 8 connections, pipelines of 64. CPU: of the nodes and the proxy or HAProxy.\n")
    print_heading()
    for request in ("GET", "LPUSH"):
        for connections, depth in SHAPES:
            load = TimedBenchmark(request.lower(), connections, depth, options.seconds)
            compare(f"{request} {connections}x{depth}", load, {"rate": "per second", "cpu": "µs of CPU each"})
    compare("BullMQ", partial(bullmq, jobs=options.jobs), {"added": "jobs added per second", "processed": "jobs processed per second"})
    print()


def keep_busy(selector: selectors.BaseSelector, seconds: float, errors: Counter[str]) -> list[float]:
    """Runs until each connection has the reply to a request that it sent after `seconds`. Returns the longest wait of each.

    A connection ends at its first error.
    """
    end = time.monotonic() + seconds
    waits = {key.data: 0.0 for key in selector.get_map().values()}
    pending = set(waits)
    while pending:
        if time.monotonic() > end + SILENCE_SECONDS:
            raise Failure(f"{len(pending)} connections have had no reply for {SILENCE_SECONDS} s")
        for key, _ in selector.select(timeout=1):
            incrementer = key.data
            waits[incrementer] = max(waits[incrementer], time.monotonic() - incrementer.sent_at)
            try:
                if incrementer.receive():
                    if incrementer.sent_at > end:
                        pending.discard(incrementer)
                    incrementer.send()
            except (Failure, OSError) as error:
                errors[str(error)] += 1
                selector.unregister(incrementer.socket)
                pending.discard(incrementer)
    return list(waits.values()) or [math.nan]


def pause(options: argparse.Namespace, scratch: Scratch, connections: int, access: Access, flags: Sequence[str], target: float) -> None:
    cluster = start_cluster(options, scratch, access, flags)
    port = scratch.port()
    proxy = cluster.start_proxy(port)
    all_errors: Counter[str] = Counter()
    rows = []
    for kill in range(1, options.kills + 1):
        errors: Counter[str] = Counter()
        with ExitStack() as stack:
            selector = stack.enter_context(selectors.DefaultSelector())
            clients = connect(cluster, port, connections, stack)
            leader = cluster.nodes[cluster.leader()]
            for number, client in enumerate(clients):
                incrementer = Incrementer(client, f"count:{kill}:{number}")
                selector.register(client.socket, selectors.EVENT_READ, incrementer)
                incrementer.send()
            before = keep_busy(selector, WARMUP_SECONDS, errors)
            if errors:
                print(f"{errors.total()} connections have failed before kill {kill}.")
            # Waiting for the leader's exit here would count as a pause.
            leader.child.kill()
            waits = keep_busy(selector, WARMUP_SECONDS, errors)
            resident = resident_mib(proxy)
        leader.kill()
        leader.start()
        cluster.wait_ready()
        longest = f"{max(waits):.3f}{' ' if max(waits) < target else '!'}"
        rows.append([str(kill), longest, f"{statistics.median(waits):.3f}", f"{max(before):.3f}", str(errors.total()), f"{resident:.1f}"])
        all_errors += errors
    print(f"The pauses of {connections:,} busy connections{' with TLS' if cluster.uses_tls else ''}. The target is under {target:g} s.\n")
    print(table(["kill", "longest, s", "median, s", "longest before the kill, s", "errors", "proxy, MiB"], rows), end="", flush=True)
    if all_errors:
        log = "\n".join(proxy.log.read_text().splitlines()[-20:])
        raise Failure(f"the clients have seen errors: {dict(all_errors)}. The proxy's log ends with:\n{log}")


def resident_mib(process: Process) -> float:
    return process.figure("status", "VmRSS") / 1024


def memory(options: argparse.Namespace, scratch: Scratch) -> None:
    cluster = start_cluster(options, scratch, Access.TLS_AND_LOGIN)
    port = scratch.port()
    proxy = cluster.start_proxy(port)
    rows = []
    for connections, target in ((1, IDLE_TARGET_MIB), (POOL_CONNECTIONS, math.inf)):
        with ExitStack() as stack:
            connect(cluster, port, connections, stack)
            time.sleep(IDLE_SECONDS)
            resident = resident_mib(proxy)
            anonymous = proxy.figure("status", "RssAnon") / 1024
        rows.append([str(connections), f"{resident:.1f}{' ' if resident < target else '!'}", f"{anonymous:.1f}"])
    print(f"An idle proxy with TLS. With one connection, the target is under {IDLE_TARGET_MIB} MiB.\n")
    print(table(["connections", "resident, MiB", "without code, MiB"], rows), end="", flush=True)


def main() -> None:
    parts: dict[str, Callable[[argparse.Namespace, Scratch], None]] = {
        "speed": speed,
        "memory": memory,
        "pause": partial(pause, connections=100, access=Access.OPEN, flags=[], target=0.2),
        "pause-tls": partial(pause, connections=2000, access=Access.TLS_AND_LOGIN, flags=["--memory", "1GiB"], target=4),
        "pause-open": partial(pause, connections=2000, access=Access.OPEN, flags=["--memory", "1GiB"], target=4),
    }
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    parser.add_argument("--rounds", type=count, default=6, help="pairs of runs for each row (default: %(default)s)")
    parser.add_argument("--seconds", type=duration, default=0.5, help="duration of a run (default: %(default)s)")
    parser.add_argument("--jobs", type=count, default=BULLMQ_JOBS, help="jobs in a run of BullMQ (default: %(default)s)")
    parser.add_argument("--kills", type=count, default=5, help="leaders to kill for each table of pauses (default: %(default)s)")
    add_only(parser, list(parts))
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(*machine(str(options.scratch_in)), "", sep="\n")
    for name in options.only or parts:
        with scratch_in(options.scratch_in) as scratch:
            parts[name](options, scratch)


if __name__ == "__main__":
    run_main(main)
