"""The part `cut-off`: the machine of idle workers loses its network, while another machine pushes jobs."""

import contextlib
import os
import time
from argparse import Namespace
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import redis  # type: ignore[import-not-found]
from deployment import USER, Access, Deployment
from processes import HOST, LIBC, Failure, Scratch, output
from redis.backoff import NoBackoff  # type: ignore[import-not-found]
from redis.retry import Retry  # type: ignore[import-not-found]
from rounds import table
from stores import Redis

CLONE_NEWNET = 0x40000000
CUT_SECONDS = 40
# Before and after the leader can have noticed the cut.
PUSH_SECONDS = (0.5, 20)
JOBS_PER_PUSH = 5
JOBS = JOBS_PER_PUSH * len(PUSH_SECONDS)
# TCP may pause about as long as the cut has lasted.
WAIT_SECONDS = 3 * CUT_SECONDS


def enter_own_network() -> None:
    """From now on, this thread and its children have a loopback interface and a firewall of their own."""
    if LIBC.unshare(CLONE_NEWNET) != 0:
        raise Failure(f"the part cut-off needs root, and runs as user {os.getuid()}")
    output(["ip", "link", "set", "lo", "up"])


@contextlib.contextmanager
def dropping(ports: Sequence[int], spared_port: int) -> Iterator[None]:
    """Drops the packets of the servers' `ports`, except on the connection from `spared_port`."""
    listed = ", ".join(map(str, ports))
    rules = [f"tcp {side} {spared_port} accept" for side in ("sport", "dport")]
    rules += [f"tcp {side} {{ {listed} }} drop" for side in ("sport", "dport")]
    chain = "; ".join(["type filter hook input priority 0", *rules])
    output(["nft", "-f", "-"], f"table ip cut {{ chain input {{ {chain}; }}; }}\n")
    try:
        yield
    finally:
        output(["nft", "delete", "table", "ip", "cut"])


def connect(port: int, **settings: Any) -> Any:
    """A library that sends nothing twice, on one connection."""
    return redis.Redis(HOST, port, socket_timeout=WAIT_SECONDS, retry=Retry(NoBackoff(), 0), single_connection_client=True, **settings)


def pop_one(worker: Any) -> bool:
    try:
        return bool(worker.brpop("jobs", 0))
    except redis.RedisError:
        return False


def count_jobs(scratch: Scratch, workers: Sequence[Any], producer: Any, ports: Sequence[int]) -> tuple[int, int]:
    """Returns how many jobs have reached a worker, and how many are still in the queue."""
    with ThreadPoolExecutor(len(workers)) as threads:
        pops = [threads.submit(pop_one, worker) for worker in workers]
        scratch.wait_for("the workers to block", lambda: producer.info("clients")["blocked_clients"] == len(workers))
        with dropping(ports, int(producer.client_info()["addr"].rsplit(":", 1)[1])):
            began = time.monotonic()
            for seconds in PUSH_SECONDS:
                time.sleep(max(0, began + seconds - time.monotonic()))
                producer.lpush("jobs", *range(JOBS_PER_PUSH))
            time.sleep(max(0, began + CUT_SECONDS - time.monotonic()))
    return sum(pop.result() for pop in pops), producer.llen("jobs")


def cut_off(scratch: Scratch, _: Sequence[str], options: Namespace) -> bool:
    enter_own_network()
    cluster = Deployment(scratch, options.server, Access.TLS_AND_LOGIN, has_slow_disks=False)
    proxy_port = scratch.port()
    cluster.start_proxy(proxy_port)
    login = {"username": USER, "password": cluster.secret}
    producer = connect(cluster.ports[cluster.leader()], ssl=True, ssl_ca_certs=str(cluster.ca), **login)
    ours = count_jobs(scratch, [connect(proxy_port, **login) for _ in range(JOBS)], producer, cluster.ports)
    port = Redis(scratch, replicas=0).ports[0]
    theirs = count_jobs(scratch, [connect(port) for _ in range(JOBS)], connect(port), [port])

    rows = [[name, *map(str, counts), str(JOBS - sum(counts))] for name, counts in [("ApexKV", ours), ("Redis", theirs)]]
    print(f"\n{JOBS} jobs, pushed while their workers are cut off for {CUT_SECONDS} s\n")
    print(table(["", "received", "still queued", "lost"], rows), end="")
    return sum(ours) == JOBS
