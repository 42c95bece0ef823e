#!/usr/bin/env python3
"""Builds the tests with cargo, and runs their programs side by side.

`cargo test` runs one program after the other. That leaves the cores idle while the tests of clusters wait for their timers.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
CARGO = os.environ.get("CARGO", "cargo")
# How many programs run at a time, and how many tests in each. Most tests wait, but a node that is starved looks like a dead one.
PROGRAMS_AT_ONCE = 2
THREADS = 3
CLUSTER_THREADS = 8
# The clusters take longest, so they begin. The programs that only compute come last, and keep all cores busy to the end.
FIRST = ["apexkv cluster", "apexkv client_port"]
LAST = ["apexkv lib", "apexkv fuzz", "apexkv raft", "apexkv model"]


class Suite(NamedTuple):
    name: str
    command: list[str]
    folder: Path


class Outcome(NamedTuple):
    suite: Suite
    code: int
    output: str
    seconds: float


def build(targets: list[str]) -> list[Suite]:
    """Returns a suite for each test program of these targets. Exits if they do not compile."""
    command = [CARGO, "test", "--workspace", "--no-run", "--message-format", "json-render-diagnostics", *targets]
    built = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if built.returncode != 0:
        sys.exit(built.returncode)
    suites = []
    for line in built.stdout.splitlines():
        message = json.loads(line)
        if message["reason"] != "compiler-artifact" or not message["profile"]["test"]:
            continue
        folder = Path(message["manifest_path"]).parent
        package = "apexkv" if folder == ROOT else folder.name
        target = message["target"]
        name = "lib" if target["kind"] == ["lib"] else target["name"]
        suites.append(Suite(f"{package} {name}", [message["executable"]], folder))
    return suites


def choose(targets: list[str]) -> list[Suite]:
    """Builds the targets, or all without any, and returns their suites in the order in which they should start."""
    flags = [f"--{name}" if name in ("lib", "bins") else f"--test={name}" for name in targets if name != "doc"]
    suites = build(flags) if flags or not targets else []
    if "doc" in targets or not targets:
        suites.append(Suite("doc", [CARGO, "test", "--workspace", "--doc", "--"], ROOT))
    order = [*FIRST, "others", *LAST]
    return sorted(suites, key=lambda suite: order.index(suite.name if suite.name in order else "others"))


class Runner:
    """Runs each suite in a process group of its own, so that no server outlives a suite that is interrupted or hangs."""

    def __init__(self, only: list[str], timeout: float) -> None:
        self.only = only
        self.timeout = timeout
        self.interrupted = threading.Event()

    def run(self, suite: Suite) -> Outcome:
        threads = CLUSTER_THREADS if suite.name == "apexkv cluster" else THREADS
        environment = {"RUST_TEST_THREADS": str(threads), **os.environ, "CARGO_MANIFEST_DIR": str(suite.folder)}
        began = time.monotonic()
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            process = subprocess.Popen(
                [*suite.command, *self.only], cwd=suite.folder, env=environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            )
            note = self.wait(process, began + self.timeout)
            log.seek(0)
            return Outcome(suite, process.returncode, log.read() + note, time.monotonic() - began)

    def wait(self, process: subprocess.Popen[bytes], deadline: float) -> str:
        """Returns why the process was killed, if it was."""
        while process.poll() is None:
            if self.interrupted.wait(0.05) or time.monotonic() > deadline:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
                return f"\nkilled after {self.timeout:.0f} s; a test that has no result above hangs\n"
        return ""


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
    parser.add_argument("--timeout", type=float, default=3600, metavar="SECONDS", help="how long one test program may take")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.default_int_handler)
    runner = Runner(options.only, options.timeout)
    passed = 0
    failed = []
    with ThreadPoolExecutor(PROGRAMS_AT_ONCE) as pool:
        try:
            suites = choose(options.targets)
            began = time.monotonic()
            print("Running the tests; each program reports when it ends.", flush=True)
            for future in as_completed([pool.submit(runner.run, suite) for suite in suites]):
                outcome = future.result()
                passed += report(outcome)
                if outcome.code != 0:
                    failed.append(outcome.suite.name)
        except KeyboardInterrupt:
            runner.interrupted.set()
            pool.shutdown(cancel_futures=True)
            sys.exit(130)
    print(f"{passed} tests passed in {time.monotonic() - began:.0f} s")
    if failed:
        sys.exit(f"FAILED: {', '.join(failed)}")
    if passed == 0:
        sys.exit("no test has such a name")


if __name__ == "__main__":
    main()
