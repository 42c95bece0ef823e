"""Three nodes with default flags, whose term and memory are watched."""

import contextlib
import http.client
import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from measuring import Object
from processes import HOST, Process, Scratch, output, scratch_in
from resp import REPLY_TIMEOUT_SECONDS
from stores import ApexKV
from suite import MIB, Suite, expect

SMALL_MEMORY = 1 << 30
SAMPLE_SECONDS = 0.01


def build_library(scratch: Scratch, name: str) -> str:
    """Compiles one of this folder's libraries for LD_PRELOAD."""
    library = scratch.folder / f"{name}.so"
    output(["cc", "-std=gnu23", "-shared", "-fPIC", "-O1", "-o", library, Path(__file__).with_name(f"{name}.c"), "-ldl"])
    return str(library)


def node_status(cluster: ApexKV, node: int) -> Object:
    connection = http.client.HTTPConnection(HOST, cluster.admin_ports[node], timeout=REPLY_TIMEOUT_SECONDS)
    with contextlib.closing(connection):
        connection.request("GET", "/status")
        status: Object = json.load(connection.getresponse())
        return status


def poll(what: str, has_happened: Callable[[], object]) -> None:
    """Waits for a state that may last only for milliseconds."""
    deadline = time.monotonic() + 20
    while not has_happened():
        expect(time.monotonic() < deadline, f"waited in vain for {what}")
        time.sleep(0.002)


@contextlib.contextmanager
def repeating(action: Callable[[], None], pause: float) -> Iterator[None]:
    """Repeats `action` on another thread. If it fails, so does the block, at its end."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(pause):
            action()

    with ThreadPoolExecutor(1) as pool:
        repeats = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        repeats.result()


def executor_seconds(node: Process) -> float:
    """The CPU time of the thread that runs scripts."""
    seconds = 0.0
    for thread in Path(f"/proc/{node.child.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text() == "executor\n":
                seconds += int((thread / "schedstat").read_text().split()[0]) / 1e9
    return seconds


def heap_bytes(node: Process) -> int:
    """Resident memory without mapped files, which the kernel can drop. It is 0 for a node that has exited."""
    try:
        return node.figure("status", "RssAnon") << 10
    except (OSError, IndexError):
        return 0


class ObservedCluster(ApexKV):
    """With `is_small`, the nodes see a machine with 1 GiB of memory, and taking more is a failure."""

    def __init__(self, scratch: Scratch, programs: Path, is_small: bool) -> None:
        environment = {}
        if is_small:
            meminfo = scratch.folder / "meminfo"
            meminfo.write_text(f"MemTotal: {SMALL_MEMORY >> 10} kB\n")
            environment = {"LD_PRELOAD": build_library(scratch, "small_memory"), "MEMINFO_FILE": str(meminfo)}
        super().__init__(scratch, programs, etcd_api=True, environment=environment)
        self.wait_ready()
        self.is_small = is_small
        self.idle_bytes = max(map(heap_bytes, self.nodes))
        # Of any node, in the last block of `undisturbed`.
        self.peak_bytes = 0
        self.grown_bytes = 0

    def follower_port(self) -> int:
        return self.ports[self.follower()]

    def term_once_applied(self) -> int:
        """Waits for the followers, whose apply of a large entry could still cause an election."""
        applied = node_status(self, self.leader())["applied_index"]
        nodes = range(len(self.nodes))
        self.scratch.wait_for("apply", lambda: all(node_status(self, n)["applied_index"] >= applied for n in nodes))
        return max(int(node_status(self, node)["term"]) for node in nodes)

    @contextlib.contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Fails if the block causes an election, ends a node or takes too much memory."""
        first_term = self.term_once_applied()
        before = list(map(heap_bytes, self.nodes))
        self.peak_bytes = max(before)
        self.grown_bytes = 0

        def sample() -> None:
            for node, first in zip(self.nodes, before, strict=True):
                now = heap_bytes(node)
                self.peak_bytes = max(self.peak_bytes, now)
                self.grown_bytes = max(self.grown_bytes, now - first)

        try:
            with repeating(sample, SAMPLE_SECONDS):
                yield
                term = self.term_once_applied()
        finally:
            for node in self.nodes:
                node.has_finished()
        expect(term == first_term, f"the term went from {first_term} to {term}")
        expect(not self.is_small or self.peak_bytes <= SMALL_MEMORY, f"a node took {self.peak_bytes // MIB:,} MiB")

    def memory_note(self) -> str:
        return f"memory +{self.grown_bytes // MIB:,} MiB, at most {self.peak_bytes // MIB:,} MiB"


@contextlib.contextmanager
def observed_cluster(suite: Suite, is_small: bool = False) -> Iterator[ObservedCluster]:
    with scratch_in(suite.scratch_in) as scratch:
        yield ObservedCluster(scratch, suite.new, is_small)
