"""The part `one-node` of `make bench-capacity`: a sole node takes very many random keys, and restarts at two sizes."""

import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from processes import Failure
from resp import Connection, bulk, call, expect_equal
from stores import ApexKV

KEY_BYTES = 16
VALUE = "12345678"
KEYS_PER_COMMAND = 10
COMMANDS_PER_PIPELINE = 500
KEYS_PER_PIPELINE = KEYS_PER_COMMAND * COMMANDS_PER_PIPELINE
WRITERS = 2
STARTS = 3
START_SECONDS_MAX = 3600


def keys_of(pipeline: int) -> bytes:
    """The keys of a pipeline, one after the other."""
    return random.Random(pipeline).randbytes(KEY_BYTES * KEYS_PER_PIPELINE)


def requests_of(pipeline: int) -> bytes:
    """Fills the keys in by columns, because Python would format them more slowly than the node stores them."""
    pair = bulk(bytes(KEY_BYTES)) + bulk(VALUE)
    pairs = bytearray(pair * KEYS_PER_PIPELINE)
    keys = keys_of(pipeline)
    for column in range(KEY_BYTES):
        pairs[pair.index(0) + column :: len(pair)] = keys[column::KEY_BYTES]
    header = b"*%d\r\n" % (1 + 2 * KEYS_PER_COMMAND) + bulk("MSET")
    length = len(pair) * KEYS_PER_COMMAND
    return b"".join(header + pairs[start : start + length] for start in range(0, len(pairs), length))


def write(port: int, pipelines: range, has_failed: threading.Event) -> float:
    """Returns the seconds of the slowest pipeline."""
    replies = b"+OK\r\n" * COMMANDS_PER_PIPELINE
    slowest = 0.0
    with Connection(port) as connection:
        for pipeline in pipelines:
            if has_failed.is_set():
                break
            requests = requests_of(pipeline)
            started = time.monotonic()
            connection.send(requests)
            expect_equal(connection.read(len(replies)), replies, "the replies to MSET")
            slowest = max(slowest, time.monotonic() - started)
    return slowest


def fill(port: int, pipelines: range) -> float:
    """Returns the seconds of the slowest write."""
    has_failed = threading.Event()
    with ThreadPoolExecutor(WRITERS) as pool:
        try:
            return max(pool.map(lambda writer: write(port, pipelines[writer::WRITERS], has_failed), range(WRITERS)))
        except BaseException:
            has_failed.set()
            raise


def restart(store: ApexKV, programs: Path) -> float:
    """Returns the seconds from the start of the process to its first write."""
    node = store.nodes[0]
    node.kill()
    node.command[0] = str(programs / "apexkv")
    started = time.monotonic()
    node.start()
    store.scratch.wait_for("the node", lambda: call(store.ports[0], [["SET", "ready", ""]]), START_SECONDS_MAX)
    return time.monotonic() - started


def check_keys(port: int, pipelines: int) -> None:
    sample = [keys_of(pipeline)[:KEY_BYTES] for pipeline in range(0, pipelines, max(1, pipelines // 1000))]
    has_all = int(call(port, [["DBSIZE"]])) == pipelines * KEYS_PER_PIPELINE + 1
    if not has_all or any(call(port, [["GET", key]]) != VALUE for key in sample):
        raise Failure("keys are missing, or have other values")


def measure(store: ApexKV, sizes: list[int], new: Path, old: Path | None) -> None:
    """At the first size, the starts alternate with those of `old` on the same files."""
    store.wait_ready()
    written = 0
    for keys in sizes:
        pipelines = keys // KEYS_PER_PIPELINE
        print(f"| one node with {keys:,} random keys of {KEY_BYTES} bytes | |\n|---|---:|")
        started = time.monotonic()
        slowest = fill(store.ports[0], range(written, pipelines))
        print(f"| new keys per second | {(pipelines - written) * KEYS_PER_PIPELINE / (time.monotonic() - started):,.0f} |")
        print(f"| the slowest write | {slowest * 1000:.0f} ms |")
        print(f"| memory, without mapped files | {store.nodes[0].figure('status', 'RssAnon') / 1024:,.0f} MiB |", flush=True)
        store.settle()
        starts: dict[Path, list[float]] = {old: [], new: []} if old and not written else {new: []}
        for _ in range(STARTS):
            for programs, times in starts.items():
                times.append(restart(store, programs))
        for programs, times in starts.items():
            seconds = statistics.median(times)
            print(f"| restart{'' if programs == new else ' with --old'} | {seconds:.1f} s, {seconds / keys * 1e9:.0f} ns per key |")
        print(flush=True)
        check_keys(store.ports[0], pipelines)
        written = pipelines
