"""Runs unmodified job queues, counters, a subscriber and kube-apiserver on scratch servers that fail.

Start it with `make queue-tests`, which puts tests/bench into PYTHONPATH. It exits with 1 if a part's demand is not met.
The first seven parts are the default, and `make restart-test` runs the parts restarts, proxy-stops and cut-off:

  failover        at a surviving voter, while leaders are killed, frozen and cut off. Demands no error, nothing lost or
                  repeated, and no exit of a worker
  redelivery      through Sentinel, so that the clients' own node is killed. Demands that each job reaches a worker
  outage          at a node that has no leader for 30 s, restarts, and restarts with all others. Demands that idle
                  workers survive, and run their next job
  outage-login    like outage, with a login
  full            at a follower, once a backlog has filled the disks or the index. Demands that the workers drain it
                  without an error, and that deletes free the space. It needs root or user namespaces
  undo            the manual's drill: FLUSHALL under BullMQ. Demands that every job from before it runs
  speed           BullMQ's speed, beside that on Redis
  backlog         behind `apexkv proxy`, once a backlog has filled ext4 disks while a voter is dead. Demands that the
                  workers drain it without an error, that kept jobs can be cleaned, and that writes resume. It needs root
  backlog-upgrade like backlog, on disks that the release in --old has filled. Demands that the upgrade refuses nothing
  learner         like failover, but at a learner, so that any voter is killed
  neighbours      behind the proxy, two copies of each queue as confined users, with equal names. Demands that neither
                  notices the other's jobs, shutdown or flush
  stalls          on Redis and ApexKV, while disks stall. Only counts
  soak            for an hour, while one node is killed twice a minute. Demands the same as failover, and that the
                  memory, disk, threads and descriptors of the other nodes stay flat
  proxy-soak      like soak, with a proxy for each library. The proxies must not grow either
  cut-off         behind the proxy, and on Redis, while idle workers lose their network for 40 s. Demands that no job is
                  lost. It needs root, nftables and iproute2
  partitions      behind the proxy, and on Redis with Sentinel, while the primary is cut off from the other servers, but
                  not from its clients. Demands that ApexKV's clients suffer no harm. It needs the same as cut-off
  proxy-stops     with TLS and a login, while the proxy itself restarts. Demands that no job is lost or repeated
  restarts        behind HAProxy, while all nodes restart in turn. Demands the same as failover, except for the limits
                  of libraries that docs/without-proxy.md lists
  restarts-tls    like restarts, with TLS and a login
  kills           like restarts, with SIGKILL. Only counts
  proxy-restarts  like restarts, behind `apexkv proxy`. Demands that no library suffers any harm
  proxy-kills     like proxy-restarts, with SIGKILL
  redis-restarts  like restarts, on Redis with Sentinel. Only counts
  redis-kills     like kills, on Redis with Sentinel. Only counts
"""

import argparse
import random
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from backlog import CASES, UPGRADES, on_ext4
from cut_off import cut_off
from deployment import Access
from full import DELETIONS, QUEUES, when_full
from neighbours import side_by_side
from outage import through_outages
from partitions import on_both
from parts import at_learner, at_voter, compare_speed, with_redelivery
from processes import Failure, Scratch, output
from restarts import COUNTERS, JOB_QUEUES, SUBSCRIBERS, behind_haproxy, behind_proxy, behind_restarting_proxy, on_redis
from rounds import count, folder, positive
from servers import FAULTS
from soak import soak
from stalls import compare_stalls
from undo import undo_flush
from workload import PROGRAMS


@dataclass(frozen=True)
class Part:
    run: Callable[[Scratch, Sequence[str], argparse.Namespace], bool]
    programs: Sequence[str]


CUT_OFF_NEEDS = "run as root, and install iproute2, nftables and redis-server"
COMMON = [*JOB_QUEUES, "subscriber", "redis-py", "ioredis"]
REDIS_CLIENTS = [*JOB_QUEUES, *COUNTERS, *SUBSCRIBERS]
PARTS = {
    "failover": Part(at_voter, [*COMMON, "phpredis", "etcd", "kubernetes"]),
    "redelivery": Part(with_redelivery, ["bullmq", "celery"]),
    "outage": Part(through_outages, JOB_QUEUES),
    "outage-login": Part(partial(through_outages, access=Access.LOGIN), JOB_QUEUES),
    "full": Part(when_full, [*QUEUES, *DELETIONS]),
    "undo": Part(undo_flush, ["bullmq"]),
    "speed": Part(compare_speed, ["bullmq"]),
    "backlog": Part(partial(on_ext4, CASES), list(CASES)),
    "backlog-upgrade": Part(partial(on_ext4, UPGRADES), list(UPGRADES)),
    "learner": Part(at_learner, [*COMMON, "phpredis", "etcd", "kubernetes"]),
    "neighbours": Part(side_by_side, JOB_QUEUES),
    "stalls": Part(compare_stalls, [*COMMON, "phpredis", "sidekiq-1s", "sidekiq-3s"]),
    "soak": Part(soak, [*JOB_QUEUES, "subscriber"]),
    "proxy-soak": Part(partial(soak, is_proxied=True), [*JOB_QUEUES, "subscriber"]),
    "cut-off": Part(cut_off, ["cut-off"]),
    "partitions": Part(on_both, JOB_QUEUES),
    "proxy-stops": Part(behind_restarting_proxy, [*JOB_QUEUES, *COUNTERS]),
    "restarts": Part(behind_haproxy, [*REDIS_CLIENTS, "grpc"]),
    "restarts-tls": Part(partial(behind_haproxy, access=Access.TLS_AND_LOGIN), [*REDIS_CLIENTS, "grpc"]),
    "kills": Part(partial(behind_haproxy, kills=True), [*REDIS_CLIENTS, "grpc"]),
    "proxy-restarts": Part(behind_proxy, REDIS_CLIENTS),
    "proxy-kills": Part(partial(behind_proxy, kills=True), REDIS_CLIENTS),
    "redis-restarts": Part(on_redis, REDIS_CLIENTS),
    "redis-kills": Part(partial(on_redis, kills=True), REDIS_CLIENTS),
}


class HelpFormatter(argparse.RawDescriptionHelpFormatter, argparse.ArgumentDefaultsHelpFormatter):
    pass


def current_name(part: str) -> str:
    """The manual of release 0.3.0 names the part `redis`."""
    return "redis-kills" if part == "redis" else part


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=HelpFormatter)
    add = parser.add_argument
    add("--server", type=folder, default="target/release/apexkv", help="the server binary, with the client beside it")
    add("--kube-apiserver", default="kube-apiserver", metavar="PROGRAM", help="the API server of Kubernetes")
    add("--scratch-in", type=Path, default="target", help="directory for the data and the logs, on a real disk")
    add("--keep", action="store_true", help="keep them after a success too")
    add("--part", nargs="+", type=current_name, choices=PARTS, default=list(PARTS)[:7], help="the parts to run")
    cases = [*PROGRAMS, *DELETIONS, "batches", "kept", *UPGRADES, "speed", "cut-off"]
    add("--only", nargs="+", choices=cases, help="what to run in them, instead of all")
    add("--changes", type=count, default=100, help="changes of leader in the parts failover and learner")
    add("--faults", nargs="+", choices=FAULTS, default=FAULTS, help="their causes, in failover and learner")
    add("--restarts", type=count, default=30, help="restarts or kills in the last eight parts")
    add("--cuts", type=count, default=5, help="how often the part partitions cuts the primary off")
    add("--period", type=positive, default=0, help="seconds for each of them, so that these parts last equally long")
    add("--minutes", type=count, default=60, help="the duration of a soak")
    add("--seed", type=int, default=random.randrange(10**6), help="for the timing of the faults")
    add("--kills", type=count, default=5, help="leaders to kill in the part redelivery")
    add("--stalls", type=count, default=4, help="stalls for each row of the part stalls")
    add("--stall-seconds", nargs="+", type=positive, default=[1.2, 2.5, 4], help="their durations")
    add("--timeouts", nargs="+", default=["900ms", "default"], help="the values of --redis-timeout that it compares")
    add("--interval", type=positive, default=0.3, help="seconds for which jobs flow before each fault")
    add("--rate", type=count, default=20, help="the most jobs that a program sends per second")
    add("--patience", type=count, default=120, help="seconds without progress after which the remaining jobs count as lost")
    add("--jobs", type=count, default=10_000, help="jobs in each run of the speed comparison")
    add("--rounds", type=count, default=5, help="rounds of such runs")
    add("--old", type=folder, metavar="DIR", help="folder of the last release, for the parts speed and backlog-upgrade")
    add("--disk-mib", type=count, default=64, help="the smallest disk in the part backlog; from 4400 on, segments have 64 MiB")
    return parser.parse_args()


def is_installed(name: str, options: argparse.Namespace) -> bool:
    """A missing program is an error if --only names it, and otherwise a warning."""
    sidekiq = (["ruby", "-e", "require 'sidekiq'"], "install Sidekiq 6; on Debian 12, ruby-sidekiq")
    probes = {
        **dict.fromkeys(["sidekiq", "sidekiq-deferred", "sidekiq-1s", "sidekiq-3s", "batches"], sidekiq),
        "cut-off": (["unshare", "--net", "sh", "-c", "ip link && nft list tables && redis-server --version"], CUT_OFF_NEEDS),
        "rq": ([sys.executable, "-c", "import rq"], "install rq for QUEUE_PYTHON"),
        "phpredis": (["php", "--ri", "redis"], "install phpredis; on Debian, php-cli and php-redis"),
        "kubernetes": ([options.kube_apiserver, "--version"], "install micromamba, or set KUBE_APISERVER"),
    }
    if name not in probes:
        return True
    probe, remedy = probes[name]
    try:
        output(probe)
    except (Failure, OSError):
        if options.only:
            raise Failure(f"{name} is missing: {remedy}") from None
        print(f"run.py: {name} is NOT TESTED: {remedy}", file=sys.stderr)
        return False
    return True


def chosen_programs(part: str, options: argparse.Namespace) -> list[str]:
    names = PARTS[part].programs
    if options.only and part not in options.only:
        names = [] if part == "speed" else [name for name in names if name in options.only]
    return [name for name in names if is_installed(name, options)]


def run_part(part: str, names: Sequence[str], options: argparse.Namespace) -> bool:
    scratch = Scratch(Path(tempfile.mkdtemp(prefix=f"queues-{part}-", dir=options.scratch_in)).resolve())
    passed = False
    try:
        passed = PARTS[part].run(scratch, names, options)
    finally:
        scratch.kill_all()
        sys.stdout.flush()
        if not passed:
            print(f"The part {part} has FAILED, with --seed {options.seed}", file=sys.stderr)
        if passed and not options.keep:
            shutil.rmtree(scratch.folder)
        else:
            print(f"The logs are kept in {scratch.folder}", file=sys.stderr)
    return passed


def main() -> int:
    options = parse_flags()
    # Stop the processes after SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options.scratch_in.mkdir(parents=True, exist_ok=True)
    try:
        plan = {part: chosen_programs(part, options) for part in options.part}
        if not any(plan.values()):
            raise Failure("none of these parts runs what --only names; choose another with --part")
        results = [run_part(part, names, options) for part, names in plan.items() if names]
    except (Failure, OSError, subprocess.SubprocessError, KeyboardInterrupt) as error:
        print(f"run.py: {str(error) or 'interrupted'}", file=sys.stderr)
        return 1
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
