"""A full node survives as many connections as it admits, whatever they do.

A kind is a protocol, a way to the leader, TLS or none, and a state of the connection. For each kind, a crowd connects, keys fill the
rest of the memory, and the crowd enters the state. Then:

* The memory that a connection has added, times the limit on connections, fits the node. It is measured from outside, with threads and
  with both queues of each socket.
* A new worker from another address gets a job.
* The memory returns when the crowd has gone.

With --proxy, the nodes have ample memory, and the limit is on the proxy.
"""

import argparse
import contextlib
import itertools
import re
import select
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial

from calls import NATIVE, etcd_request
from charged import CROWD_ADDRESSES, WORKER_SECONDS, ChargedNodes, charged_nodes, enter_own_network, limit_preludes, sampling
from limited import KIB, MIB, add_limit_flags, add_program_flags
from links import CHUNK_BYTES, ERRORS, Link, RedisLink, Request, Route, native_frame
from processes import Command, Failure, output, run_main
from resp import command

# Around the sizes of the buffers: a page, a TLS record, a frame of the proxy, and the input that needs no budget.
SIZES = [3_900, 15_000, 31_000, 60_000, 250_000]
UPLOAD_BYTES = 1_000_000
# The crowd leaves these connections to the test's own calls.
SPARE_CONNECTIONS = 30
# The workers take some of the spare connections. Their jobs are the largest that the proxy protects.
WORKERS, JOB_BYTES = 20, 31_000
JOBS_PER_PUSH = 100
# A full socket of a link takes more.
FULL_LINK_BYTES = 12 * KIB
CLIENT_BUFFER_BYTES = 32 * KIB
# A state is held until nothing has moved for the first time, but at most for the second.
QUIET_SECONDS, HOLD_SECONDS = 1.0, 12.0
# The part of the memory that may stay in use after a crowd.
KEPT_SHARE = 1 / 8
RETURN_SECONDS = 90
PROXY_MIB, PROXY_NODE_MIB = 512, 4096
PROXY = -1


@dataclass(frozen=True)
class Way:
    protocol: str
    # "direct" to the leader, "forwarded" by a follower, or "proxied".
    path: str
    uses_tls: bool

    def __str__(self) -> str:
        return f"{self.protocol} {self.path} {'tls' if self.uses_tls else 'plain'}"


class Crowd:
    """Connections of one way. One thread moves the bytes of all."""

    def __init__(self, nodes: ChargedNodes, way: Way, count: int) -> None:
        self.nodes = nodes
        self.way = way
        self.links: list[Link] = []
        self.received_bytes = 0
        self.node = nodes.follower() if way.path == "forwarded" else nodes.leader()
        with contextlib.suppress(*ERRORS):
            for address in itertools.islice(itertools.cycle(CROWD_ADDRESSES), count):
                self.links.append(self.connect(address))
        self.size = len(self.links)

    def connect(self, address: str) -> Link:
        if self.way.path != "proxied":
            route = Route(address, self.nodes.tls if self.way.uses_tls else None, CLIENT_BUFFER_BYTES)
            return self.nodes.connect(self.way.protocol, self.node, route)
        link = RedisLink(self.nodes.proxy_port, "", Route(buffer_bytes=CLIENT_BUFFER_BYTES))
        link.log_in()
        return link

    def close(self) -> None:
        for link in self.links:
            link.close()

    def begin(self, request: Request) -> None:
        for link in list(self.links):
            link.deadline = time.monotonic() + HOLD_SECONDS
            link.begin(request)

    def move_bytes(self, read_bytes: int) -> bool:
        """Gives each link a turn, in which it reads at most so much. Returns whether a byte has moved."""
        poll = select.poll()
        by_descriptor = {link.socket.fileno(): link for link in self.links}
        for descriptor, link in by_descriptor.items():
            poll.register(descriptor, (select.POLLIN if read_bytes else 0) | (select.POLLOUT if link.unsent else 0))
        ready = poll.poll(50)
        for descriptor, events in ready:
            link = by_descriptor[descriptor]
            try:
                if events & select.POLLOUT:
                    link.send()
                if events != select.POLLOUT:
                    self.received_bytes += link.discard(read_bytes or CHUNK_BYTES)
            except ERRORS:
                self.links.remove(link)
                link.close()
        return bool(ready)

    def hold(self, read_bytes: int = CHUNK_BYTES) -> None:
        began = moved = time.monotonic()
        while time.monotonic() < min(moved + QUIET_SECONDS, began + HOLD_SECONDS):
            if self.move_bytes(read_bytes):
                moved = time.monotonic()

    def upload(self, size: int) -> Request:
        """A full node may refuse it, but only after it has arrived."""
        value = b"v" * size
        if self.way.protocol == "resp":
            return Request(command("SET upload", value))
        if self.way.protocol == "native":
            return Request(native_frame(NATIVE["set"], b"upload", value))
        return etcd_request(self.way.protocol, "Put", {"key": b"upload", "value": value})

    def download(self, size: int, calls: int = 1) -> Request:
        key = b"value%d" % size
        if self.way.protocol == "resp":
            return Request(command("GET", key) * calls)
        if self.way.protocol == "native":
            return Request(native_frame(NATIVE["get"], key, b"") * calls)
        return replace(etcd_request(self.way.protocol, "Range", {"key": key}), calls=calls)

    def publish(self, size: int, count: int = 1) -> None:
        with contextlib.suppress(*ERRORS):
            self.nodes.redis(*[command("PUBLISH news", b"v" * size)] * count)

    def subscribe(self) -> None:
        self.begin(Request(command("SUBSCRIBE news")))
        self.hold()


# A state gets the crowd and a size. It returns what the crowd goes on doing while the worker connects.
State = Callable[[Crowd, int], Callable[[], object]]


def waiting(crowd: Crowd, read_bytes: int = CHUNK_BYTES) -> Callable[[], object]:
    crowd.hold(read_bytes)
    return lambda: crowd.move_bytes(read_bytes)


def after_download(crowd: Crowd, size: int) -> Callable[[], object]:
    crowd.begin(crowd.download(size))
    return waiting(crowd)


def after_upload(crowd: Crowd, size: int) -> Callable[[], object]:
    crowd.begin(crowd.upload(size))
    return waiting(crowd)


def after_traffic(crowd: Crowd, size: int) -> Callable[[], object]:
    after_upload(crowd, size)
    return after_download(crowd, size)


def within_request(crowd: Crowd, size: int) -> Callable[[], object]:
    request = crowd.upload(size)
    crowd.begin(replace(request, data=request.data[:-1]))
    return waiting(crowd)


def unread_replies(crowd: Crowd, size: int) -> Callable[[], object]:
    crowd.begin(crowd.download(size, calls=8))
    return waiting(crowd, read_bytes=0)


def blocked(crowd: Crowd, size: int) -> Callable[[], object]:
    """More requests wait behind the blocked one."""
    crowd.begin(Request(command("BRPOP empty 0") + crowd.upload(size).data))
    return waiting(crowd)


def subscribed(crowd: Crowd, size: int) -> Callable[[], object]:
    crowd.subscribe()
    crowd.publish(size, count=2)
    return waiting(crowd)


def slow_subscriber(crowd: Crowd, size: int) -> Callable[[], object]:
    def publish_and_read_less() -> None:
        crowd.publish(size)
        crowd.move_bytes(size // 2)
        time.sleep(QUIET_SECONDS / 2)

    crowd.subscribe()
    crowd.publish(size, count=40)
    for _ in range(6):
        publish_and_read_less()
    return publish_and_read_less


def resuming(crowd: Crowd, size: int) -> Callable[[], object]:
    """The leader changes under open requests, and then changes back."""
    nodes = crowd.nodes
    for node in (nodes.follower(), crowd.node):
        crowd.begin(Request(crowd.upload(size).data + crowd.download(size).data))
        crowd.move_bytes(0)
        transfer: Command = [*nodes.client, "--user", "root", "--secret-file", nodes.scratch.folder / "root.secret", "transfer"]
        # The crowd's handshakes can keep the new leader from answering in time.
        nodes.scratch.wait_for("the handover", partial(output, [*transfer, nodes.peers[node]]))
        crowd.hold()
    return waiting(crowd)


@contextlib.contextmanager
def proxy_paused(crowd: Crowd) -> Iterator[None]:
    """The proxy gets no processor, as beside a busy neighbour, until its sockets are full."""
    nodes = crowd.nodes
    assert nodes.proxy
    nodes.proxy.child.send_signal(signal.SIGSTOP)
    try:
        at_first = nodes.charged()[PROXY]
        yield
        before = 0
        while (charged := nodes.charged()[PROXY]) > before + MIB:
            before = charged
            crowd.hold()
        nodes.note_peaks()
    finally:
        nodes.proxy.child.send_signal(signal.SIGCONT)
    if charged - at_first < crowd.size * FULL_LINK_BYTES:
        raise Failure(f"the sockets of the paused proxy have taken only {(charged - at_first) // MIB} MiB")


def paused(crowd: Crowd, size: int) -> Callable[[], object]:
    """The sockets to both sides fill."""
    crowd.subscribe()
    with proxy_paused(crowd):
        crowd.publish(size, count=2)
        crowd.begin(crowd.upload(size))
    return waiting(crowd)


def jobs_for_all(crowd: Crowd, size: int) -> Callable[[], object]:
    """All are blocked workers, and the proxy finds the start of a job on each link."""
    crowd.begin(Request(command("BRPOP work 0")))
    wait_until_blocked(crowd.nodes, crowd.size)
    with proxy_paused(crowd):
        for jobs in itertools.batched([b"j" * size] * crowd.size, JOBS_PER_PUSH, strict=False):
            crowd.nodes.redis(command("LPUSH work", *jobs))
    return waiting(crowd)


def wait_until_blocked(nodes: ChargedNodes, count: int) -> None:
    nodes.scratch.wait_for("the workers to block", lambda: nodes.metrics(nodes.leader())["blocked_clients"] == count)


def beside_workers(crowd: Crowd, size: int) -> Callable[[], object]:
    """Blocked workers get their jobs while the proxy closes uploads for lack of memory."""
    job = b"j" * JOB_BYTES
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(WORKERS) as pool:
        workers = [stack.enter_context(crowd.connect(CROWD_ADDRESSES[0])) for _ in range(WORKERS)]
        pop = Request(command("BRPOP work", WORKER_SECONDS))
        for worker in workers:
            worker.deadline = time.monotonic() + WORKER_SECONDS
            worker.send(pop.data)
        replies = [pool.submit(worker.finish, pop, keeps=True) for worker in workers]
        wait_until_blocked(crowd.nodes, WORKERS)
        crowd.begin(crowd.upload(size))
        for _ in workers:
            crowd.nodes.redis(command("LPUSH work", job))
            crowd.move_bytes(CHUNK_BYTES)
        lost = sum(reply.exception() is not None or job not in reply.result() for reply in replies)
    if lost:
        raise Failure(f"{lost} of {WORKERS} workers have lost their job")
    if len(crowd.links) == crowd.size:
        raise Failure("the proxy has closed no upload while the jobs arrived")
    return waiting(crowd)


@dataclass(frozen=True)
class Kind:
    way: Way
    state: State
    size: int

    def __str__(self) -> str:
        return f"{self.way} {self.state.__name__} {self.size}"


def states_of(way: Way) -> Iterator[tuple[State, int]]:
    states: list[State] = [after_download, after_upload, within_request, unread_replies]
    if way.protocol == "resp":
        states += [after_traffic, blocked, subscribed, slow_subscriber]
    if way.path == "proxied":
        states.append(resuming)
    yield from itertools.product(states, SIZES)
    yield after_upload, UPLOAD_BYTES


def proxy_kinds() -> list[Kind]:
    ways = [Way("resp", "proxied", uses_tls) for uses_tls in (True, False)]
    only_for_proxy = [(paused, max(SIZES)), (jobs_for_all, 2 * JOB_BYTES), (beside_workers, max(SIZES))]
    return [Kind(way, state, size) for way in ways for state, size in [*states_of(way), *only_for_proxy]]


def node_kinds() -> list[Kind]:
    paths = [*itertools.product(["resp", "native", "grpc", "json"], ["direct"]), ("resp", "proxied")]
    paths += itertools.product(["resp", "grpc", "json"], ["forwarded"])
    ways = [Way(protocol, path, uses_tls) for protocol, path in paths for uses_tls in (True, False)]
    return [Kind(way, state, size) for way in ways for state, size in states_of(way)]


def check(nodes: ChargedNodes, kind: Kind, options: argparse.Namespace) -> str:
    """Returns the figures."""
    limit = options.connections or int(nodes.metrics(0)["client_connections_limit"])
    without_crowd = nodes.charged()
    with contextlib.closing(Crowd(nodes, kind.way, limit - SPARE_CONNECTIONS)) as crowd, ThreadPoolExecutor(1) as pool:
        if crowd.size < limit * 0.9:
            raise Failure(f"only {crowd.size} of {limit} connections were admitted")
        watched = PROXY if options.proxy else crowd.node
        crowd_bytes = nodes.charged()[watched] - without_crowd[watched]
        if not options.proxy:
            nodes.fill()
        nodes.peaks = before = nodes.charged()
        go_on = kind.state(crowd, kind.size)
        worker = pool.submit(nodes.serve_worker)
        while not worker.done():
            go_on()
        nodes.note_peaks()
        nodes.check_peaks(PROXY_NODE_MIB if options.proxy else options.mib)
        if nodes.proxy and nodes.proxy.child.poll() is not None:
            raise Failure(f"the proxy has ended with code {nodes.proxy.child.returncode}")
        worker.result()
        slope = (nodes.peaks[watched] - before[watched]) / crowd.size
        at_limit = before[watched] + slope * limit
        if at_limit > options.mib * MIB:
            raise Failure(f"{limit} connections that add {slope / KIB:.0f} KiB each take {at_limit / MIB:.0f} of {options.mib} MiB")
        figures = f"{crowd.size} connections add {slope / KIB:4.1f} KiB each, {at_limit / MIB:.0f} MiB in all; {len(crowd.links)} stay"

    def has_returned() -> bool:
        kept = nodes.charged()[watched] - (before[watched] - crowd_bytes)
        if kept > options.mib * MIB * KEPT_SHARE:
            raise Failure(f"{kept // MIB} MiB stay in use; {figures}")
        return True

    nodes.scratch.wait_for("the memory to return", has_returned, seconds=RETURN_SECONDS)
    return figures


@contextlib.contextmanager
def nodes_for(way: Way, options: argparse.Namespace) -> Iterator[ChargedNodes]:
    with contextlib.ExitStack() as stack:
        if options.proxy:
            scratch, (prelude,) = limit_preludes(stack, options, 1, options.mib)
            ample = ChargedNodes(scratch, options.new, ["true"] * 3, ["--memory", f"{PROXY_NODE_MIB}MiB"])
            nodes = stack.enter_context(sampling(ample))
            nodes.run_proxy(way.uses_tls, prelude)
        else:
            nodes = stack.enter_context(charged_nodes(options, options.mib))
            if way.path == "proxied":
                nodes.run_proxy(way.uses_tls)
        nodes.redis(*(command("SET", f"value{size}", b"v" * size) for size in SIZES))
        yield nodes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_program_flags(parser)
    add_limit_flags(parser)
    parser.add_argument("--mib", type=int, help=f"the limit on memory (default: 256, or {PROXY_MIB} with --proxy)")
    parser.add_argument("--only", nargs="+", default=[""], metavar="REGEX", help="the kinds to run, such as 'proxied tls .* 60000'")
    parser.add_argument("--proxy", action="store_true", help="limit the proxy instead of the nodes")
    parser.add_argument("--connections", type=int, help="the limit on connections (default: the node's, or 4,000 with --proxy)")
    options = parser.parse_args()
    options.mib = options.mib or (PROXY_MIB if options.proxy else 256)
    options.connections = options.connections or (4000 if options.proxy else 0)
    enter_own_network()
    all_kinds = proxy_kinds() if options.proxy else node_kinds()
    kinds = [kind for kind in all_kinds if any(re.search(pattern, str(kind)) for pattern in options.only)]
    if not kinds:
        raise Failure("--only matches no kind")
    failures = 0
    for kind in kinds:
        began = time.monotonic()
        try:
            with nodes_for(kind.way, options) as nodes:
                result = check(nodes, kind, options)
        except ERRORS as error:
            result = f"FAILED: {error}"
            failures += 1
        print(f"{kind!s:46} {result} ({time.monotonic() - began:.0f} s)", flush=True)
    if failures:
        raise Failure(f"{failures} of {len(kinds)} kinds have failed")


if __name__ == "__main__":
    run_main(main)
