"""The writes of one cluster and of three at once, where each node has a disk of limited bandwidth: `make bench-clusters`."""

import argparse
import statistics
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from measuring import failures, machine
from processes import Failure, run_main, scratch_in
from stores import ApexKV, slow_syncs

VALUE_BYTES = 4096
# A run fills several segments, so it pays for their preparation.
FLAGS = ["--segment-bytes", "8MiB"]


def measure(options: argparse.Namespace, count: int) -> float:
    """Returns the writes per second of so many new clusters together. Each has its own clients."""
    with scratch_in(options.scratch_in) as scratch:
        environment = {**slow_syncs(scratch, 0), "SYNC_NS_PER_BYTE": str(1000 / options.disk)}
        clusters = [ApexKV(scratch, options.new, flags=FLAGS, environment=environment) for _ in range(count)]
        for cluster in clusters:
            cluster.wait_ready()
        load = ["--connections", 4, "--depth", 16, "--value-size", VALUE_BYTES, "--warmup", "5s", "--duration", f"{options.seconds}s"]
        with ThreadPoolExecutor(count) as threads:
            results = list(threads.map(lambda cluster: cluster.bench(*load), clusters))
    if errors := failures(results):
        raise Failure(f"writes have failed: {errors}")
    return float(sum(result["operations_per_second"] for result in results))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--new", type=Path, default="target/release", metavar="DIR", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, default="target", metavar="DIR", help="where the nodes keep their data")
    parser.add_argument("--disk", type=float, default=10, metavar="MB/S", help="a node's bandwidth; the real disk needs over nine times it")
    parser.add_argument("--seconds", type=int, default=15, help="the length of a run")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of runs")
    options = parser.parse_args()
    print(*machine(options.scratch_in), f"SETs of {VALUE_BYTES} bytes per second, with disks of {options.disk:g} MB/s", sep="\n")
    ratios = []
    for _ in range(options.rounds):
        one, three = measure(options, 1), measure(options, 3)
        ratios.append(three / one)
        print(f"one cluster {one:7,.0f}   three clusters {three:7,.0f}   ratio {ratios[-1]:.2f}", flush=True)
    print(f"median ratio: {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    run_main(main)
