"""Runs the rows of tests/release/rows.toml that have not passed for a commit, and reports on all rows: `make release-check`.

Exits with 0 only if each row has passed or is waived.
"""

import argparse
import math
import os
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from datetime import datetime
from pathlib import Path

from results import Result, Results, find_replays
from rows import PROGRAMS, STAGES, TABLE, Row, Table, git, toolchain, tracked_files
from work_tree import WorkTree, succeeds


class Check:
    def __init__(self, table: Table, commit: str, folder: Path) -> None:
        self.table, self.commit, self.folder = table, commit, folder
        self.rows = sorted(table.rows.values(), key=lambda row: STAGES.index(row.stage))
        self.hashes = table.hashes(tracked_files(Path.cwd(), commit), toolchain())
        self.waivers = {part: reason for name, reason in table.waivers.items() for part in table.named(name)}
        self.results = Results(folder / "results.json")
        self.programs = folder / "programs" / self.hashes[PROGRAMS]

    def missing(self, row: Row) -> list[str]:
        return [need for need in row.needs if not succeeds(self.table.probes.get(need, f"command -v {need}"))]

    def state(self, row: Row) -> str:
        result = self.results.valid(row, self.hashes[row.name])
        if result and not result.failure:
            return "passed"
        if row.name in self.waivers and (self.missing(row) or not self.results.due_replays(row)):
            return "waived"
        if result:
            return "failed"
        if self.missing(row):
            return "impossible here"
        return "outdated" if self.results.of(row) else "not run"

    def run_row(self, tree: WorkTree, row: Row) -> None:
        log = self.folder / "logs" / row.name / f"{datetime.now():%Y%m%d-%H%M%S-%f}.log"
        log.parent.mkdir(parents=True, exist_ok=True)
        print(f"{row.name} ({self.state(row)}): about {row.minutes:g} min, log in {os.path.relpath(log)}", flush=True)
        variables = {"NEW": str(self.programs)} if PROGRAMS in row.inputs else {}
        limit = row.limit or 3 * row.minutes + 30
        began, load, seed = time.monotonic(), os.getloadavg()[0], random.randrange(10**9)
        replays: list[str] = []
        for command in self.results.due_replays(row):
            print(f"  replaying {command}", flush=True)
            if failure := tree.run(command, variables, limit, log):
                failure += f" in the replay `{command}`"
                break
        else:
            start = log.stat().st_size if log.exists() else 0
            if failure := tree.run(row.run.replace("{seed}", str(seed)), variables, limit, log):
                replays = find_replays(row, log.read_bytes()[start:].decode(errors="replace"))
        if row.name == PROGRAMS and not failure:
            tree.save_programs(self.programs)
        minutes, loads = (time.monotonic() - began) / 60, [load, os.getloadavg()[0]]
        self.results.add(Result(row.name, self.hashes[row.name], self.commit, failure, minutes, loads, os.path.relpath(log), seed, replays))
        print(f"  FAILED: {failure}" if failure else "  passed", flush=True)

    def turn(self, row: Row) -> tuple[bool, bool]:
        """A row that has failed with the same inputs waits for the others, or it could use up the MINUTES of every call."""
        return row.stage == "figures", any(result.hash == self.hashes[row.name] for result in self.results.of(row))

    def run(self, tree: WorkTree, names: list[str], deadline: float) -> None:
        build = self.table.rows[PROGRAMS]
        has_tried_build = False
        for row in sorted(self.rows, key=self.turn):
            if row.name not in names or self.state(row) in ("passed", "waived") or self.missing(row):
                continue
            if row.stage == "figures" and any(self.state(other) == "failed" for other in self.rows if other.stage != "figures"):
                print("No benchmark starts while a test has failed.")
                return
            steps = [build, row] if PROGRAMS in row.inputs and not self.programs.exists() else [row]
            minutes = sum(step.minutes for step in steps) + row.minutes * self.results.due_reruns(row)
            if time.monotonic() + minutes * 60 > deadline or (build in steps and has_tried_build):
                continue
            has_tried_build |= build in steps
            for step in steps:
                if PROGRAMS not in step.inputs or self.programs.exists():
                    self.run_row(tree, step)

    def report(self) -> bool:
        """Returns whether the commit may be released."""
        print(f"Release check of {self.commit}")
        for row in self.rows:
            state, result = self.state(row), self.results.valid(row, self.hashes[row.name])
            if state == "waived":
                detail = self.waivers[row.name]
            elif state == "passed" and result:
                detail = f"at {result.commit[:8]} in {result.minutes:.1f} min, load {result.load[0]:.1f} to {result.load[1]:.1f}"
            elif self.missing(row):
                detail = f"needs {', '.join(self.missing(row))}"
            elif row.name in self.waivers:
                detail = "a failing seed cannot be waived"
            else:
                detail = f"about {row.minutes:g} min"
            print(f"{row.name:30}  {state:15}  {detail}")
            for earlier in self.results.of(row):
                if earlier.failure:
                    print(f"    failed at {earlier.commit[:8]}: {earlier.failure}; load {max(earlier.load):.1f}; see {earlier.log}")
                for command in earlier.replay_commands(row):
                    print(f"      replay: {command}")
        counts = ", ".join(f"{count} {state}" for state, count in Counter(map(self.state, self.rows)).items())
        remaining = [row for row in self.rows if self.state(row) not in ("passed", "waived")]
        print(f"{counts}; about {sum(row.minutes for row in remaining):g} min remain")
        return not remaining


def main() -> int:
    parser = argparse.ArgumentParser(prog="release-check", description=__doc__)
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help="run only these rows")
    add("--stage", choices=STAGES, help="run only the rows of this stage")
    add("--list", action="store_true", help="print the report, and run nothing")
    add("--commit", default="HEAD", help="the commit to check (default: HEAD)")
    add("--waive", nargs=2, action="append", default=[], metavar=("ROW", "REASON"), help="neither run nor demand this row")
    add("--minutes", type=float, default=math.inf, help="start no row that would end later; make sets it from MINUTES")
    add("--extra", type=Path, action="append", default=[], metavar="FILE", help="a table of further rows; make sets it from EXTRA")
    add("--folder", type=Path, required=True, metavar="DIR", help="for the work tree, the results and the logs")
    options = parser.parse_args()
    deadline = time.monotonic() + options.minutes * 60

    root, folder = Path.cwd(), options.folder.resolve()
    commit = git(root, "rev-parse", "--verify", f"{options.commit}^{{commit}}")
    if git(root, "--no-optional-locks", "status", "--porcelain"):
        print("Changes that are not committed are not checked.")
    table = Table()
    table.add(git(root, "show", f"{commit}:{TABLE}"))
    for path in options.extra:
        table.add(path.read_text().replace("{here}", str(path.resolve().parent)))
    table.waivers |= dict(options.waive)
    if not all(isinstance(reason, str) and reason.strip() for reason in table.waivers.values()):
        parser.error("a waiver needs a reason")
    names = [part for name in options.rows or table.rows for part in table.named(name) if options.stage in (None, table.rows[part].stage)]

    # The work tree takes the lock, so the results are read after it.
    tree = None if options.list else WorkTree(root, commit, folder)
    check = Check(table, commit, folder)
    if tree:
        check.run(tree, names, deadline)
    return 0 if check.report() else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("release-check: interrupted; the same command resumes the check", file=sys.stderr)
        sys.exit(130)
    except (ValueError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"release-check: {error}")
