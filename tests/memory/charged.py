"""Small nodes in a network of their own, and the memory that a cgroup of version 2 would charge to them."""

import argparse
import contextlib
import os
import re
import resource
import ssl
import sys
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from confinement import confinement, socket_bytes
from limited import KIB, MIB, Nodes, imitation
from links import ERRORS, Refused, Request, Route
from processes import HOST, Failure, Process, Scratch, output, scratch_in
from resp import command

# Nodes favour clients on loopback.
CROWD_ADDRESSES = [f"192.0.2.{host}" for host in range(10, 18)]
WORKER_ADDRESS = "192.0.2.1"
# The kernel's stack and records for a thread.
THREAD_BYTES = 28 * KIB
SAMPLE_SECONDS = 0.1
WORKER_SECONDS = 40
JOBS = 1000
VOTERS = 3


def enter_own_network() -> None:
    """Starts this program again in a new network namespace, whose packets have the size of Ethernet's."""
    if not os.environ.get("HAS_OWN_NETWORK"):
        script = 'ip link set lo mtu 1500 up && ip address add 192.0.2.1/24 dev lo && HAS_OWN_NETWORK=1 exec "$@"'
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        os.execvp("unshare", ["unshare", *user, "--net", "sh", "-c", script, "sh", sys.executable, "-B", *sys.argv])
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))


def queued_bytes() -> tuple[Counter[int], Counter[int]]:
    """Returns the bytes in both queues of all sockets: by their local port, and by their remote port."""
    local: Counter[int] = Counter()
    remote: Counter[int] = Counter()
    pattern = r": \w+:(\w+) \w+:(\w+) 0[18] (?!0{8}:0{8})(\w+):(\w+)"
    for local_port, remote_port, unsent, unread in re.findall(pattern, Path("/proc/net/tcp").read_text()):
        queued = int(unsent, 16) + int(unread, 16)
        local[int(local_port, 16)] += queued
        remote[int(remote_port, 16)] += queued
    return local, remote


def resident_bytes(process: Process) -> int:
    """Returns the memory that the kernel cannot reclaim, without the sockets. A process that has ended has none."""
    try:
        kib = process.figure("status", "RssAnon") + process.figure("status", "VmPTE")
        return kib * KIB + process.figure("status", "Threads") * THREAD_BYTES
    except (OSError, IndexError):
        return 0


def charged_bytes(process: Process, queued: int) -> int:
    """The kernel takes about twice as much for a small queue as the queue holds, but tells that only of a cgroup."""
    return resident_bytes(process) + max(queued, socket_bytes(process.child.pid))


class ChargedNodes(Nodes):
    """Nodes that serve with and without TLS, and an optional proxy. The last of `charged` and `peaks` is the proxy's."""

    def __init__(self, scratch: Scratch, programs: Path, preludes: Sequence[str], flags: Sequence[str]) -> None:
        self.programs = programs
        self.certs = scratch.folder / "certs"
        self.proxy: Process | None = None
        self.proxy_port = 0
        self.filled_mib = 0
        self.peaks = [0] * (len(preludes) + 1)
        super().__init__(scratch, programs, preludes, ["--tls-mode", "allow", "--insecure", *flags])
        self.tls = ssl.create_default_context(cafile=self.certs / "ca.pem")
        self.redis(command("RPUSH jobs", *["job"] * JOBS))

    def peer_flags(self, node: int) -> list[str]:
        return ["--peers", ",".join(self.peers[:VOTERS]), *(["--join=learner"] if node >= VOTERS else [])]

    def node_environment(self, node: int) -> dict[str, str]:
        if node == 0:
            output([self.programs / "apexkv", "certs", "--dir", self.certs, "nodes", *self.peers])
        return {**super().node_environment(node), "APEXKV_TLS_DIR": str(self.certs / self.peers[node].replace(":", "-"))}

    def run_proxy(self, uses_tls: bool, prelude: str = "true") -> None:
        self.proxy_port = self.scratch.port()
        flags = ["--endpoints", self.address(0), "--listen", f"{HOST}:{self.proxy_port}", *(["--tls-dir", self.certs] if uses_tls else [])]
        proxy = self.scratch.start(["sh", "-c", f'{prelude} && exec "$@"', "sh", self.programs / "apexkv", "proxy", *flags])
        self.scratch.wait_for("the proxy", lambda: all(text in proxy.log.read_text() for text in ("listens", "the leader of term")))
        self.proxy = proxy

    def charged(self) -> list[int]:
        local, remote = queued_bytes()
        nodes = zip(self.nodes, self.ports, self.etcd_ports, strict=True)
        charged = [charged_bytes(process, local[port] + local[etcd_port]) for process, port, etcd_port in nodes]
        links = sum(remote[port] for port in self.ports)
        return [*charged, charged_bytes(self.proxy, local[self.proxy_port] + links) if self.proxy else 0]

    def note_peaks(self) -> None:
        charged = self.charged()
        self.peaks = list(map(max, self.peaks, charged, strict=True))

    def fill(self) -> None:
        """Adds keys until they are refused. Long names only save time."""
        with contextlib.suppress(Refused):
            while True:
                self.filled_mib += 1
                self.redis(*(command("SET", f"{self.filled_mib:04}{key:04092}", 1) for key in range(256)))

    def serve_worker(self) -> None:
        """A new worker from another machine must get a job. It retries, as libraries do."""

        def has_job() -> bool:
            request = Request(command("LPOP jobs"))
            with contextlib.suppress(*ERRORS):
                leader = self.leader()
                with self.connect("resp", leader, Route(WORKER_ADDRESS)) as link:
                    link.begin(request)
                    return b"job" in link.finish(request, keeps=True)
            return False

        self.scratch.wait_for("a job for a new worker", has_job, WORKER_SECONDS)

    def check_peaks(self, mib: int) -> None:
        for node, process in enumerate(self.nodes):
            if process.child.poll() is not None:
                raise Failure(f"node {node} has ended with code {process.child.returncode}")
            if self.peaks[node] > mib * MIB:
                raise Failure(f"node {node} has taken {self.peaks[node] // MIB} of {mib} MiB")


def limit_preludes(stack: contextlib.ExitStack, options: argparse.Namespace, count: int, mib: int) -> tuple[Scratch, list[str]]:
    """Returns a scratch folder, and for each process the shell command that sets its limit. The processes end before their cgroups."""
    is_real = options.limit != "imitated"
    preludes = [stack.enter_context(confinement(options.limit, mib, options.cgroup, number)) for number in range(count if is_real else 0)]
    scratch = stack.enter_context(scratch_in(options.scratch_in))
    return scratch, preludes or [imitation(scratch, mib)] * count


@contextlib.contextmanager
def sampling(nodes: ChargedNodes) -> Iterator[ChargedNodes]:
    """Keeps `peaks` up to date."""
    stop = threading.Event()

    def sample() -> None:
        while not stop.wait(SAMPLE_SECONDS):
            nodes.note_peaks()

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield nodes
    finally:
        stop.set()
        sampler.join()


@contextlib.contextmanager
def charged_nodes(options: argparse.Namespace, mib: int, count: int = VOTERS) -> Iterator[ChargedNodes]:
    with contextlib.ExitStack() as stack:
        scratch, preludes = limit_preludes(stack, options, count, mib)
        yield stack.enter_context(sampling(ChargedNodes(scratch, options.new, preludes, [])))
