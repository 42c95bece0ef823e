"""Runs tests with an injected bug until one of them catches it."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from bugs.plant import Bug


@dataclass(frozen=True)
class Suite:
    target: str
    arguments: tuple[str, ...]
    """They choose the suite's tests among those of the target."""
    seconds: int
    seeds: int = 500


# In the order of their cost.
SUITES = {
    "scripts": Suite("raft", ("scripts",), 30),
    "random": Suite("raft", ("--skip", "scripts"), 90, seeds=2000),
    "units": Suite("lib", ("--skip", "simulation::"), 180),
    "clients": Suite("client_port", (), 90),
    "memory": Suite("memory", (), 300),
    "model": Suite("model", (), 400),
    "simulation": Suite("lib", ("simulation::",), 400),
    "cluster": Suite("cluster", (), 400),
}
FAILED = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. FAILED$", re.MULTILINE)
PASSED = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. ok$", re.MULTILINE)
# How the simulator and the random tests of Raft name the one of their many seeds that fails.
FAILING_SEED = re.compile(r"(?:replay: make sim KIND=\w+ FIRST=|failed with APEXKV_SEED=)(\d+)")
# Other tests print each seed before they try it, so the last one has failed.
TRIED_SEED = re.compile(r"^APEXKV_SEED=(\d+)$", re.MULTILINE)


@dataclass(frozen=True)
class Run:
    """How a test program ended."""

    passed: list[str]
    failed: str | None
    """The first test that failed."""
    has_crashed: bool
    """Whether the program ended with an error, but named no test."""
    words: str
    seed: str | None

    def is_failure(self) -> bool:
        return self.failed is not None or self.has_crashed


@dataclass(frozen=True)
class Catch:
    suite: str
    test: str
    words: str


class Stopped(Exception):
    """The whole run was interrupted."""


def panic_message(errors: str, test: str | None) -> str:
    """What `test` said when it failed, or else the first panic, or else the last line."""
    for thread in (re.escape(test or ""), ".*"):
        if panic := re.search(f"^thread '{thread}'.* panicked at .*\n(.*)", errors, re.MULTILINE):
            return panic[1]
    return errors.strip().rpartition("\n")[2]


class Bank:
    """The test programs of the copy. Several threads may try bugs at once."""

    def __init__(self, programs: dict[str, Path], folder: Path, suites: list[str], slowness: float, checks: bool) -> None:
        self.programs = programs
        self.folder = folder
        self.slowness = slowness
        self.checks = checks
        self.stopping = threading.Event()
        self.tests = {suite: self.list_tests(SUITES[suite]) for suite in suites}
        self.locks = {(suite, test): threading.Lock() for suite, tests in self.tests.items() for test in tests}
        self.sound: dict[tuple[str, str, str | None], bool] = {}

    def list_tests(self, suite: Suite) -> list[str]:
        command = [str(self.programs[suite.target]), "--list", *suite.arguments]
        listed = subprocess.run(command, cwd=self.folder, check=True, stdout=subprocess.PIPE, text=True).stdout
        return re.findall(r"^(\S+): test$", listed, re.MULTILINE)

    def run(self, suite: str, tests: list[str], bug: Bug | None, seed: str | None = None) -> Run:
        """Runs tests until the first one fails, or the suite's time is over."""
        environment = {
            # A search that has not found the bug within so many states of each set of bounds will not find it soon.
            "APEXKV_MODEL_STATES": "300000",
            **os.environ,
            "APEXKV_BUG": str(bug.number) if bug else "none",
            "APEXKV_FAILURES": "1",
            "APEXKV_MODEL": "full",
            "APEXKV_SEEDS": str(SUITES[suite].seeds),
            "APEXKV_SHRINK": "0",
            "APEXKV_THOROUGH": "1",
            "RUST_BACKTRACE": "0",
        }
        if seed:
            environment["APEXKV_SEED"] = seed
            environment["APEXKV_SEEDS"] = "1"
        # With one thread, what a test prints would come between its name and its result.
        threads = max(2, os.cpu_count() or 1)
        command = [str(self.programs[SUITES[suite].target]), "--nocapture", f"--test-threads={threads}", "--exact", *tests]
        deadline = time.monotonic() + SUITES[suite].seconds * self.slowness
        with tempfile.TemporaryDirectory(prefix="bugbank-", ignore_cleanup_errors=True) as scratch:
            output, errors = Path(scratch, "output"), Path(scratch, "errors")
            with output.open("wb") as stdout, errors.open("wb") as stderr:
                process = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=stdout, stderr=stderr, process_group=0)
            try:
                while process.poll() is None and time.monotonic() < deadline and not FAILED.search(output.read_text(errors="replace")):
                    if self.stopping.wait(0.02):
                        raise Stopped
                status = process.poll()
            finally:
                # Its whole group, so that the servers of its tests end too.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            results = output.read_text(errors="replace")
            failed = next(iter(FAILED.findall(results)), None)
            said = errors.read_text(errors="replace")
        has_crashed = failed is None and status not in (None, 0)
        seeds = FAILING_SEED.findall(said) or TRIED_SEED.findall(results)[-1:]
        failing_seed = next(iter(seeds), None)
        return Run(PASSED.findall(results), failed, has_crashed, panic_message(said, failed), failing_seed)

    def passes_without_bug(self, suite: str, test: str, seed: str | None) -> bool:
        with self.locks[suite, test]:
            if (suite, test, seed) not in self.sound:
                self.sound[suite, test, seed] = test in self.run(suite, [test], None, seed).passed
            return self.sound[suite, test, seed]

    def search(self, suite: str, tests: list[str], bug: Bug, notes: list[str]) -> Catch | None:
        """Finds a test that fails with the bug, does so again alone, and passes without it. On a busy machine, any test may fail once."""
        while tests:
            run = self.run(suite, tests, bug)
            tests = [test for test in tests if test not in run.passed]
            if not run.is_failure():
                if tests:
                    notes.append(f"the time of {suite} was over before the end of {tests[0]}")
                return None
            if not tests:
                return None
            # Tests start in the order of their names, so the one that crashed is among the first that have not passed.
            suspect = run.failed or tests[0]
            tests.remove(suspect)
            seed = run.seed
            alone = self.run(suite, [suspect], bug, seed)
            if seed and not alone.is_failure():
                # The seed was that of another test.
                seed = None
                alone = self.run(suite, [suspect], bug)
            if not alone.is_failure():
                if run.failed:
                    notes.append(f"{suite}/{suspect} failed once, and not alone")
            elif self.checks and not self.passes_without_bug(suite, suspect, seed):
                notes.append(f"{suite}/{suspect} fails, or takes too long, without a bug too")
            else:
                return Catch(suite, suspect, alone.words)
        return None

    def stages(self, bug: Bug) -> Iterator[tuple[str, list[str]]]:
        """All tests in groups: those that the bug names, those of its module, then the others. Its own suite goes first each time."""
        first, _, words = bug.suite.partition("/")
        module = Path(bug.replacements[0].file).parts[1] + "::"
        suites = sorted(self.tests, key=lambda suite: suite != first)
        left = dict(self.tests)
        for part in [words, module, ""] if words else [""]:
            for suite in suites:
                yield suite, [test for test in left[suite] if part in test]
                left[suite] = [test for test in left[suite] if part not in test]

    def try_bug(self, bug: Bug, every: bool, notes: list[str]) -> list[Catch]:
        """Returns the first catch, or with `every` the first of each suite."""
        catches: dict[str, Catch] = {}
        for suite, tests in self.stages(bug):
            if suite not in catches and (catch := self.search(suite, tests, bug, notes)):
                catches[suite] = catch
                if not every:
                    break
        return list(catches.values())
