"""Runs the applications in java/ and go/applications, while their servers fail.

An application connects to REDIS_URL or to ETCD_ENDPOINTS, with default settings unless FOLLOWS_RECIPES is set. It
repeats its checks until its standard input ends, and prints these lines:

    check NAME          at the start, for each check
    round NAME          after a round of a check
    error NAME: TEXT    if a call of the library has failed
    wrong TEXT          if something was lost, doubled, stale or held twice

Any other line after the start is a warning of the library.
"""

import os
import signal
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import dropwhile
from pathlib import Path

from building import JAVA_APPLICATIONS, go_program, java_program
from deployment import USER, Access, Deployment
from processes import HOST, Command, Process, Scratch, output
from resp import call
from rounds import table
from servers import VOTERS
from stores import Etcd

FOR_REDIS = ["spring", "redisson", "jedis", "asynq", "go-redis", "rueidis"]
FOR_ETCD = ["jetcd", "etcd"]
DATABASE = 3
FREEZE_SECONDS = 3
PAUSE_SECONDS = 4
REFERENCE_ROUNDS = 3
SHOWN_LINES = 4


def build(folder: Path, name: str) -> Command:
    return java_program(folder, name) if name in JAVA_APPLICATIONS else [go_program(folder, "applications"), name]


class Application:
    def __init__(self, scratch: Scratch, name: str, command: Command, environment: Mapping[str, str]) -> None:
        self.name = name
        standard_input, self.stopper = os.pipe()
        self.process = scratch.start(command, environment, standard_input)
        os.close(standard_input)
        scratch.wait_for(f"{name} to start", lambda: self.lines("round"))

    def lines(self, kind: str) -> list[str]:
        lines = self.process.log.read_text(errors="replace").split("\n")[:-1]
        if kind == "warning":
            running = dropwhile(lambda line: not line.startswith("check "), lines)
            return [line for line in running if not line.startswith(("check ", "round ", "error ", "wrong "))]
        return [line.removeprefix(f"{kind} ") for line in lines if line.startswith(f"{kind} ")]

    def rounds(self) -> Counter[str]:
        """Counts those that have failed too."""
        return Counter(self.lines("round") + [line.partition(":")[0] for line in self.lines("error")])

    def has_advanced(self, before: Counter[str]) -> bool:
        rounds = self.rounds()
        return all(rounds[check] > before[check] for check in self.lines("check"))


class Applications:
    def __init__(self, scratch: Scratch, commands: Mapping[str, Command], environment: Mapping[str, str]) -> None:
        self.scratch = scratch
        self.all = [Application(scratch, name, command, environment) for name, command in commands.items()]
        self.wait_for_a_round()

    def wait_for_a_round(self) -> None:
        rounds = [(application, application.rounds()) for application in self.all]
        for application, before in rounds:
            self.scratch.wait_for(f"a round of each check of {application.name}", partial(application.has_advanced, before))

    def finish(self, title: str, may_fail: bool = False) -> bool:
        """Returns whether all results were right, and whether no call has failed. A client of etcd may warn."""
        for application in self.all:
            os.close(application.stopper)
        rows = []
        passed = True
        details = []
        for application in self.all:
            self.scratch.wait_for(f"{application.name} to end", application.process.has_finished)
            found = {kind: application.lines(kind) for kind in ("round", "wrong", "error", "warning")}
            rows.append([application.name, *(f"{len(lines):,}" for lines in found.values())])
            harms = found["wrong"] + found["error"] + ([] if application.name in FOR_ETCD else found["warning"])
            details += [f"{application.name}: {line[:300]}" for line in harms[:SHOWN_LINES]]
            passed = passed and (may_fail or not harms)
        print(f"\n{title}\n")
        print(table(["", "rounds", "wrong results", "failed calls", "lines of warnings"], rows), *details, sep="\n", flush=True)
        return passed


def start_redis(scratch: Scratch, server: str) -> dict[str, str]:
    port = scratch.port()
    scratch.start([server, "--bind", HOST, "--port", port, "--dir", scratch.new_folder("redis"), "--save", "", "--requirepass", "secret"])
    scratch.wait_for("Redis", lambda: call(port, [["AUTH", "secret"]]))
    return {"REDIS_URL": f"redis://default:secret@{HOST}:{port}/{DATABASE}"}


def start_etcd(scratch: Scratch, server: str) -> dict[str, str]:
    etcd = Etcd(scratch, server)
    etcd.wait_ready()
    return {"ETCD_ENDPOINTS": ",".join(f"http://{HOST}:{port}" for port in etcd.etcd_ports)}


def on_reference(scratch: Scratch, commands: Mapping[str, Command], options: Namespace) -> bool:
    start = start_redis if options.family == "redis" else start_etcd
    applications = Applications(scratch, commands, start(scratch, options.reference))
    for _ in range(REFERENCE_ROUNDS):
        applications.wait_for_a_round()
    return applications.finish(f"On {options.family}")


def deploy(scratch: Scratch, options: Namespace) -> tuple[Deployment, dict[str, str]]:
    """Three nodes with TLS, and a proxy. Returns the environment of a confined user, and of a user of etcd's API."""
    cluster = Deployment(scratch, options.bin / "apexkv", Access.TLS_AND_LOGIN)
    port = scratch.port()
    cluster.start_proxy(port)
    secret = cluster.certs / "shop.secret"
    output([*cluster.client, "user", "add", "shop", "--database", DATABASE, "--secret-to", secret])
    output([*cluster.client, "config", "notify-keyspace-events", "Egx"])
    return cluster, {
        "REDIS_URL": f"redis://shop:{secret.read_text().strip()}@{HOST}:{port}/{DATABASE}",
        "ETCD_ENDPOINTS": ",".join(f"https://{HOST}:{etcd_port}" for etcd_port in cluster.etcd_ports),
        "ETCD_CA": str(cluster.ca),
        "ETCD_USER": USER,
        "ETCD_SECRET": cluster.secret,
    }


def freeze(nodes: Sequence[Process], seconds: float) -> None:
    for node in nodes:
        node.child.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    for node in nodes:
        node.child.send_signal(signal.SIGCONT)


def through_faults(scratch: Scratch, commands: Mapping[str, Command], options: Namespace) -> bool:
    """Each node suffers each fault, the leader last."""
    cluster, environment = deploy(scratch, options)
    applications = Applications(scratch, commands, environment)
    faults: list[Callable[[int], None]] = [
        lambda node: cluster.restart(node, kills=True),
        lambda node: freeze([cluster.nodes[node]], FREEZE_SECONDS),
        lambda node: cluster.restart(node, kills=False),
    ]
    for fault in faults * options.cycles:
        leader = cluster.leader()
        for step in range(1, VOTERS + 1):
            fault((leader + step) % VOTERS)
            cluster.wait_ready()
            applications.wait_for_a_round()
    return applications.finish(f"On ApexKV, through {len(faults) * VOTERS * options.cycles} kills, freezes and restarts")


def through_pauses(scratch: Scratch, commands: Mapping[str, Command], options: Namespace, follows_recipes: bool) -> bool:
    cluster, environment = deploy(scratch, options)
    if follows_recipes:
        environment["FOLLOWS_RECIPES"] = "yes"
    applications = Applications(scratch, commands, environment)
    for _ in range(3 * options.cycles):
        freeze(cluster.nodes, PAUSE_SECONDS)
        cluster.wait_ready()
        applications.wait_for_a_round()
    settings = "the manual's settings" if follows_recipes else "default settings"
    title = f"On ApexKV, through {3 * options.cycles} pauses of {PAUSE_SECONDS} s, with {settings}"
    return applications.finish(title, may_fail=not follows_recipes)
