"""The parts `backlog` and `backlog-upgrade`: applications fill real ext4 disks, through the proxy, with TLS and a login."""

import base64
import contextlib
import os
import shutil
import subprocess
import time
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

from deployment import USER, Access, Deployment
from processes import Failure, Scratch, output
from resp import Client, Error, Request
from workload import Application

MIB = 1 << 20
# One disk is smaller than the others, and the last node dies. So each commit needs the small disk.
UNEQUAL = (1.25, 1, 1.25)
EQUAL = (1, 1, 1)
DEAD = 2
LONG_JOB_BYTES = 100_000
SHORT_JOB_BYTES = 200
JOBS_PER_BATCH = 200
CALLS_PER_SECOND = 400
REFUSALS_UNTIL_FULL = 50


class DiskCluster(Deployment):
    """Three nodes with default flags, each on an ext4 file system of its own, and a proxy. Node 0 leads at first."""

    def __init__(self, scratch: Scratch, server: Path, disk_mib: Sequence[float], mounts: contextlib.ExitStack, proxy: Path) -> None:
        self.disk_mib = disk_mib
        self.mounts = mounts
        super().__init__(scratch, server, Access.TLS_AND_LOGIN, has_slow_disks=False)
        self.server = proxy
        self.proxy_port = scratch.port()
        self.start_proxy(self.proxy_port)
        if self.leader() != 0:
            scratch.wait_for("a transfer", lambda: output([*self.client, "transfer", self.peers[0]]))

    def new_data_folder(self, node: int) -> Path:
        disk = self.scratch.new_folder("disk")
        image = disk.with_suffix(".img")
        # The journal and the tables take about a tenth.
        output(["mkfs.ext4", "-q", "-m", 0, "-b", 4096, "-N", 4096, image, f"{int(self.disk_mib[node] * 1.1)}M"])
        self.mounts.callback(image.unlink)
        output(["mount", "-o", "loop", image, disk])
        self.mounts.callback(output, ["umount", "--lazy", disk])
        return disk / "data"

    def connect(self) -> Client:
        client = Client(self.proxy_port)
        client.send(["AUTH", USER, self.secret])
        client.require("AUTH")
        return client

    def used_share(self) -> float:
        usage = shutil.disk_usage(self.folders[0])
        return usage.used / (usage.used + usage.free)

    def problems(self) -> str:
        """With a dead node, `status` exits with an error."""
        return subprocess.run([*self.client, "status"], capture_output=True, text=True, check=False).stdout

    def upgrade(self, nodes: Sequence[int], server: Path) -> None:
        for node in nodes:
            self.stop(node)
            self.nodes[node].command[0] = str(server)
            self.nodes[node].start()
            self.wait_ready()


Start = Callable[[Path, Sequence[float]], DiskCluster]
Case = Callable[[Start, Namespace], str]


class Backlog:
    """A job queue whose producer fills the disks while a voter is dead."""

    def __init__(self, cluster: DiskCluster, name: str, job_bytes: int, environment: Mapping[str, str], patience: float) -> None:
        self.cluster = cluster
        self.scratch = cluster.scratch
        self.patience = patience
        cluster.nodes[DEAD].kill()
        padding = base64.b64encode(os.urandom(job_bytes * 3 // 4)).decode()
        environment = {**cluster.client_environment(cluster.proxy_port, is_proxy=True), "QUEUE_PADDING": padding, **environment}
        self.app = Application(self.scratch, name, CALLS_PER_SECOND, environment)
        self.events = self.app.journal.events
        self.producer = self.start("produce")
        self.wait_for("refusals", lambda: self.events["unconfirmed"] >= REFUSALS_UNTIL_FULL)
        self.jobs = self.events["sent"]
        if not self.jobs:
            raise Failure(f"no job was accepted; see {self.app.journal.path}")
        self.scratch.wait_for("the advice to delete keys", lambda: "Delete keys" in cluster.problems(), 10)

    def start(self, role: str) -> subprocess.Popen[bytes]:
        return self.scratch.start([*self.app.program.command, role], self.app.environment, subprocess.PIPE).child

    def wait_for(self, what: str, holds: Callable[[], bool]) -> None:
        """Waits for as long as jobs are sent or done."""

        def progress() -> int:
            self.app.supervise()
            return self.events["sent"] + self.events["done"]

        while not holds():
            self.scratch.wait_for(what, partial(lambda before: progress() > before or holds(), progress()), self.patience)

    def stop_producer(self) -> None:
        assert self.producer.stdin
        self.producer.stdin.close()
        self.wait_for("the end of the producer", lambda: self.producer.poll() is not None)

    def expect_recovery(self) -> None:
        """Writes must resume without the dead voter, and that voter must then catch up."""
        with self.cluster.connect() as client:
            self.scratch.wait_for("a plain write", lambda: not refusals(client, [["SET", "after", "x" * LONG_JOB_BYTES]]), 30)
        self.cluster.nodes[DEAD].start()
        self.cluster.wait_ready()


def refusals(client: Client, requests: Sequence[Request]) -> list[Error]:
    return [reply for reply in client.pipeline(requests) if isinstance(reply, Error)]


def drain(name: str, is_batched: bool, cluster: DiskCluster, options: Namespace) -> str:
    """The producer competes with the workers for the first quarter of the backlog."""
    environment = {"QUEUE_FORGETS": "yes", **({"QUEUE_BATCH": str(JOBS_PER_BATCH)} if is_batched else {})}
    backlog = Backlog(cluster, name, SHORT_JOB_BYTES if is_batched else LONG_JOB_BYTES, environment, options.patience)
    app, events = backlog.app, backlog.events
    began = time.monotonic()
    app.start_workers(cluster.scratch)
    backlog.wait_for("a quarter of the backlog", lambda: events["done"] >= backlog.jobs / 4)
    backlog.stop_producer()
    backlog.wait_for("all jobs", lambda: events["done"] >= events["sent"] and not app.journal.missing_jobs())
    seconds = time.monotonic() - began
    tally = app.tally()
    if events["error"] or tally.repeated or tally.exits:
        raise Failure(f"{tally}, with {events['error']} errors of workers; see {app.journal.path}")
    backlog.expect_recovery()
    return f"a backlog of {backlog.jobs:,} jobs and {events['sent'] - backlog.jobs:,} later ones ran once each, in {seconds:.0f} s"


def drain_long_jobs(name: str, start: Start, options: Namespace) -> str:
    return drain(name, False, start(options.server, UNEQUAL), options)


def drain_short_jobs(name: str, start: Start, options: Namespace) -> str:
    return drain(name, True, start(options.server, EQUAL), options)


def clean_kept_jobs(start: Start, options: Namespace) -> str:
    """By default, BullMQ keeps finished jobs. They use up the headroom, until the application cleans them."""
    cluster = start(options.server, UNEQUAL)
    backlog = Backlog(cluster, "bullmq", SHORT_JOB_BYTES, {"QUEUE_BATCH": str(JOBS_PER_BATCH)}, options.patience)
    app, events = backlog.app, backlog.events
    backlog.stop_producer()
    app.start_workers(cluster.scratch)
    backlog.wait_for("the end of the headroom", lambda: events["error"] > 0 or not app.journal.missing_jobs())
    kept = events["done"]
    if not events["error"]:
        raise Failure(f"all {kept:,} finished jobs have fitted into the headroom, so this case checks nothing")
    cleaner = backlog.start("clean")
    backlog.wait_for("all jobs", lambda: cleaner.poll() is not None or not app.journal.missing_jobs())
    if cleaner.poll() is not None:
        raise Failure(f"a call of `clean` has failed; see the logs in {cluster.scratch.folder}")
    backlog.expect_recovery()
    return f"the workers stopped after {kept:,} of {backlog.jobs:,} jobs. No `clean` was refused, and all jobs ran"


def short_items(number: int) -> list[Request]:
    return [["RPUSH", "items", *(f"{number:08}{item:032}" for item in range(JOBS_PER_BATCH))]]


def upgrade_used_disk(start: Start, options: Namespace) -> str:
    """The short items of the last release would not fit once they are merged. The store must go on working.

    This version has run on the empty store before, as after an upgrade that was taken back.
    """
    cluster = start(options.server, EQUAL)
    cluster.upgrade(range(3), options.old / "apexkv")
    number = 0
    with cluster.connect() as client:
        for share in (0.75, 0.8):
            while cluster.used_share() < share:
                if refused := refusals(client, short_items(number)):
                    raise Failure(f"a push was refused with {cluster.used_share():.0%} of the disk used: {refused[0]}")
                number += 1
            # In the second round, the upgraded nodes restart.
            cluster.upgrade(range(3), options.server)
        for _ in range(number):
            if refused := refusals(client, [["LPOP", "items", JOBS_PER_BATCH]]):
                raise Failure(f"a pop was refused: {refused[0]}")
    return f"{number * JOBS_PER_BATCH:,} items filled 75 % of the disks before the upgrade and 80 % after it, and were popped"


def upgrade_full_cache(start: Start, options: Namespace) -> str:
    cluster = start(options.old / "apexkv", EQUAL)
    value = "x" * 1_000
    written = 0
    sizes = []
    with cluster.connect() as client:
        client.send(["AUTH", "root", (cluster.certs / "root.secret").read_text().strip()])
        client.send(["CONFIG", "SET", "maxmemory-policy", "volatile-ttl"])
        client.require("AUTH")
        client.require("CONFIG SET")
        for _ in ("the last release", "this version"):
            # Twice as much as the disk holds.
            for _ in range(2 * options.disk_mib * MIB // len(value) // 100):
                if refused := refusals(client, [["SETEX", f"cache:{written + key}", 3_600, value] for key in range(100)]):
                    raise Failure(f"write {written:,} was refused: {refused[0]}")
                written += 100
            client.send(["DBSIZE"])
            sizes.append(int(str(client.require("DBSIZE"))))
            cluster.upgrade(range(3), options.server)
    result = f"no write was refused, and the cache held {sizes[0]:,} keys before the upgrade and {sizes[1]:,} after it"
    if sizes[1] < 0.9 * sizes[0]:
        raise Failure(result)
    return result


def drain_beside_old_voter(start: Start, options: Namespace) -> str:
    """Each commit needs a follower of the last release."""
    cluster = start(options.old / "apexkv", UNEQUAL)
    cluster.upgrade([0, DEAD], options.server)
    cluster.scratch.wait_for("a transfer", lambda: cluster.leader() == 0 or output([*cluster.client, "transfer", cluster.peers[0]]))
    return drain("bullmq", False, cluster, options)


CASES: dict[str, dict[str, Case]] = {
    "bullmq": {"long jobs": partial(drain_long_jobs, "bullmq")},
    "sidekiq": {"long jobs": partial(drain_long_jobs, "sidekiq")},
    "batches": {name: partial(drain_short_jobs, name) for name in ("bullmq", "sidekiq")},
    "kept": {"bullmq": clean_kept_jobs},
}
UPGRADES: dict[str, dict[str, Case]] = {
    "used-disk": {"short items": upgrade_used_disk},
    "cache": {"values of 1 kB": upgrade_full_cache},
    "old-voter": {"bullmq": drain_beside_old_voter},
}


@contextlib.contextmanager
def clusters_in(scratch: Scratch, options: Namespace) -> Iterator[Start]:
    with contextlib.ExitStack() as mounts:
        try:
            yield lambda server, sizes: DiskCluster(scratch, server, [size * options.disk_mib for size in sizes], mounts, options.server)
        finally:
            scratch.kill_all()


def on_ext4(cases: Mapping[str, Mapping[str, Case]], scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    if os.geteuid() != 0:
        raise Failure("this part mounts ext4 file systems, and needs root")
    if cases is UPGRADES and not options.old:
        raise Failure("this part needs the programs of the last release: add --old DIR")
    print(f"\nApexKV behind the proxy, on ext4 disks of {options.disk_mib} MiB or a little more\n")
    passed = True
    for name in names:
        for variant, case in cases[name].items():
            with clusters_in(Scratch(scratch.new_folder(name)), options) as start:
                try:
                    result = case(start, options)
                except Failure as failure:
                    result = f"FAILED: {failure}"
                    passed = False
            print(f"{name}, {variant}: {result}", flush=True)
    return passed
