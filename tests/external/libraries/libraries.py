"""Runs libraries for Java and Go, on Redis or etcd and on ApexKV.

Start it with `make redis-tests PART=libraries` or `make etcd-tests PART=libraries`.
After the downloads, it sees only loopback, which needs root or user namespaces. The parts:

  reference   the applications, on Redis or etcd
  faults      the applications, through the proxy with TLS and as a confined user, while each node is killed, frozen and
              restarted. Demands right results, and that no client of Redis sees an error
  pauses      likewise, while all nodes pause for 4 s, with the manual's settings
  defaults    like pauses, with default settings. Only counts
  suites      the libraries' own tests, and those of Kubernetes' storage. Demands that differences.txt explains each
              test that passes only on the reference
  porcupine   for etcd-tests: a second checker must accept a history of the chaos tool, and reject a doctored one
"""

import argparse
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

import applications
import suites
from building import go_program, go_tests
from processes import LIBC, Failure, Scratch, output, run_main
from rounds import count, folder
from second_checker import judge

CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
APPLICATIONS = applications.FOR_REDIS + applications.FOR_ETCD
FAMILIES = {
    "redis": [*applications.FOR_REDIS, *(name for name in suites.SUITES if name != "kubernetes")],
    "etcd": [*applications.FOR_ETCD, "kubernetes", "porcupine"],
}
WITH_APPLICATIONS: dict[str, Callable[..., bool]] = {
    "reference": applications.on_reference,
    "faults": applications.through_faults,
    "pauses": partial(applications.through_pauses, follows_recipes=True),
    "defaults": partial(applications.through_pauses, follows_recipes=False),
}
PARTS = [*WITH_APPLICATIONS, "suites", "porcupine"]


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--bin", type=folder, required=True, help="the folder of ApexKV's programs")
    add("--family", choices=FAMILIES, required=True, help="whose clients to run")
    add("--reference", required=True, help="the server of Redis 8, or of etcd")
    add("--build", type=folder, required=True, help="a folder for the libraries, and for the logs of their suites")
    add("--scratch-in", type=folder, required=True, help="a folder for the data, on a real disk")
    add("--part", nargs="+", choices=PARTS, default=PARTS)
    add("--only", nargs="+", choices=list(dict.fromkeys([*APPLICATIONS, *suites.SUITES])), help="applications and suites")
    add("--cycles", type=count, default=1, help="how often to repeat the faults and pauses")
    return parser.parse_args()


def build_all(options: argparse.Namespace) -> dict[str, Callable[[Scratch], bool]]:
    """Returns what to run."""
    chosen = [name for name in FAMILIES[options.family] if name in (options.only or [name])]
    runs: dict[str, Callable[[Scratch], bool]] = {}
    parts = [part for part in options.part if part in WITH_APPLICATIONS]
    if commands := {name: applications.build(options.build, name) for name in APPLICATIONS if parts and name in chosen}:
        runs |= {part: partial(WITH_APPLICATIONS[part], commands=commands, options=options) for part in parts}
    for name, suite in suites.SUITES.items():
        if "suites" in options.part and name in chosen:
            runs[name] = partial(suites.compare, name=name, program=go_tests(options.build, suite.package), options=options)
    if "porcupine" in options.part and "porcupine" in chosen:
        runs["porcupine"] = partial(judge, porcupine=go_program(options.build, "porcupine"), options=options)
    return runs


def keep_only_loopback() -> None:
    user, group = os.getuid(), os.getgid()
    if LIBC.unshare(CLONE_NEWNET if user == 0 else CLONE_NEWNET | CLONE_NEWUSER) != 0:
        raise Failure("cannot create a network namespace; run as root, or allow user namespaces")
    if user != 0:
        for name, text in {"setgroups": "deny", "uid_map": f"0 {user} 1", "gid_map": f"0 {group} 1"}.items():
            Path("/proc/self", name).write_text(text)
    output(["ip", "link", "set", "lo", "up"])


def run_one(name: str, run: Callable[[Scratch], bool], parent: Path) -> bool:
    scratch = Scratch(Path(tempfile.mkdtemp(prefix=f"libraries-{name}-", dir=parent)))
    passed = False
    try:
        passed = run(scratch)
    except Failure as failure:
        print(failure)
    finally:
        scratch.kill_all()
        scratch.port_claims.close()
        sys.stdout.flush()
    if passed:
        shutil.rmtree(scratch.folder)
    else:
        print(f"{name} has FAILED. The logs are kept in {scratch.folder}", flush=True)
    return passed


def main() -> None:
    options = parse_flags()
    options.build.mkdir(parents=True, exist_ok=True)
    options.scratch_in.mkdir(parents=True, exist_ok=True)
    runs = build_all(options)
    if not runs:
        raise Failure("none of these parts runs what --only names")
    keep_only_loopback()
    if failed := [name for name, run in runs.items() if not run_one(name, run, options.scratch_in)]:
        raise Failure(f"these have failed: {', '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
