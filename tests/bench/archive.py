"""What `backup --follow` costs the SET rate, and the time and memory of `apexkv restore` as the changes grow.

Run by `make bench-archive`. The rate is measured on one cluster of three nodes, whose archiver runs in every other turn.
"""

import argparse
import json
import shutil
import statistics
from pathlib import Path

from loads import VALUE_BYTES, redis_benchmark
from processes import HOST, Process, Scratch, output, require_programs, run_main, scratch_in
from rounds import count, folder, in_rounds, median_interval
from stores import ApexKV
from transfer import measure


def follow(cluster: ApexKV, archive: Path) -> Process:
    archiver = cluster.scratch.start([*cluster.client, "backup", "--follow", archive, "--file-every", "5s"])
    cluster.scratch.wait_for("a base", lambda: "is complete" in archiver.log.read_text())
    return archiver


def compare_rates(scratch: Scratch, options: argparse.Namespace, pipeline: int, requests: int) -> None:
    cluster = ApexKV(scratch, options.new)
    cluster.wait_ready()

    def rate(is_archived: bool) -> float:
        archive = scratch.new_folder("archive")
        archiver = follow(cluster, archive) if is_archived else None
        cluster.settle()
        sample = redis_benchmark(cluster, requests, ["-t", "set", "-c", 64, "-P", pipeline, "-r", 10_000, "-d", VALUE_BYTES])
        if archiver:
            archiver.stop()
            output([*cluster.client, "backup", "--forget"])
        shutil.rmtree(archive)
        return sample["rate"]

    rates = in_rounds(f"SET 64x{pipeline}", [True, False], options.rounds, rate)
    ratios = [archived / plain for archived, plain in zip(rates[True], rates[False], strict=True)]
    low, high = median_interval(ratios)
    print(f"SET 64x{pipeline} beside the archiver: {statistics.median(ratios):.2f} ({low:.2f} to {high:.2f})", flush=True)


def measure_restores(scratch: Scratch, options: argparse.Namespace, keys: int) -> None:
    node = ApexKV(scratch, options.new, nodes=1)
    node.wait_ready()
    archive = scratch.new_folder("archive")
    archiver = follow(node, archive)
    for _ in range(10):
        redis_benchmark(node, options.changes, ["-t", "set", "-c", 16, "-P", 100, "-r", keys, "-d", 16])
    last = json.loads(output([*node.client, "set", "last", ""]))["version"]
    scratch.wait_for("the archiver", lambda: any(int(path.stem.split("-")[1]) >= last for path in archive.glob("*/*.changes")))
    archiver.stop()
    node.nodes[0].kill()
    # Only the first base stays, so that all changes are replayed.
    for base in sorted(archive.glob("*/*.backup"))[1:]:
        base.unlink()
    for changes in (options.changes, 10 * options.changes):
        flags = ["--until", changes, "--id", f"{HOST}:1", "--data-dir", scratch.new_folder("restored")]
        seconds, mib = measure([options.new / "apexkv", "restore", archive, *flags], Path("/dev/null"))
        print(f"restore of {changes:,} changes to random keys of {keys:,}: {seconds:.1f} s, {mib:.0f} MiB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=folder, required=True, help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--changes", type=count, default=1_000_000, help="restores are also measured with ten times as many")
    parser.add_argument("--rounds", type=count, default=16)
    options = parser.parse_args()
    require_programs({"redis-benchmark": "apt-get install redis-tools"})
    for pipeline, requests in [(1, 40_000), (16, 250_000)]:
        with scratch_in(options.scratch_in) as scratch:
            compare_rates(scratch, options, pipeline, requests)
    for keys in (100_000, 2_000_000_000):
        with scratch_in(options.scratch_in) as scratch:
            measure_restores(scratch, options, keys)


if __name__ == "__main__":
    run_main(main)
