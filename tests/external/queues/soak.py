"""The part soak of run.py: the live data is constant, so no resource of a node may keep growing."""

import contextlib
import random
import time
from argparse import Namespace
from collections.abc import Sequence
from pathlib import Path

from measuring import progress
from parts import report
from processes import Scratch
from rounds import table
from servers import VOTERS, Cluster
from workload import Workload, at_port

RESTARTED = 0
SURVIVORS = range(1, VOTERS)
SECONDS_BETWEEN_RESTARTS = 30
# The log and the history reach these limits in the first minutes.
FLAGS = ["--segment-bytes=2MiB", "--retain-log-bytes=8MiB", "--history-bytes=4MiB", "--history-disk-bytes=8MiB"]
GROWTH_MAX = 1.25

Usage = dict[str, int]


def disk_kib(folder: Path) -> int:
    total = 0
    for file in folder.iterdir():
        # A merge may have removed the file.
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_size
    return total // 1024


def usage(cluster: Cluster) -> Usage:
    figures = {}
    for node in SURVIVORS:
        process = cluster.nodes[node]
        proc = Path(f"/proc/{process.child.pid}")
        figures[f"node {node}: memory, KiB"] = process.figure("status", "RssAnon")
        figures[f"node {node}: disk, KiB"] = disk_kib(cluster.folders[node])
        figures[f"node {node}: threads"] = len(list((proc / "task").iterdir()))
        figures[f"node {node}: descriptors"] = len(list((proc / "fd").iterdir()))
    return figures


def peak_usage(cluster: Cluster, workload: Workload, seconds: float, chance: random.Random) -> Usage:
    """The restarted node leads before it is killed, so that the survivors take turns as leader."""
    samples = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        cluster.make_leader(RESTARTED)
        cluster.fail(RESTARTED, "kill", chance)
        for _ in range(SECONDS_BETWEEN_RESTARTS):
            workload.flow(1)
            samples.append(usage(cluster))
    return {name: max(sample[name] for sample in samples) for name in samples[0]}


def soak(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    cluster = Cluster(scratch, options.server, flags=FLAGS)
    environment = {**at_port(cluster.ports[cluster.home]), "QUEUE_FORGETS": "yes", "QUEUE_PADDING": "x" * 2000}
    workload = Workload(scratch, names, options.rate, environment)
    chance = random.Random(options.seed)
    thirds = []
    for third in range(3):
        progress(f"third {third + 1} of {options.minutes} minutes")
        thirds.append(peak_usage(cluster, workload, options.minutes * 60 / 3, chance))
    workload.finish(options.patience)
    report(f"ApexKV for {options.minutes} minutes, while one node is killed again and again", workload)
    _, middle, last = thirds
    rows = [[name, *(f"{peaks[name]:,}" for peaks in thirds)] for name in last]
    print(table(["peak", "first third", "second third", "last third"], rows))
    is_flat = all(last[name] <= GROWTH_MAX * middle[name] for name in last)
    return is_flat and all(app.tally().is_flawless() for app in workload.applications)
