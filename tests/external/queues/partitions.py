"""The part `partitions`: the primary loses the other servers, while its clients still reach it."""

import contextlib
from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from cut_off import enter_own_network
from processes import HOST, Scratch, output
from resp import call
from restarts import PAUSE_SECONDS, RECOVERY_SECONDS, harms_of, report
from servers import Cluster, RedisWithSentinel
from workload import Workload, through_sentinels

CUT_SECONDS = 10
# Redis's servers and Sentinels dial from this address, so that the firewall can tell them from clients.
SERVERS = "127.0.0.2"


@contextlib.contextmanager
def without_leader(cluster: Cluster) -> Iterator[None]:
    cluster.network.isolate(cluster.leader())
    yield
    cluster.network.heal(breaks_connections=False)
    cluster.wait_ready()


@contextlib.contextmanager
def without_primary(redis: RedisWithSentinel) -> Iterator[None]:
    port = redis.ports[redis.leader()]
    rules = f"ip saddr {SERVERS} tcp dport {port} drop; ip daddr {SERVERS} tcp sport {port} drop"
    output(["nft", "-f", "-"], f"table ip cut {{ chain input {{ type filter hook input priority 0; {rules}; }}; }}\n")
    yield
    output(["nft", "delete", "table", "ip", "cut"])
    redis.scratch.wait_for("one primary", lambda: sum(map(redis.leads, range(len(redis.nodes)))) == 1)
    redis.wait_ready()


def through_cuts(title: str, workload: Workload, cut: Callable[[], contextlib.AbstractContextManager[None]], options: Namespace) -> bool:
    """Returns whether no program has suffered any harm."""
    for _ in range(options.cuts):
        with cut():
            workload.wait(CUT_SECONDS)
        workload.wait(PAUSE_SECONDS)
    stuck = workload.wait_for_progress(RECOVERY_SECONDS)
    workload.finish(options.patience)
    report(f"{title}, {options.cuts} cuts of {CUT_SECONDS} s", workload, stuck)
    return not any(harms_of(app, app in stuck) for app in workload.applications)


def on_both(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    enter_own_network()
    cluster = Cluster(scratch, options.server)
    port = scratch.port()
    endpoints = ",".join(map(cluster.address, range(len(cluster.nodes))))
    scratch.start([options.server, "proxy", "--endpoints", endpoints, "--listen", f"{HOST}:{port}"])
    scratch.wait_for("the proxy", lambda: call(port, [["PING"]]))
    workload = Workload(scratch, names, options.rate, {"QUEUE_URL": f"redis://{HOST}:{port}", "QUEUE_SENTINELS": ""})
    is_unharmed = through_cuts("ApexKV behind its proxy", workload, partial(without_leader, cluster), options)
    scratch.kill_all()

    redis = RedisWithSentinel(scratch, dials_from=SERVERS)
    workload = Workload(scratch, names, options.rate, through_sentinels(redis.sentinel_ports), copy="-redis")
    through_cuts("Redis through Sentinel", workload, partial(without_primary, redis), options)
    return is_unharmed
