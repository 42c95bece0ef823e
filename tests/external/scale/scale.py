#!/usr/bin/env python3
"""Very large commands, through a follower of three nodes with default flags: against Redis and etcd, and in crashes.

Run by `make scale-test`. It goes on after a failed case, and lists all failures at the end. Times are only reported.
"""

import argparse
import random
from collections.abc import Callable
from pathlib import Path

from against_etcd import compare_etcd
from against_redis import compare_family, visit_ten_million
from crashes import cut_power, kill_leaders
from families import FAMILIES
from long_replies import long_replies
from long_runs import long_runs
from measuring import machine
from old_backup import old_backup
from processes import Failure, require_programs, run_main
from refusals import refusals
from subscribers import subscribers
from suite import FULL_SIZE, Suite
from timings import Timings

CHECKS: dict[str, Callable[[Suite], None]] = {
    "visits": visit_ten_million,
    "replies": long_replies,
    "subscribers": subscribers,
    "lua": long_runs,
    "refusals": refusals,
    "backup": old_backup,
    "kills": kill_leaders,
    "power": cut_power,
}
PARTS = [*FAMILIES, "etcd", *CHECKS]
# A smaller entry has no phases that a crash could hit.
SIZE_MIN = 10_000


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    add("--old", type=Path, metavar="DIR", help="that of the last release, for the part backup")
    add("--etcd", default="etcd", metavar="PROGRAM", help="the etcd server")
    add("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    add("--part", nargs="+", action="extend", choices=PARTS, metavar="PART", help="only some of: %(choices)s")
    add("--size", type=int, default=FULL_SIZE, help="elements per command; other sizes follow (default: %(default)s)")
    add("--seed", type=int, default=random.randrange(1 << 32), help="chooses the pages that a power cut loses")
    add("--all-times", action="store_true", help="print the times of all commands, not only of the slowest")
    arguments = parser.parse_args()
    if arguments.size < SIZE_MIN:
        parser.error(f"--size must be at least {SIZE_MIN}")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    parts = arguments.part or PARTS
    programs = {"redis-server": "install Redis 7.2", "cc": "install a C compiler"}
    programs[str(arguments.new / "apexkv")] = "run make build"
    if "etcd" in parts or "replies" in parts:
        programs |= {arguments.etcd: "install etcd 3.4, or set ETCD", "etcdctl": "install etcd's client"}
    require_programs(programs)
    suite = Suite(
        new=arguments.new.resolve(),
        old=arguments.old,
        etcd=arguments.etcd,
        scratch_in=arguments.scratch_in,
        size=arguments.size,
        seed=arguments.seed,
    )
    print(*machine(arguments.scratch_in), f"--seed {suite.seed}", sep="\n", flush=True)
    timings = Timings(suite)
    for part in parts:
        with suite.case(part):
            if part in FAMILIES:
                compare_family(suite, timings, part)
            elif part == "etcd":
                compare_etcd(suite, timings)
            else:
                CHECKS[part](suite)
    if timings.families:
        timings.print_growth()
        timings.print_slowest(arguments.all_times)
    print(flush=True)
    if suite.failures:
        raise Failure("\n  ".join([f"failed cases: {len(suite.failures)}", *suite.failures]))
    print("All cases have passed.")


if __name__ == "__main__":
    run_main(main)
