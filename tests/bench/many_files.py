#!/usr/bin/env python3
"""One small node holds more segments' worth of data than its manifest can list. Its files and its garbage must level off.

Run by `make bench-files`. It fills the node, and then overwrites and reads random keys.
"""

import argparse
import contextlib
import os
import random
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean

from confinement import confinement, default_parent
from processes import Failure, run_main, scratch_in
from resp import OK, Client
from stores import ApexKV

MIB = 1 << 20
VALUE_BYTES = 32 << 10
BATCH = 16
SAMPLES = 24
# `status` warns above this number.
FILES_MAX = 7_905
GARBAGE_MAX = 0.45


@dataclass
class Sample:
    files: int
    garbage: float
    rate: float


def value(key: int) -> str:
    return str(key).ljust(VALUE_BYTES, ".")


def write(node: ApexKV, keys: list[int], rate: float) -> float:
    """Writes at most `rate` MB a second, and returns the rate that it has reached."""
    began = time.monotonic()
    with Client(node.ports[0]) as client:
        for at in range(0, len(keys), BATCH):
            time.sleep(max(0.0, began + at * VALUE_BYTES / 1e6 / rate - time.monotonic()))
            for reply in client.pipeline([["SET", key, value(key)] for key in keys[at : at + BATCH]]):
                if reply != OK:
                    raise Failure(f"a write has failed: {reply}")
    return len(keys) * VALUE_BYTES / 1e6 / (time.monotonic() - began)


def read(node: ApexKV, keys: int, done: threading.Event) -> None:
    with Client(node.ports[0]) as client:
        while not done.wait(0.005):
            key = random.randrange(keys)
            (reply,) = client.pipeline([["GET", key]])
            if reply != value(key):
                raise Failure(f"the key {key} reads as {reply!s:.100}")


def phase(node: ApexKV, name: str, parts: Iterable[list[int]], rate: float) -> list[Sample]:
    samples = []
    for keys in parts:
        reached = write(node, keys, rate)
        (status,) = node.statuses()
        files = sum(file.endswith((".log", ".data")) for file in os.listdir(node.folders[0]))
        garbage = 1 - status["live_bytes"] / max(1, status["file_bytes"])
        heap, tables = (node.nodes[0].figure("status", label) >> 10 for label in ("RssAnon", "VmPTE"))
        print(f"| {name} | {reached:.0f} | {status['disk_bytes'] // MIB:,} | {files:,} | {garbage:.0%} | {heap} | {tables} |", flush=True)
        if files > FILES_MAX:
            raise Failure(f"the node has {files} files")
        samples.append(Sample(files, garbage, reached))
    return samples


def judge(samples: list[Sample], rate: float) -> None:
    """Compares the last third of the run with the third before it."""
    earlier, last = samples[SAMPLES // 3 : -SAMPLES // 3], samples[-SAMPLES // 3 :]
    if fmean(sample.files for sample in last) > 1.1 * max(sample.files for sample in earlier):
        raise Failure("the number of files keeps growing")
    if fmean(sample.garbage for sample in last) > min(GARBAGE_MAX, max(sample.garbage for sample in earlier) + 0.03):
        raise Failure("the garbage does not level off")
    if fmean(sample.rate for sample in last) < 0.9 * rate:
        raise Failure(f"the node does not take {rate} MB/s")


def measure(node: ApexKV, keys: int, rate: float) -> None:
    node.wait_ready()
    print("| phase | MB/s | disk, MiB | files | garbage | heap, MiB | page tables, MiB |\n|---|" + "---:|" * 6)
    phase(node, "fill", (list(range(part, keys, SAMPLES)) for part in range(SAMPLES)), 3 * rate)
    done = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        reads = pool.submit(read, node, keys, done)
        try:
            # The first files reach the threshold for merges together, after a third of these writes.
            parts = (random.choices(range(keys), k=3 * keys // 2 // SAMPLES) for _ in range(SAMPLES))
            samples = phase(node, "overwrite", parts, rate)
        finally:
            done.set()
    reads.result()
    judge(samples, rate)
    print("Files and garbage level off.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True, metavar="DIR", help="where the node keeps its data")
    parser.add_argument("--mib", type=int, default=20 << 10, help="the size of the data (default: %(default)s)")
    parser.add_argument("--rate", type=float, default=20, help="MB/s of overwrites; the fill has three times that (default: %(default)s)")
    parser.add_argument("--memory", type=int, default=256, help="the node's --memory in MiB (default: %(default)s)")
    parser.add_argument("--cgroup", action="store_true", help="also limit the node and its page cache with a cgroup; needs root")
    arguments = parser.parse_args()
    programs = arguments.new.resolve()
    limit = confinement("cgroup", arguments.memory, default_parent(), 0) if arguments.cgroup else contextlib.nullcontext(":")
    with limit as confine, scratch_in(arguments.scratch_in) as scratch:
        server = scratch.folder / "apexkv"
        server.write_text(f"#!/bin/sh\n{confine} && exec '{programs}/apexkv' \"$@\"\n")
        server.chmod(0o755)
        flags = ["--segment-bytes", "1MiB", "--memory", f"{arguments.memory}MiB"]
        measure(ApexKV(scratch, programs, 1, server=server, flags=flags), arguments.mib * MIB // VALUE_BYTES, arguments.rate)


if __name__ == "__main__":
    run_main(main)
