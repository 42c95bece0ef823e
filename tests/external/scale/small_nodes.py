#!/usr/bin/env python3
"""Fills three nodes with default flags under a real memory limit until they refuse, and then works with the full cluster.

Run by `make memory-test`. A case fails if a node ends, an item is lost, or a read, a delete or a worker is refused.
"""

import argparse
import contextlib
import http.client
import itertools
import re
import shlex
import shutil
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confinement import LIMITED_FIELDS, confinement, default_parent
from fillings import FILLINGS, Filling, etcd_puts
from observed import SAMPLE_SECONDS, node_status, repeating
from processes import HOST, Failure, Scratch, output, run_main, scratch_in
from refusals import REMEDY, SCRIPTS
from resp import Connection, ask, command, exchange, first_error, script
from stores import ApexKV
from suite import MIB, expect

NODES = range(3)
STEP = 4_000
LONGEST_VALUE = b"x" * 16 * MIB
# More than the log retains, so that old segments are merged and a new node needs a snapshot.
CHURN_MIB = 300
SLOW_READERS = 400
# Their replies are streamed from the disk, copied whole, and made by the executor.
STALLED_REQUESTS = (command("GET medium") * 20, command("GETRANGE medium 0 59999") * 100, command("GETEX medium") * 20)
STALL_SECONDS = 1
REFUSED = re.compile("^-OOM |database space exceeded")


class SmallCluster(ApexKV):
    def __init__(self, scratch: Scratch, programs: Path, confinements: list[str], filling: Filling) -> None:
        self.confinements = confinements
        self.filling = filling
        self.next_number = 0
        self.filled_items = 0
        self.peak_bytes = 0
        launcher = scratch.folder / "apexkv"
        launcher.write_text(f'#!/bin/sh\neval "$CONFINEMENT" && exec {shlex.quote(str(programs / "apexkv"))} "$@"\n')
        launcher.chmod(0o755)
        super().__init__(scratch, programs, server=launcher, etcd_api=filling.add is None)
        self.wait_ready()

    def node_environment(self, node: int) -> dict[str, str]:
        return {"CONFINEMENT": self.confinements[node]}

    def sample(self, field: str) -> None:
        for node in self.nodes:
            with contextlib.suppress(OSError, IndexError):
                self.peak_bytes = max(self.peak_bytes, node.figure("status", field) << 10)

    def leader_port(self) -> int:
        return self.ports[self.leader()]

    def count(self) -> int:
        return int(ask(self.leader_port(), self.filling.count)[1:])

    def metric(self, node: int, name: str) -> float:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.admin_ports[node], timeout=60)) as connection:
            connection.request("GET", "/metrics")
            return float(connection.getresponse().read().decode().split(f"\napexkv_{name} ")[1].split()[0])

    def wait_until_caught_up(self) -> None:
        applied = self.scratch.wait_for("the leader", lambda: node_status(self, self.leader())["applied_index"])
        self.scratch.wait_for("all nodes", lambda: all(node_status(self, node)["applied_index"] >= applied for node in NODES))

    def add_until_refused(self) -> None:
        leader = self.leader()
        add = self.filling.add
        error = None
        with Connection(self.ports[leader]) as producer:
            while not error:
                numbers = range(self.next_number, self.next_number + STEP)
                self.next_number = numbers.stop
                if add:
                    producer.send(add(numbers))
                error = first_error(producer.replies()) if add else etcd_puts(self.etcd_ports[leader], numbers)
        expect(REFUSED.search(error), f"a producer got: {error}")

    def fill(self) -> None:
        ask(self.ports[self.follower()], command("SET long", LONGEST_VALUE))
        ask(self.leader_port(), command("SET medium", LONGEST_VALUE[:MIB]))
        self.add_until_refused()
        self.filled_items = self.count()

    def hungry_scripts(self) -> None:
        for name in ("Lua's heap in strings", "Lua's heap in tables", "a string that doubles", "long values", "small keys"):
            error = first_error(exchange(self.ports[self.follower()], script(SCRIPTS[name])))
            expect(REMEDY.search(error or ""), f"the script with {name} got: {error}")

    def large_requests(self) -> None:
        """Each may be refused, or lose its connection."""

        def send(port: int, request: bytes) -> None:
            with contextlib.suppress(OSError, Failure):
                exchange(port, request)

        requests = [command("SET large", LONGEST_VALUE), command("APPEND large", LONGEST_VALUE[: 6 * MIB])]
        requests.append(command("EXISTS", *[b"k"] * 1_000_000))
        with ThreadPoolExecutor(9) as pool:
            for port, request in itertools.product(self.ports, requests):
                pool.submit(send, port, request)
        ask(self.leader_port(), command("DEL large"))

    def slow_readers(self) -> None:
        """Each asks for many long replies, reads one byte, and stalls."""
        nodes = (self.follower(), self.leader())
        for request, node in itertools.product(STALLED_REQUESTS, nodes):
            with contextlib.ExitStack() as stack:
                address = (HOST, self.ports[node])
                readers = [stack.enter_context(socket.create_connection(address, 60)) for _ in range(SLOW_READERS)]
                for reader in readers:
                    with contextlib.suppress(ConnectionError):
                        reader.sendall(request)
                for reader in readers:
                    with contextlib.suppress(ConnectionError):
                        reader.recv(1)
                time.sleep(STALL_SECONDS)
            self.scratch.wait_for("reads to resume", self.count)

    def drain_a_part(self) -> None:
        """Removes every second item of the oldest third, or as many from the front, so that merges have items to move."""
        expected = self.count()
        with Connection(self.ports[self.follower()]) as worker:
            for start in range(0, self.filled_items // 3, 2 * STEP):
                worker.send(self.filling.remove(range(start, start + 2 * STEP, 2)))
                error = first_error(worker.replies())
                expect(not error, f"a worker got: {error}")
                expected -= STEP
        expect(self.count() == expected, f"{self.count():,} items are left instead of {expected:,}")

    def merge(self) -> None:
        port = self.leader_port()
        churn = command("SET churn", b"x" * (MIB // 4)) * 4
        for _ in range(CHURN_MIB):
            self.scratch.wait_for("writes to resume", lambda: ask(port, churn))
        self.scratch.wait_for("merges", lambda: all(self.metric(node, "merges_total") for node in NODES))

    def refill(self) -> None:
        before = self.count()

        def has_grown() -> bool:
            self.add_until_refused()
            return self.count() > before

        self.scratch.wait_for("writes to resume", has_grown)
        self.filled_items = self.count()

    def back_up(self) -> None:
        output([*self.client, "backup", self.scratch.folder / "backup"])

    def replace_a_node(self) -> None:
        node = self.follower()
        self.nodes[node].kill()
        shutil.rmtree(self.folders[node])
        self.nodes[node].start()
        output([*self.client, "--timeout", "300s", "member", "replace", self.peers[node]])
        self.wait_until_caught_up()
        expect(any(self.metric(node, 'snapshot_bytes_total{direction="out"}') for node in NODES), "no snapshot was sent")

    def fail_over(self) -> None:
        leader = self.nodes[self.leader()]
        port = self.ports[self.follower()]
        leader.kill()
        self.scratch.wait_for("a new leader", lambda: ask(port, command("DEL missing")))
        leader.start()
        self.wait_until_caught_up()

    def restart(self) -> None:
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start()
        count = self.scratch.wait_for("a read", self.count)
        expect(count == self.filled_items, f"{count:,} of {self.filled_items:,} items are left")
        self.wait_until_caught_up()
        for port in self.ports:
            expect(LONGEST_VALUE in ask(port, command("GET long")), "the long value is lost")


def run_case(arguments: argparse.Namespace, limit: str, mib: int, kind: str) -> None:
    with contextlib.ExitStack() as stack:
        confinements = [stack.enter_context(confinement(limit, mib, arguments.cgroup, node)) for node in NODES]
        scratch = stack.enter_context(scratch_in(arguments.scratch_in))
        cluster = SmallCluster(scratch, arguments.new.resolve(), confinements, FILLINGS[kind])
        stack.enter_context(repeating(lambda: cluster.sample(LIMITED_FIELDS[limit]), SAMPLE_SECONDS))
        steps = [cluster.large_requests, cluster.fill, cluster.hungry_scripts, cluster.large_requests, cluster.slow_readers]
        steps += [cluster.drain_a_part, cluster.merge, cluster.refill, cluster.back_up]
        steps += [cluster.replace_a_node, cluster.fail_over, cluster.restart]
        for step in steps:
            cluster.peak_bytes = 0
            started = time.monotonic()
            try:
                step()
            finally:
                figures = f"{time.monotonic() - started:5.1f} s, at most {cluster.peak_bytes // MIB:4} MiB"
                items = f", {cluster.filled_items:,} items" if step.__name__.endswith("fill") else ""
                print(f"  {step.__name__.replace('_', ' '):15}{figures}{items}", flush=True)
                for node in cluster.nodes:
                    node.has_finished()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    add("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    add("--limit", nargs="+", choices=list(LIMITED_FIELDS), default=["cgroup"], help="what sets the limit (default: cgroup)")
    add("--mib", nargs="+", type=int, default=[256, 1024], help="the memory of a node (default: 256 1024)")
    add("--kind", nargs="+", choices=list(FILLINGS), default=list(FILLINGS), help="the data (default: each kind)")
    add("--cgroup", type=Path, default=default_parent(), metavar="DIR", help="the parent of the nodes' cgroups")
    arguments = parser.parse_args()
    failures = []
    for limit, mib, kind in itertools.product(arguments.limit, arguments.mib, arguments.kind):
        name = f"{limit} of {mib} MiB, {kind}"
        print(name, flush=True)
        try:
            run_case(arguments, limit, mib, kind)
        except (Failure, OSError, http.client.HTTPException) as error:
            print(f"  FAILED: {error}", flush=True)
            failures.append(name)
    expect(not failures, f"failed cases: {'; '.join(failures)}")
    print("All cases have passed.")


if __name__ == "__main__":
    run_main(main)
