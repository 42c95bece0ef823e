"""The parts soak and proxy-soak of run.py: the live data is constant, so no resource of a node or a proxy may keep growing."""

import contextlib
import random
import time
from argparse import Namespace
from collections.abc import Mapping, Sequence
from pathlib import Path

from measuring import progress
from parts import report
from processes import HOST, Process, Scratch
from resp import call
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


def usage(cluster: Cluster, proxies: Mapping[str, Process]) -> Usage:
    figures = {f"node {node}: disk, KiB": disk_kib(cluster.folders[node]) for node in SURVIVORS}
    processes = {f"node {node}": cluster.nodes[node] for node in SURVIVORS}
    for name, process in {**processes, **proxies}.items():
        proc = Path(f"/proc/{process.child.pid}")
        figures[f"{name}: memory, KiB"] = process.figure("status", "RssAnon")
        figures[f"{name}: threads"] = len(list((proc / "task").iterdir()))
        figures[f"{name}: descriptors"] = len(list((proc / "fd").iterdir()))
    return figures


def start_proxy(cluster: Cluster, server: Path, port: int) -> Process:
    process = cluster.scratch.start([server, "proxy", "--endpoints", f"{HOST}:{cluster.ports[RESTARTED]}", "--listen", f"{HOST}:{port}"])
    cluster.scratch.wait_for("the proxy", lambda: call(port, [["PING"]]))
    return process


def peak_usage(cluster: Cluster, proxies: Mapping[str, Process], workload: Workload, seconds: float, chance: random.Random) -> Usage:
    """The restarted node leads before it is killed, so that the survivors take turns as leader."""
    samples = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        cluster.make_leader(RESTARTED)
        cluster.fail(RESTARTED, "kill", chance)
        for _ in range(SECONDS_BETWEEN_RESTARTS):
            workload.flow(1)
            samples.append(usage(cluster, proxies))
    return {name: max(sample[name] for sample in samples) for name in samples[0]}


def soak(scratch: Scratch, names: Sequence[str], options: Namespace, is_proxied: bool = False) -> bool:
    cluster = Cluster(scratch, options.server, flags=FLAGS)
    environment = {**at_port(cluster.ports[cluster.home]), "QUEUE_FORGETS": "yes", "QUEUE_PADDING": "x" * 2000}
    ports = {name: scratch.port() for name in names if is_proxied}
    proxies = {f"proxy of {name}": start_proxy(cluster, options.server, port) for name, port in ports.items()}
    workload = Workload(scratch, names, options.rate, environment, ports)
    chance = random.Random(options.seed)
    thirds = []
    for third in range(3):
        progress(f"third {third + 1} of {options.minutes} minutes")
        thirds.append(peak_usage(cluster, proxies, workload, options.minutes * 60 / 3, chance))
    workload.finish(options.patience)
    report(f"ApexKV for {options.minutes} minutes, while one node is killed again and again", workload)
    _, middle, last = thirds
    rows = [[name, *(f"{peaks[name]:,}" for peaks in thirds)] for name in last]
    print(table(["peak", "first third", "second third", "last third"], rows))
    is_flat = all(last[name] <= GROWTH_MAX * middle[name] for name in last)
    return is_flat and all(app.tally().is_flawless() for app in workload.applications)
