#!/usr/bin/env python3
"""The time of `apexkv-client import` against `redis-cli --pipe`, and the memory of `import` and `export` as the keys grow.

Run by `make bench-import`. Both programs load new keys into the same cluster of three nodes, in turns. The memory is measured on a single
node, so that ten million keys fit.
"""

import argparse
import itertools
import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from processes import HOST, Command, Failure, Scratch, require_programs, run_main, scratch_in
from rounds import in_rounds
from stores import ApexKV

VALUE = "v" * 32
POLL_SECONDS = 0.005


def json_line(key: str) -> str:
    return f'{{"key":"{key}","type":"string","value":"{VALUE}"}}\n'


def redis_command(key: str) -> str:
    return f"*3\r\n$3\r\nSET\r\n${len(key)}\r\n{key}\r\n${len(VALUE)}\r\n{VALUE}\r\n"


def write_keys(scratch: Scratch, encode: Callable[[str], str], prefix: str, count: int) -> Path:
    path = scratch.folder / "input"
    with path.open("w", newline="") as file:
        file.writelines(encode(f"{prefix}:{number:012}") for number in range(count))
    return path


def measure(command: Command, path: Path) -> tuple[float, float]:
    """Runs a command that reads `path`. Returns its seconds, and the peak of its memory in MiB."""
    args, peak_kib = [str(arg) for arg in command], 0
    with path.open("rb") as file:
        started = time.monotonic()
        child = subprocess.Popen(args, stdin=file, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        # The peak that the kernel reports at the exit includes the memory of this program, from before the exec.
        while child.poll() is None:
            fields = Path(f"/proc/{child.pid}/status").read_text().partition("VmHWM:")[2].split()
            peak_kib = int(fields[0]) if fields else peak_kib
            time.sleep(POLL_SECONDS)
        seconds = time.monotonic() - started
    errors = child.communicate()[1].decode()
    if child.returncode != 0:
        raise Failure(f"{' '.join(args)} exited with code {child.returncode}: {errors}")
    return seconds, peak_kib / 1024


def compare_speed(scratch: Scratch, programs: Path, keys: int, runs: int) -> None:
    cluster = ApexKV(scratch, programs)
    cluster.wait_ready()
    numbers = {"import": itertools.count(), "pipe": itertools.count()}

    def load(name: str) -> float:
        path = write_keys(scratch, json_line if name == "import" else redis_command, f"{name[0]}{next(numbers[name])}", keys)
        pipe = ["redis-cli", "-h", HOST, "-p", str(cluster.ports[cluster.leader()]), "--pipe"]
        cluster.settle()
        return measure([*cluster.client, "import", "-"] if name == "import" else pipe, path)[0]

    seconds = in_rounds("import", ["import", "pipe"], runs, load)
    ours, theirs = statistics.median(seconds["import"]), statistics.median(seconds["pipe"])
    print(f"{keys:,} keys, median of {runs}: import {ours:.2f} s, redis-cli --pipe {theirs:.2f} s, ratio {ours / theirs:.2f}\n")


def measure_memory(scratch: Scratch, programs: Path, keys: int) -> None:
    node = ApexKV(scratch, programs, nodes=1)
    node.wait_ready()
    path = write_keys(scratch, json_line, "key", keys)
    figures = [measure([*node.client, *command], path) for command in (["import", "-"], ["export"])]
    print(f"| {keys:,} | " + " | ".join(f"{seconds:.1f} s, {mib:.1f} MiB" for seconds, mib in figures) + " |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--keys", type=int, default=1_000_000, help="the memory is also measured with ten times as many")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    require_programs({"redis-cli": "apt-get install redis-tools"})
    with scratch_in(options.scratch_in) as scratch:
        compare_speed(scratch, options.new, options.keys, options.runs)
    print("| keys | import | export |\n|---:|---:|---:|")
    for keys in (options.keys, 10 * options.keys):
        with scratch_in(options.scratch_in) as scratch:
            measure_memory(scratch, options.new, keys)


if __name__ == "__main__":
    run_main(main)
