"""The parts of run.py in which one idle worker of each library waits at a node that cannot serve it."""

import contextlib
import subprocess
import time
from argparse import Namespace
from collections.abc import Sequence

from deployment import Access, Deployment
from measuring import progress
from processes import Scratch, Timeout
from rounds import table
from workload import Application

OUTAGE_SECONDS = 30
# Longer than the request timeout, so that the first node to start has to refuse requests.
ALONE_SECONDS = 10
# A worker acknowledges its last job within this time. A write in flight at the start of an outage gets UNKNOWN.
SETTLE_SECONDS = 1


def others(cluster: Deployment, home: int) -> list[int]:
    return [node for node in range(len(cluster.nodes)) if node != home]


def lose_majority(cluster: Deployment, home: int) -> None:
    for node in others(cluster, home):
        cluster.nodes[node].kill()
    time.sleep(OUTAGE_SECONDS)
    for node in others(cluster, home):
        cluster.nodes[node].start()


def restart_home(cluster: Deployment, home: int) -> None:
    cluster.restart(home, kills=False)


def restart_cluster(cluster: Deployment, home: int) -> None:
    for node in [home, *others(cluster, home)]:
        cluster.stop(node)
    cluster.nodes[home].start()
    time.sleep(ALONE_SECONDS)
    for node in others(cluster, home):
        cluster.nodes[node].start()


OUTAGES = {
    f"no leader for {OUTAGE_SECONDS} s": lose_majority,
    "their node restarts": restart_home,
    "the cluster restarts": restart_cluster,
}


def run_next_jobs(scratch: Scratch, app: Application, patience: float) -> str:
    """Sends a few jobs from a new producer, and returns what became of the worker."""
    before = app.journal.events.copy()
    exits = app.exits

    def new(event: str) -> int:
        app.supervise()
        return app.journal.events[event] - before[event]

    producer = scratch.start([*app.program.command, "produce"], app.environment, subprocess.PIPE)
    scratch.wait_for(f"a job for {app.name}", lambda: new("sent"))
    assert producer.child.stdin
    producer.child.stdin.close()
    scratch.wait_for("the producer to end", producer.has_finished)
    with contextlib.suppress(Timeout):
        scratch.wait_for("the jobs", lambda: new("done") >= new("sent"), patience)
    if app.exits > exits:
        return "EXITED"
    return "works" if new("done") >= new("sent") else "STUCK"


def through_outages(scratch: Scratch, names: Sequence[str], options: Namespace, access: Access = Access.OPEN) -> bool:
    cluster = Deployment(scratch, options.server, access)
    home = cluster.follower()
    applications = [Application(scratch, name, options.rate, cluster.client_environment(cluster.ports[home])) for name in names]
    for app in applications:
        app.start_workers(scratch, count=1)

    def outcomes() -> list[str]:
        return [run_next_jobs(scratch, app, options.patience) for app in applications]

    rows = {"at first": outcomes()}
    for title, outage in OUTAGES.items():
        progress(title)
        time.sleep(SETTLE_SECONDS)
        outage(cluster, home)
        cluster.wait_ready()
        rows[title] = outcomes()
    progress("")
    print(f"\nWorkers {'with' if cluster.login else 'without'} a login\n")
    print(table(["", *names], [[title, *row] for title, row in rows.items()]), end="")
    return all(outcome == "works" for row in rows.values() for outcome in row)
