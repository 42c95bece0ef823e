#!/usr/bin/env python3
"""Finds the largest script, request, reply and index that an empty node serves within its memory, and compares two builds.

Each attempt gets new nodes. It fails if the new build exceeds its memory, or refuses a size that the old build has survived.
"""

import argparse
import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from limited import MIB, Nodes, add_limit_flags, add_program_flags, limited_nodes
from links import ERRORS
from processes import Failure, run_main
from resp import command, script

FLAGS = ["--max-value-bytes", "64MiB", "--request-timeout", "20s", "--redis-timeout", "20s"]
ITEM = b"v" * MIB
KEY_BYTES, KEYS_PER_CALL = 8_000, 50


def heap(nodes: Nodes, mib: int) -> None:
    nodes.redis(script("local kept = {} for n = 1, ARGV[1] do kept[n] = string.rep('x', 100000) .. n end", mib * MIB // 100_000))


def set_value(nodes: Nodes, mib: int) -> None:
    nodes.redis(command("SET key", ITEM * mib))


def push(nodes: Nodes, mib: int) -> None:
    nodes.redis(command("RPUSH key", *[ITEM] * mib))


def reply(nodes: Nodes, mib: int) -> None:
    """A reply that is built in memory. Stored values could be streamed from the disk."""
    nodes.redis(script("local item, all = string.rep('x', 2^20), {} for n = 1, ARGV[1] do all[n] = item end return all", mib))


def list_reply(nodes: Nodes, mib: int) -> None:
    batch = command("RPUSH key", *[ITEM[: MIB // 64]] * 64)
    for _ in range(mib):
        nodes.redis(batch)
    nodes.redis(command("LRANGE key 0 -1"))


# Each with the most MiB that the protocol allows.
WORKS: dict[str, tuple[Callable[[Nodes, int], None], int | None]] = {
    "heap": (heap, None), "set": (set_value, 64), "rpush": (push, 79), "reply": (reply, None), "lrange": (list_reply, None),
}
INDEXES = ("index", "index-flag")


@dataclass
class Largest:
    mib: int = 0
    peak_mib: int = 0
    # What happens to the next larger size.
    beyond: str = "not tried"
    has_exceeded: bool = False


def started(options: argparse.Namespace, programs: Path, flags: Sequence[str] = ()) -> contextlib.AbstractContextManager[Nodes]:
    return limited_nodes(options, programs, options.nodes, options.mib, [*FLAGS, *flags], etcd_api=False)


def bisect(options: argparse.Namespace, programs: Path, name: str) -> Largest:
    work, most = WORKS[name]
    found = Largest()
    size = most or options.mib
    too_large = size + 1
    while too_large - found.mib > options.precision:
        with started(options, programs) as nodes:
            error = ""
            try:
                work(nodes, size)
                nodes.wait_ready()
                nodes.settle()
            except ERRORS as failure:
                error = f"{failure!s:.70}"
            if nodes.casualties(options.mib):
                found.has_exceeded, error = True, "exceeds the memory"
            if error:
                too_large, found.beyond = size, error
            else:
                found.mib, found.peak_mib = size, max(nodes.peak_bytes) // MIB
        size = (found.mib + too_large) // 2
    return found


def fill(options: argparse.Namespace, programs: Path, name: str) -> Largest:
    """An index grows in steps, so one attempt is enough. The size is that of the keys' names."""
    tuned = ["--max-index-bytes", f"{options.mib}MiB", "--segment-bytes", "2MiB", "--history-bytes", "1MiB"]
    found = Largest()
    with started(options, programs, tuned if name == "index-flag" else []) as nodes:
        stored, stored_at = 0, time.monotonic()
        # A refusal may pass when the node has measured its memory again.
        while time.monotonic() - stored_at < 2 and not nodes.casualties(options.mib):
            keys = [(b"%d:" % number).ljust(KEY_BYTES, b"k") for number in range(stored, stored + KEYS_PER_CALL)]
            try:
                nodes.redis(*(command("SET", key, 1) for key in keys))
            except ERRORS as failure:
                found.beyond = f"{failure!s:.70}"
                time.sleep(0.1)
                continue
            stored, stored_at = stored + len(keys), time.monotonic()
            found.mib, found.peak_mib = stored * KEY_BYTES // MIB, max(nodes.peak_bytes) // MIB
        if nodes.casualties(options.mib):
            found.has_exceeded, found.beyond = True, "exceeds the memory"
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_program_flags(parser)
    add_limit_flags(parser)
    add = parser.add_argument
    add("--old", type=Path, metavar="DIR", help="the programs to compare with")
    add("--work", nargs="+", choices=[*WORKS, *INDEXES], default=[*WORKS, *INDEXES], help="index-flag raises --max-index-bytes")
    add("--mib", type=int, default=256, help="the memory of a node (default: 256)")
    add("--nodes", type=int, default=1, help="default: 1")
    add("--precision", type=int, choices=range(1, 33), default=2, metavar="MIB", help="smaller differences do not count (default: 2)")
    options = parser.parse_args()
    builds = {"old": options.old, "new": options.new} if options.old else {"new": options.new}
    failures = []
    print("work        build  largest MiB  peak MiB  a larger size")
    for name in options.work:
        results = {}
        for build, programs in builds.items():
            found = results[build] = (fill if name in INDEXES else bisect)(options, programs, name)
            print(f"{name:12}{build:5}{found.mib:13}{found.peak_mib:10}  {found.beyond}", flush=True)
        new = results["new"]
        if new.has_exceeded:
            failures.append(f"{name}: the new build has exceeded its memory")
        if options.old and new.mib + options.precision < results["old"].mib:
            failures.append(f"{name}: the old build survives {results['old'].mib} MiB, and the new build only {new.mib}")
    if failures:
        raise Failure("\n  ".join(["gaps:", *failures]))


if __name__ == "__main__":
    run_main(main)
