#!/usr/bin/env python3
"""Runs the simulator for `make sim`. tests/simulation/runs/kinds.rs has the kinds of seeds."""

import argparse
import os
import random
import signal
import subprocess
import sys
import time

from builds import OPTIMISED, QUICK, RELEASE, Build, Suite

RUNS = "simulation::runs::"
KINDS = RUNS + "kinds::"
# Up to so many seeds answer sooner without optimisation.
FEW_SEEDS = 3
# From so many seeds or minutes on, the faster release build is worth its wait.
MANY_SEEDS = 3_000
MANY_MINUTES = 15
USUAL_SEEDS = 100_000
USUAL_MINUTES_OF_ALL = 5


def choose(tests: list[str], kind: str) -> list[str]:
    """Returns the tests of a kind, of all kinds, or of a file with hand-written schedules. Exits if there are none."""
    kinds = [test for test in tests if test.startswith(KINDS)]
    # Up to release 0.5.0, the tests had longer names, such as no_seed_violates_anything.
    name = kind.removesuffix("_violates_anything").removesuffix("_of_the_members").removesuffix("_promises_too_much")
    chosen = kinds if kind == "all" else [test for test in tests if test == KINDS + name or test.startswith(f"{RUNS}{name}::")]
    if not chosen:
        names = ", ".join(test.removeprefix(KINDS) for test in kinds)
        sys.exit(f"make sim: there is no kind {kind!r}. Set KIND to all, or to one of: {names}")
    return chosen


def choose_build(seeds: int, minutes: float | None, is_all: bool) -> Build:
    if os.environ.get("INCREMENTAL") == "1":
        return OPTIMISED
    if seeds >= MANY_SEEDS and (minutes is None or minutes >= MANY_MINUTES):
        return RELEASE
    return QUICK if seeds <= FEW_SEEDS and not is_all else OPTIMISED


def passes(suite: Suite, test: str, variables: dict[str, str]) -> bool:
    """Runs one test. The simulator reports on standard error."""
    command = [*suite.command, "--nocapture", "--exact", test]
    return subprocess.run(command, cwd=suite.folder, env={**os.environ, **variables}, stdout=subprocess.DEVNULL).returncode == 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", help="a kind of seeds, or all")
    parser.add_argument("--first", type=int, help="the first seed; random for all kinds or with --minutes, and otherwise 0")
    parser.add_argument("--seeds", type=int, help=f"the most seeds of each kind ({USUAL_SEEDS})")
    parser.add_argument("--minutes", type=float, help=f"the time that the kinds share ({USUAL_MINUTES_OF_ALL} for all without --seeds)")
    options = parser.parse_args()
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    is_all = options.kind == "all"
    if is_all and options.minutes is None and options.seeds is None:
        options.minutes = USUAL_MINUTES_OF_ALL
    if options.first is None:
        options.first = random.randrange(10**6, 10**12) if is_all or options.minutes is not None else 0
    seeds = USUAL_SEEDS if options.seeds is None else options.seeds

    build = choose_build(seeds, options.minutes, is_all)
    suite = next(suite for suite in build.suites(["--lib"]) if suite.name == "apexkv lib")
    tests = choose(suite.tests([RUNS]), options.kind)
    print(f"The seeds begin at FIRST={options.first}.", flush=True)
    variables = {"APEXKV_PROGRESS": "1", "APEXKV_FIRST": str(options.first), "APEXKV_SEEDS": str(seeds)}
    if options.minutes is not None:
        # The replay shrinks a failing seed. Here, shrinking would take the time of the other kinds.
        variables["APEXKV_SHRINK"] = "0"
        variables["APEXKV_SECONDS"] = str(60 * options.minutes / len(tests))
    began = time.monotonic()
    failed = [test.removeprefix(KINDS) for test in tests if not passes(suite, test, variables)]
    if failed:
        sys.exit(f"FAILED: {', '.join(failed)}")
    print(f"{len(tests)} passed in {time.monotonic() - began:.0f} s")


if __name__ == "__main__":
    main()
