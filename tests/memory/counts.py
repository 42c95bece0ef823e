"""A small node survives each count of limits.md at its limit.

For each count, clients add items until the node refuses. Then keys fill the rest of the memory, and all items are used at once. No node
may exceed its memory, and a new worker from another address must get a job.
"""

import argparse
import contextlib
import itertools
import signal
import struct
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from calls import NATIVE, etcd_request
from charged import CROWD_ADDRESSES, VOTERS, ChargedNodes, charged_nodes, enter_own_network
from limited import MIB, add_limit_flags, add_program_flags
from links import ERRORS, Link, Refused, Request, Route, native_frame
from processes import Failure, run_main
from resp import command

MEMBERS_MAX = 16
NAMES_PER_CLIENT = 500
GRANTING_CLIENTS = 64
GRANTS_PER_PIPELINE = 100
LEASE_MS, SESSION_SECONDS = 3_600_000, 3_600
VALUE = b"v" * 30_000

# Adds items until the limit, fills the node, and uses the items. Returns their number.
Count = Callable[[ChargedNodes, contextlib.ExitStack], int]


def connect(nodes: ChargedNodes, stack: contextlib.ExitStack, protocol: str, number: int) -> Link:
    route = Route(CROWD_ADDRESSES[number % len(CROWD_ADDRESSES)], nodes.tls)
    return stack.enter_context(nodes.connect(protocol, nodes.leader(), route))


def read_until(link: Link, ending: bytes) -> None:
    """An error reply is `Refused`."""
    tail = b"\n"
    while not tail.endswith(ending):
        chunk = link.some() or link.exactly(1)
        tail = tail[-len(ending) :] + chunk
        if b"\n-" in tail:
            raise Refused(tail.partition(b"\n-")[2][:200].decode(errors="replace"))


def watches(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
    """All watch one key. Each gets its next change, and nobody reads."""
    create = etcd_request("grpc", "Watch", {"create_request": {"key": b"watched", "prev_kv": True}})
    request = replace(create, data=create.data * NAMES_PER_CLIENT, messages=NAMES_PER_CLIENT)
    nodes.etcd("kv/put", key=b"watched", value=VALUE)
    with contextlib.suppress(Refused):
        for number in itertools.count():
            link = connect(nodes, stack, "grpc", number)
            link.begin(request)
            link.finish(request)
    count = nodes.metrics(nodes.leader())["watches"]
    nodes.fill()
    nodes.etcd("kv/deleterange", key=b"watched")
    return count


def waiters(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
    """Blocked clients wait for the same keys. Each must get an item, or an error."""
    keys = [f"queue{key}" for key in range(NAMES_PER_CLIENT)]
    nodes.redis(command("RPUSH items", *["item"] * 1000))
    links: list[Link] = []

    def is_decided() -> bool:
        links[:] = [link for link in links if link.discard() == 0]
        return nodes.metrics(nodes.leader())["blocked_clients"] == len(links)

    for number in itertools.count():
        links.append(connect(nodes, stack, "resp", number))
        links[-1].send(command("BLPOP", *keys, 0))
        nodes.scratch.wait_for("a blocked or refused client", is_decided)
        if len(links) <= number:
            break
    nodes.fill()
    nodes.redis(command("RENAME items", keys[-1]))
    for link in links:
        read_until(link, b"item\r\n")
    return len(links) * len(keys)


def subscriptions(verb: str) -> Count:
    def count(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
        """Each channel gets a message, and nobody reads. With patterns, a single message matches all."""
        names = [f"*[n{key:04}]ews" if verb == "PSUBSCRIBE" else f"news{key}" for key in range(NAMES_PER_CLIENT)]
        clients = 0
        with contextlib.suppress(Refused):
            for clients in itertools.count():
                link = connect(nodes, stack, "resp", clients)
                link.send(command(verb, *names))
                read_until(link, b":%d\r\n" % len(names))
        nodes.fill()
        nodes.redis(*(command("PUBLISH", channel, VALUE) for channel in (["news"] * 3 if verb == "PSUBSCRIBE" else names)))
        return clients * len(names)

    return count


def grant_until_refused(nodes: ChargedNodes, stack: contextlib.ExitStack, frame: bytes) -> None:
    def grant(link: Link) -> None:
        request = Request(frame * GRANTS_PER_PIPELINE, calls=GRANTS_PER_PIPELINE)
        with contextlib.suppress(Refused):
            while True:
                link.deadline = time.monotonic() + 60
                link.begin(request)
                link.finish(request)

    links = [connect(nodes, stack, "native", number) for number in range(GRANTING_CLIENTS)]
    with ThreadPoolExecutor(len(links)) as pool:
        list(pool.map(grant, links))
    nodes.fill()


def fail_over(nodes: ChargedNodes) -> None:
    """The next leader extends all leases and sessions, and the last one loads them."""
    leader = nodes.nodes[nodes.leader()]
    leader.kill()
    leader.start()
    nodes.wait_ready()


def leases(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
    """The list of all leases may be refused."""
    grant_until_refused(nodes, stack, native_frame(NATIVE["lease"], b"", struct.pack("<BQ", 1, LEASE_MS)))
    listing = etcd_request("grpc", "LeaseLeases", {})
    with contextlib.suppress(Failure):
        nodes.ask("grpc", nodes.leader(), listing)
    fail_over(nodes)
    return nodes.metrics(nodes.leader())["leases"]


def sessions(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
    grant_until_refused(nodes, stack, native_frame(NATIVE["session"], b"", struct.pack("<BH", 1, SESSION_SECONDS)))
    fail_over(nodes)
    return nodes.metrics(nodes.leader())["sessions"]


def members(nodes: ChargedNodes, stack: contextlib.ExitStack) -> int:
    """All learners stand still while large values and then keys fill the leader. They catch up together."""
    learners = nodes.nodes[VOTERS:]
    for learner in learners:
        learner.child.send_signal(signal.SIGSTOP)
    for _ in range(40):
        nodes.redis(command("SET large", b"v" * MIB))
    nodes.fill()
    for learner in learners:
        learner.child.send_signal(signal.SIGCONT)
    nodes.wait_ready()
    return len(nodes.nodes)


COUNTS: dict[str, Count] = {
    "watches": watches,
    "waiters": waiters,
    "subscriptions": subscriptions("SUBSCRIBE"),
    "patterns": subscriptions("PSUBSCRIBE"),
    "leases": leases,
    "sessions": sessions,
    "members": members,
}


def check(name: str, options: argparse.Namespace) -> str:
    with charged_nodes(options, options.mib, MEMBERS_MAX if name == "members" else 3) as nodes, contextlib.ExitStack() as stack:
        count = COUNTS[name](nodes, stack)
        if count == 0:
            raise Failure("the node has accepted none")
        nodes.serve_worker()
        nodes.note_peaks()
        nodes.check_peaks(options.mib)
        return f"{count:,}, with a peak of {max(nodes.peaks) // MIB} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_program_flags(parser)
    add_limit_flags(parser)
    parser.add_argument("--mib", type=int, default=256, help="the limit on each node's memory (default: 256)")
    parser.add_argument("--only", nargs="+", choices=COUNTS, default=list(COUNTS))
    options = parser.parse_args()
    enter_own_network()
    failures = 0
    for name in options.only:
        began = time.monotonic()
        try:
            result = check(name, options)
        except ERRORS as error:
            result = f"FAILED: {error}"
            failures += 1
        print(f"{name:14} {result} ({time.monotonic() - began:.0f} s)", flush=True)
    if failures:
        raise Failure(f"{failures} of {len(options.only)} counts have failed")


if __name__ == "__main__":
    run_main(main)
