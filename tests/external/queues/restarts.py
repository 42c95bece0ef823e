"""The parts of run.py that restart or kill all nodes in turn, so that each client loses its own server."""

import random
import re
import socket
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Iterator, Sequence, Set
from dataclasses import dataclass

from deployment import Access, Deployment
from measuring import progress
from parts import print_errors
from processes import HOST, Scratch
from rounds import table
from servers import VOTERS, RedisWithSentinel
from stores import Store
from workload import Application, Workload, through_sentinels

JOB_QUEUES = ["bullmq", "celery", "rq", "sidekiq"]
COUNTERS = ["redis-py", "redis-py-pipelines", "ioredis", "node-redis"]
SUBSCRIBERS = ["subscriber", "redis-py-subscriber", "ioredis-subscriber", "node-redis-subscriber"]
# The rows of docs/benchmarks.md.
SUMS = {"all job queues": JOB_QUEUES, "all counters": COUNTERS, "all subscribers": SUBSCRIBERS}
# Between two restarts, plus up to a second. HAProxy takes a node back after two checks.
PAUSE_SECONDS = 2
# A program that has not recovered within this time after the last restart is stuck.
RECOVERY_SECONDS = 60
HARMS = ["failed calls", "logged errors", "lost", "repeated", "worker exits", "stuck"]


@dataclass(frozen=True)
class Limit:
    """What a library suffers although its connection is closed between commands."""

    harms: Set[str]
    # Each logged error must match this pattern.
    message: str = ""


# docs/without-proxy.md or --help lists each. Subscribers and blocked workers get no MOVING, so they notice the close.
KNOWN_LIMITS = {
    # When it reconnects, a worker requeues the jobs that it has started but not yet acknowledged.
    "celery": Limit({"logged errors", "repeated"}, "Connection to broker lost|worker_cancel_long_running_tasks_on_connection_loss"),
    # After MOVING, redis-py restores its own socket timeout, which is shorter than RQ's blocking pops.
    "rq": Limit({"logged errors"}, "(Connection closed by server|Timeout reading from).* retrying in"),
    "subscriber": Limit({"lost", "worker exits"}),
    "redis-py-subscriber": Limit({"lost"}),
    "ioredis-subscriber": Limit({"lost"}),
    "node-redis-subscriber": Limit({"lost", "logged errors"}, "Socket closed unexpectedly"),
}


def in_turn(store: Store) -> Iterator[int]:
    """All nodes, the leader last, again and again."""
    while True:
        leader = store.leader()
        for step in range(1, VOTERS + 1):
            yield (leader + step) % VOTERS


def harms_of(app: Application, is_stuck: bool) -> Counter[str]:
    tally = app.tally()
    failed = app.journal.events["unconfirmed"]
    figures = [failed, tally.errors - failed, tally.lost, tally.repeated, tally.exits, int(is_stuck)]
    return Counter({harm: figure for harm, figure in zip(HARMS, figures, strict=True) if figure})


def verdict_of(app: Application, harms: Counter[str]) -> str:
    if not harms:
        return "flawless"
    if harms["repeated"] > harms["logged errors"]:
        return "HARMED"
    limit = KNOWN_LIMITS.get(app.name)
    if limit and harms.keys() <= limit.harms and all(re.search(limit.message, error) for error in app.journal.errors):
        return "known limit"
    return "HARMED"


def verdict_after_close(_: Application, harms: Counter[str]) -> str:
    if harms["lost"] or harms["repeated"] or harms["stuck"]:
        return "HARMED"
    return "reconnects" if harms else "flawless"


def report(
    title: str, workload: Workload, stuck: Sequence[Application], judge: Callable[[Application, Counter[str]], str] = verdict_of
) -> bool:
    """Returns whether all harm is known."""
    harms = {app: harms_of(app, app in stuck) for app in workload.applications}
    verdicts = {app: judge(app, harms[app]) for app in workload.applications}

    def cells(applications: Sequence[Application]) -> list[str]:
        figures = [sum(app.tally().confirmed for app in applications)]
        figures += [sum(harms[app][harm] for app in applications) for harm in HARMS]
        return [f"{figure:,}" for figure in figures]

    rows = [[app.name, *cells([app]), verdict] for app, verdict in verdicts.items()]
    for group, names in SUMS.items():
        if members := [app for app in workload.applications if app.name in names]:
            rows.append([group, *cells(members), ""])
    progress("")
    print(f"\n{title}\n")
    print(table(["", "confirmed", *HARMS, "verdict"], rows), end="")
    print_errors(workload)
    return "HARMED" not in verdicts.values()


def restart_all(title: str, store: Deployment | RedisWithSentinel, workload: Workload, options: Namespace, kills: bool) -> bool:
    """Returns whether all harm is known. The file restarts.log says when each restart began, and the errors after it."""
    chance = random.Random(options.seed)
    nodes = in_turn(store)
    started = time.monotonic()
    for restart in range(options.restarts):
        progress(f"restart {restart + 1} of {options.restarts}")
        node = next(nodes)
        began = time.time()
        store.restart(node, kills)
        seconds = time.time() - began
        workload.flow(PAUSE_SECONDS)
        workload.wait(started + (restart + 1) * options.period - time.monotonic())
        time.sleep(chance.random())
        errors = {app.name: len(app.journal.errors) for app in workload.applications if app.journal.errors}
        with (store.scratch.folder / "restarts.log").open("a") as log:
            print(f"{time.strftime('%T', time.gmtime(began))} node {node}, {seconds:.1f} s; errors so far: {errors}", file=log)
    duration = time.monotonic() - started
    stuck = workload.wait_for_progress(RECOVERY_SECONDS)
    workload.finish(options.patience)
    return report(f"{title}, {options.restarts} {'kills' if kills else 'restarts'} in {duration:.0f} s", workload, stuck)


def behind_haproxy(scratch: Scratch, names: Sequence[str], options: Namespace, access: Access = Access.OPEN, kills: bool = False) -> bool:
    port = scratch.port()
    etcd_port = scratch.port()
    cluster = Deployment(scratch, options.server, access, balancer_port=port)
    cluster.start_haproxy(port, cluster.ports)
    cluster.start_haproxy(etcd_port, cluster.etcd_ports)
    environment = {**cluster.client_environment(port), "QUEUE_ETCD_PORT": str(etcd_port), "no_grpc_proxy": HOST}
    workload = Workload(scratch, names, options.rate, environment)
    title = "ApexKV behind HAProxy, with TLS" if cluster.uses_tls else "ApexKV behind HAProxy"
    is_unharmed = restart_all(title, cluster, workload, options, kills)
    return is_unharmed or kills


def behind_proxy(scratch: Scratch, names: Sequence[str], options: Namespace, kills: bool = False) -> bool:
    cluster = Deployment(scratch, options.server, Access.OPEN)
    port = scratch.port()
    cluster.start_proxy(port)
    workload = Workload(scratch, names, options.rate, cluster.client_environment(port))
    is_unharmed = restart_all("ApexKV behind its proxy", cluster, workload, options, kills)
    return is_unharmed and not any(harms_of(app, is_stuck=False) for app in workload.applications)


def behind_restarting_proxy(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    """The libraries see their connections end, so they may log errors. A call that has failed must have had no effect."""
    cluster = Deployment(scratch, options.server, Access.TLS_AND_LOGIN)
    port = scratch.port()
    listener = scratch.port_claims.enter_context(socket.create_server((HOST, port)))
    proxy = cluster.start_proxy(port, {"APEXKV_STOP_TIME": "0s"}, listener)
    workload = Workload(scratch, names, options.rate, cluster.client_environment(port, is_proxy=True))
    chance = random.Random(options.seed)
    for restart in range(options.restarts):
        progress(f"restart {restart + 1} of {options.restarts}")
        proxy.stop()
        proxy.start()
        workload.flow(PAUSE_SECONDS + chance.random())
    stuck = workload.wait_for_progress(RECOVERY_SECONDS)
    workload.finish(options.patience)
    return report(f"ApexKV, {options.restarts} restarts of its proxy", workload, stuck, verdict_after_close)


def on_redis(scratch: Scratch, names: Sequence[str], options: Namespace, kills: bool = False) -> bool:
    redis = RedisWithSentinel(scratch)
    workload = Workload(scratch, names, options.rate, through_sentinels(redis.sentinel_ports))
    restart_all("Redis through Sentinel", redis, workload, options, kills)
    return True
