#!/usr/bin/env python3
"""One client sends every command of every protocol to nodes that audit their memory.

It fails if a call allocates beyond its grant, if a grant does not return, or if a command has no successful call.
By default, each call goes to the leader in a heavy shape. The seed chooses further cases, in other shapes and forms, for a follower.
It also chooses some Redis calls that go through a proxy.
"""

import argparse
import contextlib
import random
import re
import time
from collections.abc import Sequence
from dataclasses import replace

from calls import ROLES, Case, add_filters, cases_of, chosen_calls, commands_without_call
from limited import ALL_COMMANDS, LEDGER_METRICS, Nodes, add_program_flags
from links import ERRORS, RedisLink, Request
from processes import Failure, Timeout, run_main, scratch_in
from shapes import SHAPES, Data

NODES = range(2)
OVERDRAFTS = "memory_overdrafts_total"
FLAGS = [*ALL_COMMANDS, "--request-timeout", "60s", "--segment-bytes", "16MiB"]
LOG_SECONDS = 0.3
FOLLOWER_SHARE = 0.35
PROXY_SHARE = 0.05
QUICK_SHAPES = ["inline", "inline+", "some", "few", "few+", "large", "large+", "names", "keys"]


class Audit:
    def __init__(self, nodes: Nodes, proxy_port: int) -> None:
        self.proxy_port = proxy_port
        self.nodes = nodes
        self.data = Data(nodes, SHAPES["tiny"])
        self.overdrafts = [0 for _ in NODES]
        self.log_offsets = [0 for _ in NODES]
        self.failures = 0

    def fail(self, text: str) -> None:
        self.failures += 1
        print(f"FAILED {text}", flush=True)

    def logged_sizes(self, node: int, count: int) -> list[int]:
        """The sizes of the latest overdrafts, largest first. The log may lag behind the metric, or drop lines."""
        sizes: list[int] = []

        def has_all() -> bool:
            with self.nodes.nodes[node].log.open("rb") as log:
                log.seek(self.log_offsets[node])
                lines = log.read().rpartition(b"\n")[0]
            self.log_offsets[node] += len(lines)
            sizes.extend(map(int, re.findall(rb"overdraft of (\d+) bytes", lines)))
            return len(sizes) >= count

        with contextlib.suppress(Timeout):
            self.nodes.scratch.wait_for("the log", has_all, LOG_SECONDS)
        return sorted(sizes, reverse=True)

    def check(self, what: str, nodes: Sequence[int] = NODES) -> None:
        """Blames `what` for all overdrafts and leaks since the last check."""
        for node in nodes:
            try:
                total = self.nodes.idle_metrics(node).get(OVERDRAFTS, 0)
            except Failure as failure:
                self.fail(f"{what}: {failure}")
                if any(process.child.poll() is not None for process in self.nodes.nodes):
                    raise Failure("a node has ended") from None
                continue
            if count := total - self.overdrafts[node]:
                self.overdrafts[node] = total
                sizes = ", ".join(map(str, self.logged_sizes(node, count)[:5]))
                self.fail(f"{what}: {count} overdrafts at the {self.nodes.status(node)['role']}, of {sizes or 'unknown'} bytes")

    def send(self, case: Case, request: Request) -> None:
        if case.role != "proxy":
            self.nodes.ask(case.call.protocol, self.nodes.with_role(case.role), request)
            return
        with RedisLink(self.proxy_port, "") as link:
            link.log_in()
            link.begin(request)
            link.finish(request)

    def run(self, case: Case) -> str:
        """Returns the outcome. A case that is not basic may be beyond a limit, and so may its fixtures."""
        outcome = "served"
        try:
            calls_before = self.nodes.own_calls
            self.data = self.data.reshaped(SHAPES[case.shape])
            request = case.call.build(self.data, case.form)
            if self.nodes.own_calls != calls_before:
                self.check(f"the fixtures for {case}", [self.nodes.last_leader])
            self.send(case, request)
        except ERRORS as error:
            outcome = f"{error!s:.160}"
            if case.is_basic() or isinstance(error, TimeoutError):
                self.fail(f"{case} has not succeeded: {outcome}")
        self.check(str(case), [self.nodes.last_leader] if case.role == "leader" else NODES)
        return outcome


def plan(options: argparse.Namespace) -> list[Case]:
    chance = random.Random(options.seed)
    cases = []
    for call in chosen_calls(options):
        if options.all or options.shape or options.form or options.role:
            cases += cases_of(call, options, options.all)
            continue
        cases.append(Case(call, call.quick_shape()))
        if chance.random() < FOLLOWER_SHARE:
            shape = "tiny" if call.heaviest == "tiny" else chance.choice(QUICK_SHAPES)
            cases.append(Case(call, shape, chance.choice(call.forms), "follower"))
    if not options.role and not options.without_ledger:
        share = 1 if options.all else PROXY_SHARE
        cases += [replace(case, role="proxy") for case in cases if case.role == "leader" and chance.random() < share]
    cases = [case for case in cases if case.role != "proxy" or case.call.protocol == "resp"]
    cases = [case for case in cases if chance.random() < options.share]
    # In this order, most fixtures serve many calls.
    return sorted(cases, key=lambda case: (case.shape, not case.call.is_plain_read))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add_program_flags(parser)
    add_filters(parser, (*ROLES, "proxy"))
    parser.add_argument("--verbose", action="store_true", help="print the outcome of each case")
    options = parser.parse_args()
    cases = plan(options)
    print(f"seed {options.seed}: {len(cases)} cases", flush=True)
    if not cases:
        raise Failure("the filters leave no case")
    with scratch_in(options.scratch_in) as scratch:
        nodes = Nodes(scratch, options.new, ["export APEXKV_AUDIT_MEMORY=1" for _ in NODES], FLAGS)
        if not options.without_ledger:
            nodes.require_metrics([*LEDGER_METRICS, OVERDRAFTS])
        audit = Audit(nodes, 0 if options.without_ledger else nodes.start_proxy(options.new))
        for name in commands_without_call(nodes):
            audit.fail(f"{name} has no call; add one to redis_calls.txt or calls.py in tests/memory")
        audit.check("the start")
        for case in cases:
            started = time.monotonic()
            outcome = audit.run(case)
            if options.verbose:
                print(f"{time.monotonic() - started:6.3f} s  {case}: {outcome}", flush=True)
        audit.check("the end")
    if audit.failures:
        raise Failure(f"{audit.failures} failures with seed {options.seed}")
    print("All cases have passed.")


if __name__ == "__main__":
    run_main(main)
