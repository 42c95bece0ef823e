#!/usr/bin/env python3
"""What one cluster holds: fills three nodes with many keys, then measures memory, a backup, restarts and the replacement of a node.

Then a sole node takes far more keys. Run by `make bench-capacity`. It prints tables in Markdown, a row at a time.
"""

import argparse
import contextlib
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import large_node
from measuring import Object
from paired import add_only
from processes import Failure, Process, die_with_parent, output, run_main, scratch_in
from resp import call
from stores import ApexKV

# A prime: the keys arrive in no order, as real ones do.
STRIDE = 2_654_435_761
CHUNK = 10_000


def key(number: int) -> str:
    return f"key:{number:012}"


def value(number: int, size: int) -> str:
    return str(number).ljust(size, ".")


def lines(keys: int, size: int) -> Iterator[bytes]:
    for start in range(0, keys, CHUNK):
        numbers = (turn * STRIDE % keys for turn in range(start, min(keys, start + CHUNK)))
        yield "".join(f'{{"key":"{key(number)}","value":"{value(number, size)}"}}\n' for number in numbers).encode()


def load(cluster: ApexKV, keys: int, size: int) -> None:
    command = [*cluster.client, "import", "-"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, preexec_fn=die_with_parent) as client:
        assert client.stdin
        with contextlib.suppress(BrokenPipeError):
            client.stdin.writelines(lines(keys, size))
        said, _ = client.communicate()
    if client.returncode != 0:
        raise Failure(f"the import has failed: {said.decode()}")


def row(name: str, figure: str) -> None:
    print(f"| {name} | {figure} |", flush=True)


class Run:
    """A cluster, and the steps that are measured on it."""

    def __init__(self, cluster: ApexKV) -> None:
        self.cluster = cluster

    def write(self) -> float:
        """Writes one key, and returns how long that took."""
        started = time.monotonic()
        output([*self.cluster.client, "--timeout", "60s", "set", "ready", ""])
        return time.monotonic() - started

    def timed(self, name: str, step: Callable[[], object]) -> None:
        started = time.monotonic()
        step()
        row(name, f"{time.monotonic() - started:.1f} s")

    def timed_beside_writes(self, name: str, step: Callable[[], object]) -> None:
        done = threading.Event()

        def slowest_write() -> float:
            slowest = self.write()
            while not done.wait(0.1):
                slowest = max(slowest, self.write())
            return slowest

        # The step stays on the main thread: a node ends with the thread that has started it.
        with ThreadPoolExecutor(1) as pool:
            slowest = pool.submit(slowest_write)
            try:
                self.timed(name, step)
            finally:
                done.set()
        row("… the slowest write meanwhile", f"{slowest.result() * 1000:.0f} ms")

    def wait_caught_up(self) -> None:
        """Waits until three voters, and no other members, have applied all that was written before."""
        self.write()
        written = max(status["commit_index"] for status in self.cluster.statuses())

        def has_caught_up(status: Object) -> bool:
            return bool(status["applied_index"] >= written) and [member["state"] for member in status["members"]] == ["voter"] * 3

        self.cluster.scratch.wait_for("all nodes", lambda: sum(map(has_caught_up, self.cluster.statuses())) == 3)

    def restart(self, nodes: list[Process]) -> None:
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        self.wait_caught_up()

    def replace(self, node: Process) -> None:
        name = node.command[node.command.index("--id") + 1]
        node.start()
        # The command stops waiting after 30 s, and the replacement goes on.
        with contextlib.suppress(Failure):
            output([*self.cluster.client, "member", "replace", name])
        self.wait_caught_up()

    def memory(self, name: str, label: str, keys: int) -> None:
        most = max(node.figure("status", label) for node in self.cluster.nodes) * 1024
        row(name, f"{most / 2**20:,.0f} MiB, {most / keys:.0f} bytes per key")


def measure(cluster: ApexKV, keys: int, size: int) -> None:
    run = Run(cluster)
    cluster.wait_ready()
    print(f"| {keys:,} keys of 16 bytes, values of {size} | |\n|---|---:|", flush=True)
    run.timed_beside_writes("import", lambda: load(cluster, keys, size))
    run.wait_caught_up()
    row("… changes of leader", str(sum(status["counters"]["elections_won"] for status in cluster.statuses()) - 1))
    cluster.settle()
    run.memory("memory of a node, without mapped files", "RssAnon", keys)
    disk = max(sum(file.stat().st_blocks * 512 for file in folder.iterdir()) for folder in cluster.folders)
    row("disk space of a node", f"{disk / 2**20:,.0f} MiB")

    backup = cluster.scratch.folder / "backup"
    run.timed_beside_writes("backup", lambda: output([*cluster.client, "backup", backup]))
    backup.unlink()
    leader = cluster.nodes[cluster.leader()]
    # Without waiting for the process to end: that is part of the outage.
    leader.child.kill()
    row("from `kill -9` of the leader to the next write", f"{run.write() * 1000:.0f} ms")
    run.timed_beside_writes("restart of that node, until it has caught up", lambda: run.restart([leader]))
    follower = cluster.follower()
    lost = cluster.nodes[follower]
    lost.kill()
    shutil.rmtree(cluster.folders[follower])
    run.timed_beside_writes("replacement of a node by an empty one, until it votes", lambda: run.replace(lost))
    run.timed("restart of all three at once", lambda: run.restart(cluster.nodes))
    run.memory("memory of a node after that", "RssAnon", keys)

    # The replaced node answers, so that the check covers the copy that it has received.
    output([*cluster.client, "transfer", lost.command[lost.command.index("--id") + 1]])
    port = cluster.ports[cluster.leader()]
    sample = range(0, keys, max(1, keys // 1000))
    if int(call(port, [["DBSIZE"]])) != keys + 1 or any(call(port, [["GET", key(n)]]) != value(n, size) for n in sample):
        raise Failure("keys are missing, or have other values")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    parser.add_argument("--keys", type=int, default=20_000_000, help="how many keys (default: %(default)s)")
    parser.add_argument("--value-size", type=int, default=100, help="bytes of each value (default: %(default)s)")
    parser.add_argument("--keys-max", type=int, default=150_000_000, help="the sole node's second size (default: %(default)s)")
    parser.add_argument("--old", type=Path, metavar="DIR", help="another build, whose restarts are compared on the sole node")
    parts = ["cluster", "one-node"]
    add_only(parser, parts)
    arguments = parser.parse_args()
    new = arguments.new.resolve()
    for part in arguments.only or parts:
        with scratch_in(arguments.scratch_in) as scratch:
            if part == "cluster":
                measure(ApexKV(scratch, new), arguments.keys, arguments.value_size)
            else:
                sizes = sorted({arguments.keys, arguments.keys_max})
                large_node.measure(ApexKV(scratch, new, nodes=1), sizes, new, arguments.old)
        print()


if __name__ == "__main__":
    run_main(main)
