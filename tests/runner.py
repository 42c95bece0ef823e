#!/usr/bin/env python3
"""Builds the tests with cargo, and runs their programs side by side.

`cargo test` runs one program after the other. That leaves the cores idle while the tests of clusters wait for their timers.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import NamedTuple

from builds import OPTIMISED, QUICK, ROOT, WHOLE, Build, Suite

# How many programs run at a time, and how many tests in each. Most tests wait, but a node that is starved looks like a dead one.
PROGRAMS_AT_ONCE = 2
THREADS = 3
THREADS_OF = {"apexkv cluster": 8, "apexkv client_port": 5, "client command_line": 5, "client library": 5}
# The clusters take longest, so they begin. The programs that only compute come last, and keep all cores busy to the end.
FIRST = ["apexkv cluster", "apexkv client_port"]
LAST = ["apexkv lib", "apexkv fuzz", "apexkv raft", "apexkv model"]
# These tests measure stacks or memory, or search for long. The pattern sees the name of the suite, and then the name of the test.
NEEDS_OPTIMISATION = re.compile(r"^apexkv (memory|client_idle|model) |stack|simulation::runs::kinds::")


class Outcome(NamedTuple):
    suite: Suite
    code: int
    output: str
    seconds: float


def choose(build: Build, targets: list[str]) -> list[Suite]:
    """Builds the targets, or all without any, and returns their suites in the order in which they should start."""
    flags = [f"--{name}" if name in ("lib", "bins") else f"--test={name}" for name in targets if name != "doc"]
    if "cluster" in targets:
        # These tests run the client, which `cargo test` builds only with a test of its own package.
        built = subprocess.run([*build.cargo("build"), "--bins", "--test=cluster"], cwd=ROOT)
        if built.returncode != 0:
            sys.exit(built.returncode)
    suites = build.suites(flags) if flags or not targets else []
    if "doc" in targets or not targets:
        suites.append(Suite("doc", [*build.cargo("test"), "--doc", "--"], ROOT))
    order = [*FIRST, "others", *LAST]
    return sorted(suites, key=lambda suite: order.index(suite.name if suite.name in order else "others"))


def choose_for(targets: list[str], only: list[str]) -> list[Suite]:
    """Returns the suites of the quickest build in which the tests with these words can run."""
    if os.environ.get("INCREMENTAL") == "1":
        return choose(OPTIMISED, targets)
    if not only:
        return choose(WHOLE, targets)
    suites = choose(QUICK, targets)
    names = (f"{suite.name} {test}" for suite in suites if suite.name != "doc" for test in suite.tests(only))
    demanding = next((name for name in names if NEEDS_OPTIMISATION.search(name)), None)
    if demanding is None:
        return suites
    print(f"{demanding} needs an optimised build; INCREMENTAL=1 chooses that build at once.", flush=True)
    return choose(OPTIMISED, targets)


def run(suite: Suite, only: list[str]) -> Outcome:
    """Keeps the output of a suite for its report, except for the names of tests that may hang."""
    threads = THREADS_OF.get(suite.name, THREADS)
    began = time.monotonic()
    lines = []
    with subprocess.Popen(
        [*suite.command, *only], cwd=suite.folder, env={"RUST_TEST_THREADS": str(threads), **os.environ},
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
    ) as process:
        for line in process.stdout or []:
            if " has been running for over " in line:
                print(line, end="", flush=True)
            else:
                lines.append(line)
    return Outcome(suite, process.returncode, "".join(lines), time.monotonic() - began)


def report(outcome: Outcome) -> int:
    """Prints the result of a suite, and what its failed tests said. Returns how many tests passed."""
    results = re.findall(r"^test result: .*", outcome.output, re.M)
    passed = sum(int(count) for count in re.findall(r"^test result: \w+\. (\d+) passed", outcome.output, re.M))
    if outcome.code != 0:
        details = [line for line in outcome.output.splitlines() if not line.endswith(" ... ok")]
        print(f"{outcome.suite.name}: FAILED", *details, sep="\n", flush=True)
    elif passed > 0:
        print(f"{outcome.suite.name}, {outcome.seconds:.0f} s", *results, sep="\n", flush=True)
    return passed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("targets", nargs="*", help="lib, bins, doc, or the name of a test such as cluster; all by default")
    parser.add_argument("--only", action="append", default=[], metavar="WORD", help="run the tests with this word in their name")
    options = parser.parse_args()
    # Ctrl-C reaches the whole process group, so the tests and their servers end too.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    suites = choose_for(options.targets, options.only)
    print("Running the tests; each program reports when it ends.", flush=True)
    began = time.monotonic()
    passed = 0
    failed = []
    with ThreadPoolExecutor(PROGRAMS_AT_ONCE) as pool:
        for future in as_completed([pool.submit(run, suite, options.only) for suite in suites]):
            outcome = future.result()
            passed += report(outcome)
            if outcome.code != 0:
                failed.append(outcome.suite.name)
    print(f"{passed} tests passed in {time.monotonic() - began:.0f} s")
    if failed:
        sys.exit(f"FAILED: {', '.join(failed)}")
    if passed == 0:
        sys.exit("no test has such a name")


if __name__ == "__main__":
    main()
