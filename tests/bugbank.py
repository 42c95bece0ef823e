#!/usr/bin/env python3
"""Injects the bugs of tests/bugs, one in each run of the tests, and prints which test catches each.

Exits with 1 if a bug is missed, or does not fit the code. tests/bugs/README.md tells more.

environment:
  SUITES    the suites to try, in this order (scripts random units clients memory model simulation cluster)
  EVERY     if 1, all suites are tried for each bug, not only until one catches it
  CHECK     if 0, the test that catches a bug is not run without it
  SLOWNESS  how many times as long a suite may take, for a machine that has other work too
"""

import argparse
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

sys.dont_write_bytecode = True

from bugs.build import Copy  # noqa: E402
from bugs.plant import Bug, load, plant  # noqa: E402
from bugs.trial import SUITES, Bank  # noqa: E402

ROOT = Path(__file__).resolve().parent.parent


def try_bug(bank: Bank, bug: Bug) -> tuple[bool, str]:
    """Returns whether a test catches the bug, and the report."""
    began = time.monotonic()
    notes: list[str] = []
    catches = bank.try_bug(bug, os.environ.get("EVERY") == "1", notes)
    lines = [f"{bug.number}: {bug.what} ({time.monotonic() - began:.1f} s)", *notes]
    lines += [f"caught by {catch.suite}/{catch.test}: {catch.words[:120]}" for catch in catches]
    if not catches:
        lines.append(f"MISSED by {' '.join(bank.tests)}")
    return bool(catches), "\n    ".join(lines)


def try_bugs(bank: Bank, bugs: list[Bug], jobs: int) -> list[int]:
    """Returns the numbers of the bugs that no test catches."""
    # The costly suites first, so that none of them runs alone at the end.
    bugs = sorted(bugs, key=lambda bug: -SUITES[bug.suite.partition("/")[0]].seconds)
    missed = []
    with ThreadPoolExecutor(jobs) as pool:
        try:
            trials = {pool.submit(try_bug, bank, bug): bug for bug in bugs}
            for done, trial in enumerate(as_completed(trials), 1):
                is_caught, report = trial.result()
                print(f"[{done}/{len(bugs)}] {report}", flush=True)
                if not is_caught:
                    missed.append(trials[trial].number)
        finally:
            bank.stopping.set()
            pool.shutdown(cancel_futures=True)
    return sorted(missed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("numbers", nargs="*", type=int, help="the bugs to try; all without any")
    parser.add_argument("--fit", action="store_true", help="only list the bugs that do not fit the code")
    parser.add_argument("--compile", action="store_true", help="only check that the code compiles with the bugs that fit")
    parser.add_argument("--jobs", type=int, default=(os.cpu_count() or 1) + 1, help="bugs to try at once (cores + 1)")
    parser.add_argument("--share", nargs=2, type=int, default=[1, 1], metavar=("K", "N"), help="try only the Kth of every N bugs")
    options = parser.parse_args()
    share, shares = options.share
    if not 1 <= share <= shares:
        parser.error("--share K N needs a K from 1 to N")

    bugs = load(ROOT)
    suites = os.environ.get("SUITES", "").split() or list(SUITES)
    if unknown := {*suites, *(bug.suite.partition("/")[0] for bug in bugs)} - SUITES.keys():
        parser.error(f"there is no suite {min(unknown)}; the suites are {' '.join(SUITES)}")
    if absent := set(options.numbers) - {bug.number for bug in bugs}:
        parser.error(f"there is no bug {min(absent)} in tests/bugs")

    planted, misfits = plant(ROOT, bugs)
    for problem in sorted(problem for problems in misfits.values() for problem in problems):
        print(problem)
    print(f"{len(bugs) - len(misfits)} of {len(bugs)} bugs fit the code", flush=True)
    if options.fit:
        return 1 if misfits else 0

    copy = Copy(ROOT)
    copy.update(planted)
    if options.compile:
        copy.check()
        print("they compile")
        return 1 if misfits else 0

    programs = copy.build_tests({SUITES[suite].target for suite in suites})
    bank = Bank(programs, copy.tree, suites, float(os.environ.get("SLOWNESS", "1")), os.environ.get("CHECK") != "0")
    chosen = [bug for bug in bugs if bug.number not in misfits and (not options.numbers or bug.number in options.numbers)]
    chosen = sorted(chosen, key=lambda bug: bug.number)[share - 1 :: shares]
    began = time.monotonic()
    missed = try_bugs(bank, chosen, options.jobs)
    print(f"{len(chosen) - len(missed)} of {len(chosen)} caught in {time.monotonic() - began:.0f} s")
    if missed:
        print("missed:", *missed)
    if misfits:
        print("do not fit the code:", *sorted(misfits))
    return 1 if missed or misfits else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
