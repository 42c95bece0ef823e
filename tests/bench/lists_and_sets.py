#!/usr/bin/env python3
"""Compares the speed and memory of lists and sorted sets with Redis's, and large collections with small ones.

Run by `make bench-collections`. The speed against Redis is that of three nodes. All other rows use one node: each node holds all data, so
three would only need three times the memory, and replication would hide what the size of a collection costs.

  speed       pushes and pops against Redis
  list        memory and speed of a large list
  sorted-set  memory and speed of a large sorted set
  backlog     memory of a backlog of jobs, and pops from it when it is not in the page cache
"""

import argparse
import contextlib
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from paired import Target, add_only, duration_text, in_pairs, new_parser, parse, print_heading, print_row, ready_cluster, run_load
from processes import Scratch, require_programs, run_main, scratch_in
from rounds import Sample
from stores import ApexKV, Redis, Store

ITEM_BYTES = 100
JOB_BYTES = 1_000
# Elements in the collections that large ones are compared with.
SMALL = 1_000
# The least speed of a command on a large collection, relative to a small one.
GROWTH_TARGET = Target(least_ratio=0.7)
# Random members miss the CPU's cache.
SORTED_GROWTH_TARGET = Target(least_ratio=0.5)


@dataclass(frozen=True)
class Collection:
    elements: str
    # None for a sorted set.
    item_bytes: int | None


LIST = Collection("items of 100 B", ITEM_BYTES)
SORTED_SET = Collection("members of 16 B", None)
BACKLOG = Collection("jobs of 1 kB", JOB_BYTES)


def run(options: argparse.Namespace, store: Store, *work: object) -> list[Sample]:
    """The figures for each kind of command of some work of load/collections.rs."""
    return list(run_load(options, "collections", "--leader", store.address(store.leader()), "--time", f"{options.seconds}s", *work))


def fill(options: argparse.Namespace, store: Store, collection: Collection, start: int, end: int) -> None:
    if collection.item_bytes is None:
        run(options, store, "fill-sorted-set", start, end)
    else:
        run(options, store, "fill-list", start, end, collection.item_bytes)


def print_figure(name: str, target: Target, pairs: Sequence[tuple[list[Sample], list[Sample]]], command: int, figure: str) -> None:
    print_row(name, target, [(ours[command][figure], base[command][figure]) for ours, base in pairs])


def start_node(options: argparse.Namespace, scratch: Scratch) -> ApexKV:
    node = ApexKV(scratch, options.new, nodes=1, flags=["--redis-timeout", "20s"])
    node.wait_ready()
    return node


def speed(options: argparse.Namespace, scratch: Scratch) -> None:
    stores: tuple[Store, Store] = (ready_cluster(options, scratch), Redis(scratch, replicas=0))

    def push_then_pop(item_bytes: int, depth: int, store: Store) -> list[Sample]:
        return run(options, store, "push-then-pop", item_bytes, depth)

    for item_bytes, depth, least_ratios in ((ITEM_BYTES, 1, (0.4, 0.4)), (ITEM_BYTES, 16, (0.35, 0.35)), (4096, 1, (0.3, 0))):
        pairs = in_pairs("speed", stores, options.rounds, partial(push_then_pop, item_bytes, depth))
        for command, name in enumerate(("LPUSH", "RPOP")):
            print_figure(f"{name}/s, {item_bytes} bytes, 50x{depth} : Redis", Target(least_ratios[command]), pairs, command, "rate")


def bytes_per_element(options: argparse.Namespace, store: Store, collection: Collection, sizes: list[int]) -> list[float]:
    """Grows a collection to each of `sizes`. Counts resident memory without mapped files, which the kernel can reclaim."""
    # What the connections cost does not count.
    fill(options, store, collection, 0, 0)
    before = store.nodes[0].figure("status", "RssAnon")
    figures = []
    for start, end in zip([0, *sizes], sizes, strict=False):
        fill(options, store, collection, start, end)
        figures.append((store.nodes[0].figure("status", "RssAnon") - before) * 1024 / end)
    return figures


def memory(options: argparse.Namespace, scratch: Scratch, collection: Collection, sizes: list[int]) -> ApexKV:
    """Prints the memory of a collection in a fresh node and a fresh Redis. Returns that node."""
    with scratch_in(options.scratch_in) as for_redis:
        of_redis = bytes_per_element(options, Redis(for_redis, replicas=0), collection, sizes)
    node = start_node(options, scratch)
    for size, ours, theirs in zip(sizes, bytes_per_element(options, node, collection, sizes), of_redis, strict=True):
        print_row(f"memory, {size} {collection.elements}, B each : Redis", Target(), [(ours, theirs)])
    return node


def growth(collection: Collection, options: argparse.Namespace, scratch: Scratch) -> None:
    large = memory(options, scratch, collection, [options.elements // 10, options.elements])
    small = start_node(options, scratch)
    fill(options, small, collection, 0, SMALL)
    chosen = {large: 0, small: 0}

    def measure(node: ApexKV) -> list[Sample]:
        if collection is LIST:
            return run(options, node, "push-and-pop", ITEM_BYTES)
        samples = run(options, node, "add-and-rank", SMALL if node is small else options.elements, chosen[node])
        chosen[node] += sum(int(sample["commands"]) for sample in samples)
        return samples

    pairs = in_pairs(collection.elements, (large, small), options.rounds, measure)
    sizes = f"{options.elements} elements : {SMALL}"
    for command, name in enumerate(("LPUSH", "RPOP") if collection is LIST else ("ZADD", "ZRANK")):
        print_figure(f"{name}/s, {sizes}", GROWTH_TARGET if collection is LIST else SORTED_GROWTH_TARGET, pairs, command, "rate")
    # There is only one large collection to delete. The small one goes first, before the garbage collector gets busy.
    of_small = run(options, small, "delete")
    of_large = run(options, large, "delete")
    print_figure(f"one DEL, 1/s, {sizes}", GROWTH_TARGET, [(of_large, of_small)], 0, "rate")


def set_cached(folder: Path, is_cached: bool) -> None:
    """Reads files into the page cache, or evicts them from it."""
    for path in filter(Path.is_file, folder.rglob("*")):
        # A merge may have removed it.
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            if is_cached:
                while file.read(1 << 20):
                    pass
            else:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def backlog(options: argparse.Namespace, scratch: Scratch) -> None:
    node = memory(options, scratch, BACKLOG, [options.jobs])
    (process,) = node.nodes

    def pop(is_cached: bool) -> list[Sample]:
        # A restart drops the mappings of the files. The kernel does not evict a page that is mapped.
        process.stop()
        process.start()
        node.wait_ready()
        set_cached(node.folders[0], is_cached)
        before = process.figure("io", "read_bytes")
        (sample,) = run(options, node, "pop", max(options.jobs // (2 * options.rounds), 1))
        return [{**sample, "read": (process.figure("io", "read_bytes") - before) / sample["commands"]}]

    pairs = in_pairs("backlog", (False, True), options.rounds, pop)
    print_figure("RPOP/s, 1 kB, not in the page cache : cached", Target(), pairs, 0, "rate")
    print_figure("the slowest 50 of these pops, ms", Target(), pairs, 0, "slowest_ms")
    print_figure("bytes read from the disk for each", Target(), pairs, 0, "read")


def size(text: str) -> int:
    if not SMALL <= int(text) <= 1 << 32:
        raise argparse.ArgumentTypeError(f"give a number from {SMALL} to {1 << 32}")
    return int(text)


def main() -> None:
    parser = new_parser(__doc__, rounds=4, seconds=0.5)
    parser.add_argument("--elements", type=size, default=10_000_000, help="of a large collection; memory is also measured at a tenth")
    parser.add_argument("--jobs", type=size, default=500_000, help="of 1 kB, in the backlog")
    add_only(parser, list(MEASUREMENTS))
    options = parse(parser)
    require_programs({"redis-server": "apt-get install redis-server"})
    method = f"Medians of {options.rounds} pairs of {duration_text(options.seconds)}."
    print(f"{method} 50x16: 50 clients, pipelines of 16. !: misses the target.")
    print("Speed against Redis, which syncs every write: three nodes. Other rows: one node. Memory: resident, without mapped files.\n")
    print_heading()
    for name, measurement in MEASUREMENTS.items():
        if not options.only or name in options.only:
            with scratch_in(options.scratch_in) as scratch:
                measurement(options, scratch)


MEASUREMENTS: dict[str, Callable[[argparse.Namespace, Scratch], None]] = {
    "speed": speed,
    "list": partial(growth, LIST),
    "sorted-set": partial(growth, SORTED_SET),
    "backlog": backlog,
}

if __name__ == "__main__":
    run_main(main)
