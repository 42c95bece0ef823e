#!/usr/bin/env python3
"""Compares two builds, one node each, on data outside the page cache.

  cold      reads and scans after the node's files have been dropped from the page cache, and warm GETs
  limited   data larger than memory: each node has a cgroup of a tenth of its data, which needs root or --cgroup
"""

import argparse
import contextlib
import http.client
import itertools
import os
import random
import statistics
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from confinement import confinement, default_parent
from measuring import machine
from paired import add_only, duration
from processes import HOST, TIMEOUT_SECONDS, Failure, Scratch, output, require_programs, run_main, scratch_in
from resp import Connection, ask, bulk, command, expect_equal
from rounds import Sample, count, folder, in_rounds, median, ratio, table
from stores import ApexKV

KIB = 1 << 10
MIB = 1 << 20
VALUE = b"v" * 1_000
LONG_VALUE = VALUE * 8_000
# With shorter values, the keys of ten times the memory would not fit into the memory.
LIMITED_VALUE = VALUE * 4
BATCH = 100
COLD_GETS = 100
QUIET_SECONDS = 0.3
READ_ALL = "local bytes = 0; for _, key in ipairs(KEYS) do bytes = bytes + #redis.call('GET', key) end; return bytes"


class Node(ApexKV):
    def __init__(self, scratch: Scratch, client: Path, server: Path) -> None:
        super().__init__(scratch, client, 1, server=server / "apexkv")
        self.port = self.ports[0]
        self.process = self.nodes[0]
        self.random = random.Random(1)
        self.wait_ready()

    def write(self, commands: Iterator[bytes]) -> None:
        while batch := b"".join(itertools.islice(commands, 5 * BATCH)):
            self.scratch.wait_for("a write", partial(ask, self.port, batch))

    def read_bytes(self) -> int:
        """The bytes read from the disk, except by the scrubber, which reads all files slowly after each start."""
        scrubber = f"task/{self.scrubber_thread()}/io"
        while True:
            scrubbed = self.process.figure(scrubber, "read_bytes")
            total = self.process.figure("io", "read_bytes")
            if self.process.figure(scrubber, "read_bytes") == scrubbed:
                return total - scrubbed

    def scrubber_thread(self) -> str:
        for task in Path(f"/proc/{self.pids()}/task").iterdir():
            # The thread of a connection may end meanwhile.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if (task / "comm").read_text() == "scrubber\n":
                    return task.name
        raise Failure("the node has no thread named scrubber")

    def merged_bytes(self) -> float:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.admin_ports[0], TIMEOUT_SECONDS)) as connection:
            connection.request("GET", "/metrics")
            return float(connection.getresponse().read().decode().split("\napexkv_merged_bytes_total ")[1].split()[0])

    def wait_until_quiet(self) -> None:
        def is_quiet() -> bool:
            before = (self.read_bytes(), self.merged_bytes())
            time.sleep(QUIET_SECONDS)
            return (self.read_bytes(), self.merged_bytes()) == before

        self.scratch.wait_for("the end of background work", is_quiet)

    def make_cold(self) -> None:
        """The restart unmaps the files: mapped pages would stay in the cache."""
        self.process.stop()
        self.process.start()
        self.wait_ready()
        self.wait_until_quiet()
        for path in filter(Path.is_file, self.folders[0].rglob("*")):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def confine(self, limit: str) -> None:
        """Restarts the node after the shell command `limit`. Pages that were cached before would not count against the limit."""
        self.process.command = ["sh", "-c", f'{limit} && exec "$@"', "sh", *self.process.command]
        self.make_cold()

    def load(self, seconds: float, workload: str, *flags: object) -> Sample:
        result = self.bench("--workload", workload, "--warmup", "0s", "--duration", f"{seconds * 1000:.0f}ms", *flags)
        if result["errors"]:
            raise Failure(f"requests of the workload {workload} have failed: {result['errors']}")
        return {"per second": result["operations"] / seconds, "p99, ms": result["p99_us"] / 1000}


def compare(nodes: Mapping[str, Node], rounds: int, rows: Mapping[str, Callable[[Node], Sample]]) -> None:
    def run(row: str, side: str) -> Sample:
        sample = rows[row](nodes[side])
        nodes[side].wait_until_quiet()
        return sample

    for node in nodes.values():
        node.wait_until_quiet()
    lines = []
    try:
        for row in rows:
            samples = in_rounds(row, list(nodes), rounds, partial(run, row))
            for figure in samples["new"][0]:
                medians = [median(samples, side, figure) for side in nodes]
                lines.append([f"{row}: {figure}", *medians, ratio(samples, "new", "old", figure)])
    finally:
        print(table(["", *nodes, "ratio"], lines), end="", flush=True)


def key(number: int) -> str:
    """The name that `apexkv-client bench` uses."""
    return f"bench:{number:010}"


def cold_gets(values: int, node: Node) -> Sample:
    node.make_cold()
    misses = []
    with Connection(node.port) as connection:
        for number in node.random.choices(range(values), k=COLD_GETS):
            before = node.read_bytes()
            connection.send(command("GET", key(number)))
            expect_equal(connection.replies(), bulk(VALUE), key(number))
            if read := node.read_bytes() - before:
                misses.append(read / KIB)
    if not misses:
        raise Failure("the files have stayed in memory; name a folder on a disk with --scratch-in")
    return {"KiB per miss, median": statistics.median(misses), "KiB per miss, mean": statistics.mean(misses)}


def cold(read: Callable[[Node], object], node: Node) -> Sample:
    node.make_cold()
    read_before = node.read_bytes()
    started = time.monotonic()
    read(node)
    seconds = time.monotonic() - started
    return {"ms": seconds * 1000, "MiB read": (node.read_bytes() - read_before) / MIB}


def export(prefix: str, node: Node) -> None:
    output([*node.client, "export", prefix])


def back_up(node: Node) -> None:
    file = node.scratch.folder / "backup"
    output([*node.client, "backup", file])
    file.unlink()


def warm_gets(seconds: float, flags: Sequence[object], node: Node) -> Sample:
    """The load first writes its keys."""
    return node.load(seconds, "get", "--connections", 4, *flags)


def measure_cold(options: argparse.Namespace) -> None:
    numbers = range(options.values)
    shuffled = random.Random(1).sample(numbers, len(numbers))
    keys = 4 * options.values
    print(f"Values of 1 kB: {keys:,} for the GETs, and {options.values:,} in each scan.\n", flush=True)
    with scratch_in(options.scratch_in) as scratch:
        nodes = {side: Node(scratch, options.new, getattr(options, side)) for side in ("new", "old")}
        for node in nodes.values():
            node.write(command("SET", key(number), VALUE) for number in range(keys))
            node.write(command("SET", f"ordered:{number:010}", VALUE) for number in numbers)
            node.write(command("SET", f"shuffled:{number:010}", VALUE) for number in shuffled)
            node.write(command("RPUSH upwards", VALUE) for _ in numbers)
            node.write(command("LPUSH downwards", VALUE) for _ in numbers)
            node.write(command("HSET hash", number, VALUE) for number in shuffled)
            ask(node.port, command("SET long", LONG_VALUE))
        compare(nodes, options.rounds, {
            "GET of 1 kB": partial(cold_gets, keys),
            "GET of 8 MB": partial(cold, lambda node: ask(node.port, command("GET long"))),
            "LRANGE after RPUSH": partial(cold, lambda node: ask(node.port, command("LRANGE upwards 0 -1"))),
            "LRANGE after LPUSH": partial(cold, lambda node: ask(node.port, command("LRANGE downwards 0 -1"))),
            "HGETALL": partial(cold, lambda node: ask(node.port, command("HGETALL hash"))),
            "export, written in order": partial(cold, partial(export, "ordered:")),
            "export, written at random": partial(cold, partial(export, "shuffled:")),
            "backup": partial(cold, back_up),
        })
        compare(nodes, 4 * options.rounds, {
            "warm GET of 256 B, pipelined": partial(warm_gets, options.seconds / 10, ["--keys", options.values, "--depth", 64]),
            "warm GET of 100 kB": partial(warm_gets, options.seconds / 10, ["--keys", 50, "--value-size", 100_000]),
        })


@contextlib.contextmanager
def beside(node: Node, request: Callable[[], bytes]) -> Iterator[None]:
    """Another client sends one request after the other."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.is_set():
            node.scratch.wait_for("a reply to the other client", lambda: ask(node.port, request()))

    with ThreadPoolExecutor(1) as pool:
        repeats = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        repeats.result()


class LimitedLoads:
    """Four fifths of the data are strings, and the rest is a queue. The first strings are the hot set."""

    def __init__(self, options: argparse.Namespace) -> None:
        values_in_memory = options.mib * MIB // len(LIMITED_VALUE)
        self.seconds: float = options.seconds
        self.keys: int = 8 * values_in_memory
        self.jobs: int = 2 * values_in_memory
        self.hot_keys: int = values_in_memory // 8
        self.rewritten_keys: int = values_in_memory
        self.pops_per_round: int = self.jobs // options.rounds // BATCH

    def fill(self, node: Node) -> None:
        node.write(command("LPUSH queue", LIMITED_VALUE) for _ in range(self.jobs))
        node.write(command("SET", key(number), LIMITED_VALUE) for number in range(self.keys))

    def gets(self, node: Node, keys: int, connections: int) -> Sample:
        flags = ["--keys", keys, "--connections", connections, "--value-size", len(LIMITED_VALUE), "--prefill", "no"]
        return node.load(self.seconds, "get", *flags)

    def random_reads(self, node: Node) -> Sample:
        before = node.read_bytes()
        # With the same number of keys, the load would repeat the reads of the last round.
        sample = self.gets(node, self.keys - node.random.randrange(1_000), 16)
        return {**sample, "KiB per GET": (node.read_bytes() - before) / KIB / (sample["per second"] * self.seconds)}

    def backlog(self, node: Node) -> Sample:
        before = node.read_bytes()
        started = time.monotonic()
        with Connection(node.port) as worker:
            for _ in range(self.pops_per_round):
                worker.send(command("RPOP queue") * BATCH)
                expect_equal(worker.replies(), bulk(LIMITED_VALUE) * BATCH, "the jobs")
        jobs = self.pops_per_round * BATCH
        return {"jobs per second": jobs / (time.monotonic() - started), "KiB per job": (node.read_bytes() - before) / KIB / jobs}

    def hot_set(self, node: Node) -> Sample:
        for first in range(0, self.hot_keys, BATCH):
            ask(node.port, mget(map(key, range(first, first + BATCH))))
        return self.gets(node, self.hot_keys, 4)

    def hot_set_beside_merges(self, node: Node) -> Sample:
        """Random overwrites leave files that are partly live, which merges must copy."""

        def overwrites() -> bytes:
            numbers = node.random.sample(range(self.keys - self.rewritten_keys, self.keys), BATCH)
            return b"".join(command("SET", key(number), LIMITED_VALUE) for number in numbers)

        idle = node.merged_bytes()
        with beside(node, overwrites):
            node.scratch.wait_for("a merge", lambda: node.merged_bytes() > idle)
            before = node.merged_bytes()
            sample = self.hot_set(node)
            return {**sample, "MiB merged": (node.merged_bytes() - before) / MIB}

    def beside_reader(self, workload: str, request: Callable[[Iterable[str]], bytes], keys: int, node: Node) -> Sample:
        """One client uses one cached key, while another reads batches out of so many `keys`."""
        with beside(node, lambda: request(map(key, node.random.sample(range(keys), BATCH)))):
            return self.gets(node, 1, 1) if workload == "get" else node.load(self.seconds, workload, "--connections", 1)


def mget(keys: Iterable[str]) -> bytes:
    return command("MGET", *keys)


def reading_script(keys: Iterable[str]) -> bytes:
    return command("EVAL", READ_ALL, BATCH, *keys)


def measure_limited(options: argparse.Namespace) -> None:
    loads = LimitedLoads(options)
    print(f"{options.mib} MiB of memory, {loads.keys:,} strings and {loads.jobs:,} jobs of 4 kB.")
    print(f"An MGET or a script reads {BATCH} strings.\n", flush=True)
    with contextlib.ExitStack() as stack:
        sides = enumerate(("new", "old"))
        limits = {side: stack.enter_context(confinement("cgroup", options.mib, options.cgroup, number)) for number, side in sides}
        scratch = stack.enter_context(scratch_in(options.scratch_in))
        nodes = {side: Node(scratch, options.new, getattr(options, side)) for side in limits}
        for side, node in nodes.items():
            loads.fill(node)
            node.confine(limits[side])
        compare(nodes, options.rounds, {
            "random GETs": loads.random_reads,
            "INCR beside warm MGETs": partial(loads.beside_reader, "incr", mget, BATCH),
            "INCR beside cold MGETs": partial(loads.beside_reader, "incr", mget, loads.keys),
            "INCR beside warm scripts": partial(loads.beside_reader, "incr", reading_script, BATCH),
            "INCR beside cold scripts": partial(loads.beside_reader, "incr", reading_script, loads.keys),
            "GET beside cold scripts": partial(loads.beside_reader, "get", reading_script, loads.keys),
            "hot GETs": loads.hot_set,
            "hot GETs beside merges": loads.hot_set_beside_merges,
            "backlog": loads.backlog,
        })


def main() -> None:
    parts = {"cold": measure_cold, "limited": measure_limited}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    add("--old", type=folder, required=True, metavar="DIR", help="folder of the apexkv to compare with")
    add("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    add("--rounds", type=count, default=3, help="pairs of runs for each row (default: %(default)s)")
    add("--seconds", type=duration, default=4, help="duration of a load; warm GETs take a tenth (default: %(default)s)")
    add("--values", type=count, default=20_000, help="cold: the values in a scan (default: %(default)s)")
    add("--mib", type=count, default=256, help="limited: the memory of a node (default: %(default)s)")
    add("--cgroup", type=Path, default=default_parent(), metavar="DIR", help="limited: the parent of the nodes' cgroups")
    add_only(parser, list(parts))
    options = parser.parse_args()
    require_programs({str(options.new / program): "make build" for program in ("apexkv", "apexkv-client")})
    require_programs({str(options.old / "apexkv"): "--old names the folder of a build"})
    print(*machine(os.fspath(options.scratch_in)), sep="\n")
    print(f"Medians of {options.rounds} pairs; in parentheses the range.")
    for part in options.only or parts:
        started = time.monotonic()
        parts[part](options)
        print(f"This took {time.monotonic() - started:.0f} s.\n")


if __name__ == "__main__":
    run_main(main)
