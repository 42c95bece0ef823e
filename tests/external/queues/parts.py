"""The parts of run.py. Each prints its results, and returns whether they are as promised."""

import json
import random
import statistics
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Sequence
from dataclasses import astuple
from pathlib import Path

from apiserver import ApiServer
from measuring import progress
from processes import TIMEOUT_SECONDS, Scratch, output
from resp import call
from rounds import in_rounds, table
from servers import VOTERS, Cluster
from stores import ApexKV, Redis, Store
from workload import PROGRAMS, Workload, at_port, through_sentinels

ERRORS_SHOWN = 3


def report(title: str, workload: Workload) -> None:
    progress("")
    rows = [[app.name, *(f"{figure:,}" for figure in astuple(app.tally()))] for app in workload.applications]
    print(f"\n{title}\n")
    print(table(["", "confirmed", "errors", "lost", "repeated", "worker exits"], rows), end="")
    print_errors(workload)


def print_errors(workload: Workload) -> None:
    for app in workload.applications:
        for error, times in Counter(app.journal.errors).most_common(ERRORS_SHOWN):
            print(f"{app.name}, {times} times: {error[:200]}")
        if app.workers and (missing := app.journal.missing_jobs()):
            print(f"{app.name} has lost, first of all: {sorted(missing)[:10]}")


def start_at_home(cluster: Cluster, names: Sequence[str], options: Namespace) -> Workload:
    environment = at_port(cluster.ports[cluster.home])
    environment["QUEUE_ETCD_PORT"] = str(cluster.etcd_ports[cluster.home])
    if "kubernetes" in names:
        apiserver = ApiServer(options.kube_apiserver, cluster, cluster.home)
        apiserver.wait_ready()
        environment["QUEUE_KUBE_PORT"] = str(apiserver.port)
        environment["QUEUE_KUBE_TOKEN"] = apiserver.token
        environment["QUEUE_KUBE_CERTIFICATE"] = str(apiserver.certificate)
    return Workload(cluster.scratch, names, options.rate, environment)


def change_leaders(cluster: Cluster, names: Sequence[str], options: Namespace) -> bool:
    """Never kills the clients' node. The file faults.log says when each fault began, and the errors after it."""
    workload = start_at_home(cluster, names, options)
    chance = random.Random(options.seed)
    is_at_learner = cluster.home >= VOTERS
    faults: Counter[str] = Counter()
    longest = 0.0
    workload.flow(options.interval)
    for change in range(options.changes):
        progress(f"change {change + 1} of {options.changes}")
        fault = options.faults[change % len(options.faults)]
        if is_at_learner and fault == "kill":
            cluster.fail(cluster.follower(), fault, chance)
            faults["kill of a follower"] += 1
        while (leader := cluster.leader()) == cluster.home and fault == "kill":
            cluster.make_leader(cluster.follower())
            workload.flow(options.interval)
        began = time.strftime("%T", time.gmtime())
        seconds = cluster.fail(leader, fault, chance)
        workload.flow(options.interval * chance.uniform(0.5, 1.5))
        longest = max(longest, seconds)
        kind = f"{fault} of the clients' node" if leader == cluster.home else fault
        faults[kind] += 1
        errors = sum(len(app.journal.errors) for app in workload.applications)
        with (cluster.scratch.folder / "faults.log").open("a") as log:
            print(f"{began} node {leader}: {kind} for {seconds:.2f} s; {errors} errors so far", file=log)
    workload.finish(options.patience)
    title = f"ApexKV at a {'learner' if is_at_learner else 'surviving voter'}, {options.changes} changes of leader"
    kinds = ", ".join(f"{kind}: {times}" for kind, times in sorted(faults.items()))
    report(f"{title}\n{kinds}; the longest took {longest:.1f} s", workload)
    return all(app.tally().is_flawless() for app in workload.applications)


def at_voter(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    return change_leaders(Cluster(scratch, options.server), names, options)


def at_learner(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    return change_leaders(Cluster(scratch, options.server, learners=1), names, options)


def with_redelivery(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    """The clients' own node dies, so errors and repeats are expected. Each confirmed job must reach a worker."""
    cluster = Cluster(scratch, options.server)
    scratch.wait_for("pop-redelivery", lambda: call(cluster.ports[0], [["CONFIG", "SET", "pop-redelivery", "yes"]]))
    environment = {**through_sentinels(cluster.sentinel_ports), "QUEUE_RECOVERS": "yes"}
    workload = Workload(scratch, names, options.rate, environment)
    chance = random.Random(options.seed)
    for _ in range(options.kills):
        workload.flow(options.interval)
        cluster.fail(cluster.leader(), "kill", chance)
    workload.finish(options.patience)
    report(f"ApexKV through Sentinel, with redelivery, {options.kills} leaders killed", workload)
    passed = True
    for app in workload.applications:
        lost = app.journal.missing_jobs()
        dropped = lost & app.journal.numbers["dropped"].keys()
        if dropped:
            print(f"{app.name} itself has dropped {len(dropped)} of them, after a worker had received them")
        # kombu 5.7 raises an AttributeError when it restores unacknowledged jobs through a connection that it has closed.
        may_exit = app.name == "celery"
        if lost != dropped or (app.exits and not may_exit):
            passed = False
    return passed


def script_cpu_seconds(store: Store) -> float:
    """The CPU time of the thread that runs the leader's scripts."""
    threads = Path(f"/proc/{store.nodes[store.leader()].child.pid}/task").iterdir()
    thread = next(thread for thread in threads if (thread / "comm").read_text().strip() in ("executor", "redis-server"))
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


def compare_speed(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    """Measures the servers in turns, so that a temporary slowdown of the machine affects all."""
    stores = {"ApexKV": ApexKV(scratch, options.server.parent, server=options.server), "Redis": Redis(scratch, replicas=0)}
    if options.old:
        stores["old"] = ApexKV(scratch, options.server.parent, server=options.old / "apexkv")
    for store in stores.values():
        store.wait_ready()

    def measure(name: str) -> list[float]:
        store = stores[name]
        command = [*PROGRAMS["bullmq"].command, "speed", store.ports[store.leader()], options.jobs]
        before = script_cpu_seconds(store)
        rates = json.loads(output(command, timeout=TIMEOUT_SECONDS + options.jobs / 100, warns=True))
        return [*rates, (script_cpu_seconds(store) - before) * 1e6 / options.jobs]

    runs = in_rounds("bullmq", list(stores), options.rounds, measure)

    def cell(name: str, figure: int) -> str:
        ratio = statistics.median(ours[figure] / run[figure] for ours, run in zip(runs["ApexKV"], runs[name], strict=True))
        return f"{statistics.median(run[figure] for run in runs[name]):,.0f} ({ratio:.2f})"

    print(f"\nbullmq: medians of {options.rounds} rounds of {options.jobs} jobs, 50 at a time; in brackets, ApexKV divided by that")
    figures = ["jobs added per second", "jobs processed per second", "microseconds of the scripts' thread per job"]
    print(table(["", *stores], [[what, *(cell(name, figure) for name in stores)] for figure, what in enumerate(figures)]))
    return True
