#!/usr/bin/env python3
"""A crowd of clients sends every command of every protocol to three small nodes.

It fails if a node exceeds its memory, an empty node does not serve readers in turn, a refused call has an effect, a worker loses
a job, or a grant does not return. By default each call is sent in its heaviest shape. A large read gets a crowd of its own, at the
empty leader. The other calls, and some reads again, share crowds, for which the seed chooses the node, its state and the manner.
"""

import argparse
import contextlib
import functools
import itertools
import random
import re
import shutil
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from calls import NATIVE, ROLES, Call, Case, add_filters, cases_of, chosen_calls, commands_without_call, etcd_request
from limited import ALL_COMMANDS, KIB, LEDGER_METRICS, MIB, Nodes, add_limit_flags, add_program_flags, limited_nodes
from links import ERRORS, REPLY_SECONDS, Link, Refused, Request, Unknown, native_frame
from processes import Failure, run_main
from resp import command, script, transaction
from shapes import COSTLY_SHAPES, SHAPES, Data, batches

NODES = range(3)
PARTS = ("calls", "mixes", "effects", "streams", "recovery")
STATES = ("empty", "full")
# For each manner of the clients: the seconds after which they close their connections. Only `read` reads replies.
MANNERS = {"read": REPLY_SECONDS, "stall": 0.7, "hang-up": 0.1}
SECOND_TURNS = 0.3
SMALL_SHAPES = ("tiny", "inline+", "keys")
CALLS_TOGETHER = 8
# With a shorter timeout, many writes end with an unknown outcome, which cannot be checked.
EFFECTS_TIMEOUT = 5
# Long keys fill the index with few writes. They have a database of their own, so that no call lists them.
BALLAST_DATABASE, BALLAST_KEY_BYTES, BALLAST_BATCH = command("SELECT 2"), 8_000, 64
JOB_BYTES, WORKER_JOBS = 200 * KIB, 2
COPIED_MEMBERS, COPIED_MEMBER_BYTES = 2_000, 200
# The channel or key of the streams. The key leads the election `news`.
NEWS, NEWS_MIB = b"news/leader", 30
# More than the log retains, so that old segments are merged and a new node needs a snapshot.
CHURN_MIB = 300


def expect(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


@dataclass
class Client:
    protocol: str
    node: int
    request: Request
    manner: str = "read"
    keeps: bool = False
    link: Link | None = None
    # served, refused (no effect), unknown (an error that leaves the effect open), cut (by the node), or left.
    outcome: str = ""
    error: str = ""
    reply: bytes = b""
    seconds: float = 0

    def connect(self, nodes: Nodes) -> None:
        try:
            self.link = nodes.connect(self.protocol, self.node)
        except ERRORS as error:
            self.outcome, self.error = "refused", f"no connection: {error}"

    def finish(self, started: float) -> None:
        if not self.link:
            return
        with self.link as link:
            link.deadline = started + MANNERS[self.manner]
            if self.manner != "read":
                with contextlib.suppress(*ERRORS):
                    link.stall()
                self.outcome = "left"
                return
            try:
                self.reply = link.finish(self.request, self.keeps)
                self.outcome = "served"
            except ERRORS as error:
                self.outcome = {Refused: "refused", Unknown: "unknown", TimeoutError: "unanswered"}.get(type(error), "cut")
                self.error = str(error)
        self.seconds = time.monotonic() - started


@dataclass(frozen=True)
class Turn:
    """The cases that share a crowd. They have the same shape and role."""

    cases: Sequence[Case]
    state: str = "empty"
    manner: str = "read"


def flushes(call: Call) -> bool:
    """Such a call would delete the ballast and the jobs."""
    return "!everything" in call.label


def plan(options: argparse.Namespace, chance: random.Random) -> list[Turn]:
    states, manners = options.state or STATES, options.manner or list(MANNERS)
    together = options.together or (1 if options.command else CALLS_TOGETHER)
    turns = []
    shared = defaultdict(list)
    for case in [case for call in chosen_calls(options) for case in cases_of(call, options, options.all)]:
        is_large_read = case.call.is_plain_read and (together == 1 or case.shape not in SMALL_SHAPES)
        if options.all:
            turns += [Turn([case], *values) for values in itertools.product(states, manners)]
        elif is_large_read or flushes(case.call):
            turns.append(Turn([case], states[0], manners[0]))
        if not (options.all or flushes(case.call)) and (not is_large_read or chance.random() < SECOND_TURNS):
            # A follower only redirects most native calls.
            role = case.role if options.role or case.call.protocol == "native" else chance.choice(ROLES)
            shared[case.shape, role].append(replace(case, role=role))
    for cases in shared.values():
        turns += [Turn(batch, chance.choice(states), chance.choice(manners)) for batch in batches(cases, together)]
    turns = [turn for turn in turns if not (turn.state == "full" and flushes(turn.cases[0].call)) and chance.random() < options.share]
    return sorted(turns, key=lambda turn: (not all(case.call.is_plain_read for case in turn.cases), turn.cases[0].shape))


def describe(cases: Sequence[Case]) -> str:
    if len(cases) == 1:
        return str(cases[0])
    names = ", ".join(f"{case.call.protocol} {case.call.command}" for case in cases)
    return f"{names} [{cases[0].shape}, {cases[0].role}]"


def job_numbers(replies: bytes) -> list[int]:
    return list(map(int, re.findall(rb"job(\d+)", replies)))


def own_writes(key: bytes) -> dict[str, tuple[str, Callable[[bytes], Request]]]:
    """The ways in which a client can create its key, each with its protocol."""
    return {
        "SET": ("resp", lambda value: Request(command("SET", key, value))),
        "RPUSH": ("resp", lambda value: Request(command("RPUSH", key, value, "last"))),
        "MULTI": ("resp", lambda value: Request(transaction([command("SET", key, value), command("GET", key)]), calls=4)),
        "script": ("resp", lambda value: Request(script("redis.call('SET', ARGV[1], 1) return ARGV[2] .. ARGV[2]", key, value))),
        "native": ("native", lambda value: Request(native_frame(NATIVE["set"], key, value))),
        "etcd": ("json", lambda value: etcd_request("json", "Put", {"key": key, "value": value})),
    }


def streams() -> Iterator[tuple[str, str, Request]]:
    """The protocol, name and request of each call that is sent the later values of NEWS."""
    yield "resp", "SUBSCRIBE", Request(command("SUBSCRIBE", NEWS))
    yield "native", "WATCH", Request(native_frame(NATIVE["watch"], NEWS, bytes(25)))
    for protocol in ("grpc", "json"):
        yield protocol, "Watch", etcd_request(protocol, "Watch", {"create_request": {"key": NEWS}})
        yield protocol, "Observe", etcd_request(protocol, "Observe", {"name": b"news"})


class Crowd:
    def __init__(self, nodes: Nodes, options: argparse.Namespace, mib: int, pool: ThreadPoolExecutor) -> None:
        self.nodes, self.options, self.mib, self.pool = nodes, options, mib, pool
        self.data = Data(nodes, SHAPES["tiny"])
        self.state = "empty"
        self.timeout = options.timeout
        self.ballast_batches = 0
        self.clients: list[Client] = []
        self.failures: list[str] = []

    def ballast(self) -> list[bytes]:
        """The keys of the batch above the stored batches."""
        return [(b"%d:%d:" % (self.ballast_batches, number)).ljust(BALLAST_KEY_BYTES, b"k") for number in range(BALLAST_BATCH)]

    def fill(self) -> None:
        """Adds ballast until it is refused, if the nodes should be full."""
        with contextlib.suppress(Refused):
            while self.state == "full" and not self.nodes.casualties(self.mib):
                with contextlib.suppress(Unknown):
                    self.nodes.redis(BALLAST_DATABASE, command("MSET", *(word for key in self.ballast() for word in (key, 1))))
                    self.ballast_batches += 1

    def with_room(self, load: Callable[[], object]) -> None:
        """Repeats `load` until it succeeds. Each refusal for lack of room costs a little ballast."""

        def attempt() -> bool:
            try:
                load()
            except Refused as refusal:
                for _ in range(min(self.ballast_batches, 4) if re.search("OOM|space exceeded", str(refusal)) else 0):
                    self.ballast_batches -= 1
                    self.nodes.redis(BALLAST_DATABASE, command("DEL", *self.ballast()))
                raise
            return True

        self.nodes.scratch.wait_for("the fixtures", attempt, 60)

    def requests(self, cases: Sequence[Case]) -> list[Request]:
        """Loads the fixtures. All cases have the same shape."""
        requests: list[Request] = []

        def load() -> None:
            self.data = self.data.reshaped(SHAPES[cases[0].shape])
            requests[:] = [case.call.build(self.data, case.form) for case in cases]

        self.with_room(load)
        return requests

    def send(self, clients: list[Client], workers: Sequence[Client] = (), meanwhile: Callable[[], None] = lambda: None) -> None:
        self.fill()
        self.clients = clients
        # The workers come last, when the memory is shortest.
        everyone = [*clients, *workers]
        list(self.pool.map(lambda client: client.connect(self.nodes), everyone))
        started = time.monotonic()
        for client in everyone:
            if client.link:
                client.link.begin(client.request)
        try:
            meanwhile()
        finally:
            list(self.pool.map(lambda client: client.finish(started), everyone))
        expect(all(client.outcome != "unanswered" for client in everyone), f"a client got no reply within {REPLY_SECONDS:.0f} s")
        self.wait_idle()

    def wait_idle(self) -> None:
        for node in NODES:
            self.nodes.idle_metrics(node)

    def read(self, *commands: bytes) -> bytes:
        """For commands that are safe to repeat."""
        return self.nodes.scratch.wait_for("a reply", lambda: self.nodes.redis(*commands))

    @contextlib.contextmanager
    def workers(self, node: int, count: int) -> Iterator[list[Client]]:
        """Yields clients that pop one job each. Afterwards each job must be with one worker, or still in the queue."""
        self.read(command("DEL jobs"))
        push = "if redis.call('LLEN', 'jobs') == 0 + ARGV[1] then redis.call('RPUSH', 'jobs', ARGV[2]) end"
        for number in range(count):
            self.with_room(functools.partial(self.nodes.redis, script(push, number, (b"job%d" % number).ljust(JOB_BYTES))))
        pops = itertools.cycle([command("LPOP jobs"), command("BRPOP jobs 1"), script("return redis.call('LPOP', 'jobs')")])
        workers = [Client("resp", node, Request(next(pops)), keeps=True) for _ in range(count)]
        yield workers
        found = [number for worker in workers for number in job_numbers(worker.reply)]
        if len(found) < count:
            found += job_numbers(self.read(*(command("LPOP jobs") for _ in range(count))))
        expect(len(found) == len(set(found)), "a job was delivered twice")
        lost = count - len(found) - sum(worker.outcome == "unknown" for worker in workers)
        expect(lost <= 0, f"{lost} jobs are lost; the workers got {set(worker.error for worker in workers)}")

    def take_turn(self, turn: Turn) -> None:
        first = turn.cases[0]
        calls = itertools.cycle(zip(turn.cases, self.requests(turn.cases), strict=True))
        node = self.nodes.with_role(first.role)
        drawn = itertools.islice(calls, self.options.clients)
        clients = [Client(case.call.protocol, node, request, turn.manner) for case, request in drawn]
        with self.workers(node, 0 if flushes(first.call) else WORKER_JOBS) as workers:
            self.send(clients, workers)
        if (turn.state, turn.manner) == ("empty", "read") and all(case.call.is_plain_read for case in turn.cases):
            self.expect_served(clients)

    def expect_served(self, clients: list[Client]) -> None:
        """On a slow machine, the clients at the end of the queue may reach their timeout."""
        failed = [client for client in clients if client.outcome != "served"]
        if not failed:
            return
        first = min(failed, key=lambda client: client.seconds)
        try:
            self.nodes.ask(first.protocol, first.node, first.request)
        except (Refused, Unknown):
            # The crowd is not the cause, as with a call that is beyond a limit.
            return
        if early := [client for client in failed if client.seconds < 0.9 * self.timeout]:
            raise Failure(f"{len(early)} readers failed before their timeout: {first.error:.120}")
        expect(len(failed) < len(clients), "no reader was served")

    def mix(self, cases: list[Case], chance: random.Random) -> None:
        requests = self.requests(cases)
        node = self.nodes.with_role(cases[0].role)
        drawn = chance.choices(list(zip(cases, requests, strict=True)), k=self.options.clients)
        manners = self.options.manner or list(MANNERS)
        with self.workers(node, WORKER_JOBS) as workers:
            self.send([Client(case.call.protocol, node, request, chance.choice(manners)) for case, request in drawn], workers)

    def own_keys(self, role: str) -> None:
        node = self.nodes.with_role(role)
        keys = [b"own:%s:%s:%d" % (self.state.encode(), role.encode(), number) for number in range(self.options.clients)]
        ways = list(itertools.islice(itertools.cycle(own_writes(b"")), len(keys)))
        writes = [own_writes(key)[way] for key, way in zip(keys, ways, strict=True)]
        clients = [Client(protocol, node, build(b"v" * 900 * KIB)) for protocol, build in writes]
        self.send(clients)
        counts = self.read(*(command("EXISTS", key) for key in keys)).split()
        self.read(command("DEL", *keys))
        for way, client, count in zip(ways, clients, counts, strict=True):
            expect(client.outcome != "served" or count == b":1", f"an acknowledged write by {way} is lost")
            expect(client.outcome != "refused" or count == b":0", f"a write by {way} took effect despite: {client.error}")

    def own_copies(self) -> None:
        """Copies of one set fill the index. A smaller copy then passes it, while the replaced one still awaits its collector."""
        members = [(b"%d" % number).ljust(COPIED_MEMBER_BYTES) for number in range(COPIED_MEMBERS)]
        self.read(command("SADD original", *members))
        copies: list[str] = []
        with contextlib.suppress(Refused):
            while not self.nodes.casualties(self.mib):
                copies.append(f"copy:{len(copies)}")
                self.nodes.redis(command("SUNIONSTORE", copies[-1], "original"))
        self.read(command("SREM original", members[0]))
        leader = self.nodes.leader()
        replacements = [command("SUNIONSTORE", copy, "original") for copy in copies]
        pipelines = batches(replacements, 1 + len(copies) // self.options.clients)
        self.send([Client("resp", leader, Request(b"".join(pipeline), calls=len(pipeline))) for pipeline in pipelines])
        self.read(command("DEL original", *copies))

    def listeners(self, protocol: str, request: Request, role: str) -> None:
        """The clients open a stream, and read none of the large values that follow."""
        self.with_room(lambda: self.nodes.etcd("kv/put", key=NEWS, value=b"first"))
        node = self.nodes.with_role(role)
        # A full node of 256 MiB admits under 300 connections, and the writer needs one. Once their sockets have filled, 200
        # clients leave none, so the node must close one of them.
        count = self.options.clients if self.state == "empty" else self.options.clients * 2 // 3

        def open_streams() -> int:
            if protocol != "resp":
                return self.nodes.metrics(node)["watches"]
            return int(self.nodes.ask("resp", node, Request(command("PUBSUB NUMSUB", NEWS))).rsplit(b":")[-1])

        def announce() -> None:
            # A full node may refuse streams and values.
            if self.state == "empty":
                self.nodes.scratch.wait_for("all streams", lambda: open_streams() >= count)
            taken = 0
            for _ in range(NEWS_MIB):
                with contextlib.suppress(Refused, Unknown):
                    self.nodes.redis(command("PUBLISH" if protocol == "resp" else "SET", NEWS, bytes(MIB)))
                    taken += 1
            expect(taken == NEWS_MIB or self.state == "full", f"the stalled clients leave room for only {taken} values")

        self.send([Client(protocol, node, request, "stall") for _ in range(count)], meanwhile=announce)

    def many_workers(self, role: str) -> None:
        with self.workers(self.nodes.with_role(role), self.options.clients) as workers:
            self.send(workers)
        expect(any(worker.outcome == "served" for worker in workers), "no worker got a job")

    def merge(self) -> None:
        before = [self.nodes.metrics(node)["merges_total"] for node in NODES]
        churn = [command("SET churn", b"x" * MIB)] * 4
        for _ in range(CHURN_MIB // len(churn)):
            self.with_room(lambda: self.nodes.redis(*churn))

        def have_merged() -> bool:
            self.with_room(lambda: self.nodes.redis(*churn))
            return all(self.nodes.metrics(node)["merges_total"] > before[node] for node in NODES)

        self.nodes.scratch.wait_for("merges", have_merged)

    def replace_a_node(self) -> None:
        self.fill()
        node = self.nodes.follower()
        self.nodes.nodes[node].kill()
        shutil.rmtree(self.nodes.folders[node])
        self.nodes.nodes[node].start()
        self.nodes.wait_ready()

    def restart(self) -> None:
        count = (BALLAST_DATABASE, command("DBSIZE"), command("SELECT 0"), command("STRLEN churn"))
        before = self.read(*count)
        self.start_again(NODES)
        expect(self.read(*count) == before, "keys are lost")

    def start_again(self, nodes: Sequence[int]) -> None:
        for node in nodes:
            self.nodes.nodes[node].kill()
        for node in nodes:
            self.nodes.nodes[node].start()
        self.nodes.wait_ready()

    def set_timeout(self, seconds: float) -> None:
        if seconds == self.timeout:
            return
        self.timeout = seconds
        for process in self.nodes.nodes:
            process.command[process.command.index("--request-timeout") + 1] = f"{seconds * 1000:.0f}ms"
        self.step(f"restart with a timeout of {seconds} s", self.restart)

    def step(self, name: str, action: Callable[[], None]) -> None:
        """Runs and reports one step. The next step gets running nodes even if this one fails."""
        nodes = self.nodes
        self.clients = []
        started = time.monotonic()
        problems = []
        try:
            action()
            self.wait_idle()
        except ERRORS as error:
            problems.append(str(error))
        casualties = nodes.casualties(self.mib)
        peaks, nodes.peak_bytes = nodes.peak_bytes, [0 for _ in NODES]
        for node in casualties:
            code = nodes.nodes[node].child.poll()
            problems.insert(0, f"node {node} took {peaks[node] // MIB} MiB" + (f", and ended with {code}" if code else ""))
        outcomes = Counter(client.outcome for client in self.clients)
        counts = (max(peaks) // MIB, outcomes["served"], outcomes["refused"], outcomes["unknown"], outcomes["cut"])
        print("".join(f"{count:8}" for count in counts) + f"{time.monotonic() - started:8.1f}  {self.state}: {name}", flush=True)
        if self.options.verbose:
            for text, count in Counter(client.error[:140] for client in self.clients if client.error).most_common(3):
                print(f"{count:24} times: {text}")
        if problems:
            print(f"FAILED: {'; '.join(problems)}", flush=True)
            self.failures.append(f"{self.mib} MiB, {self.state}: {name}: {problems[0]:.200}")
        if casualties:
            self.start_again(casualties)
            nodes.peak_bytes = [0 for _ in NODES]

    def mixes(self, chance: random.Random) -> None:
        calls = [call for call in chosen_calls(self.options) if call.heaviest != "tiny" and not flushes(call)]
        shapes = self.options.shape or [shape for shape in SHAPES if shape not in [*COSTLY_SHAPES, "tiny", "keys+"]]
        for _ in range(self.options.mixes if calls else 0):
            shape, role = chance.choice(shapes), chance.choice(self.options.role or ROLES)
            cases = [Case(call, shape, chance.choice(call.forms), role) for call in chance.choices(calls, k=CALLS_TOGETHER)]
            self.step(f"a mix of {describe(cases)}", functools.partial(self.mix, cases, random.Random(chance.random())))

    def run(self, parts: Sequence[str]) -> None:
        options = self.options
        turns = plan(options, random.Random(options.seed)) if "calls" in parts else []
        expect(turns or list(parts) != ["calls"], "the filters leave no case")
        for state in sorted(options.state or STATES):
            if "calls" in parts or "mixes" in parts:
                self.set_timeout(options.timeout)
            self.state = state
            own_turns = [turn for turn in turns if turn.state == state]
            if state == "full" and (own_turns or list(parts) != ["calls"]):
                self.step("fill", self.fill)
            for turn in own_turns:
                self.step(f"{describe(turn.cases)} {turn.manner}", functools.partial(self.take_turn, turn))
            if "mixes" in parts:
                self.mixes(random.Random(f"{options.seed} {state}"))
            if "effects" in parts:
                self.set_timeout(max(options.timeout, EFFECTS_TIMEOUT))
                for role in options.role or ROLES:
                    self.step(f"each client writes its own key [{role}]", functools.partial(self.own_keys, role))
                    self.step(f"each client pops a job [{role}]", functools.partial(self.many_workers, role))
                if state == "empty":
                    self.step("each client replaces its own collection", self.own_copies)
            if "streams" in parts:
                for role, (protocol, name, request) in itertools.product(options.role or ROLES, streams()):
                    self.step(f"no client reads its {protocol} {name} [{role}]", functools.partial(self.listeners, protocol, request, role))
        if "recovery" in parts:
            for action in (self.merge, self.replace_a_node, self.restart):
                self.step(action.__name__.replace("_", " "), action)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_program_flags(parser)
    add_limit_flags(parser)
    add_filters(parser)
    add = parser.add_argument
    add("--mib", nargs="+", type=int, default=[256, 1024], help="the memory of a node (default: 256 1024)")
    add("--part", nargs="+", choices=PARTS, help="default: all, but only the calls with --command")
    add("--state", nargs="+", choices=STATES, help="of the nodes' index")
    add("--manner", nargs="+", choices=list(MANNERS), help="what the clients do after their request")
    add("--clients", type=int, default=300, help="default: 300")
    add("--together", type=int, metavar="CALLS", help=f"how many calls share a crowd (default: {CALLS_TOGETHER}, but 1 with --command)")
    add("--mixes", type=int, default=4, help="the number of mixes in each state (default: 4)")
    add("--timeout", type=float, default=1, metavar="SECONDS", help="the nodes' timeout for requests, which bounds a step (default: 1)")
    add("--verbose", action="store_true", help="print the most common errors of each step")
    options = parser.parse_args()
    flags = [*ALL_COMMANDS, "--request-timeout", f"{options.timeout * 1000:.0f}ms"]
    failures = []
    for mib in options.mib:
        print(f"seed {options.seed}, {mib} MiB\npeak MiB  served refused unknown     cut seconds", flush=True)
        with ThreadPoolExecutor(options.clients + WORKER_JOBS) as pool, limited_nodes(options, options.new, 3, mib, flags) as nodes:
            if not options.without_ledger:
                nodes.require_metrics(LEDGER_METRICS)
            failures += [f"{name} has no call" for name in commands_without_call(nodes)]
            crowd = Crowd(nodes, options, mib, pool)
            try:
                crowd.run(options.part or (PARTS[:1] if options.command else PARTS))
            except ERRORS as error:
                failures.append(f"{mib} MiB: the run cannot go on: {error}")
            failures += crowd.failures
    expect(not failures, "\n  ".join([f"{len(failures)} failures with seed {options.seed}:", *failures]))
    print("All steps have passed.")


if __name__ == "__main__":
    run_main(main)
