"""Stores the result of each finished run, and knows which failing seeds must be replayed."""

import json
import re
from dataclasses import asdict, dataclass
from itertools import takewhile
from pathlib import Path

from rows import Row


@dataclass(frozen=True)
class Result:
    row: str
    hash: str
    commit: str
    failure: str | None
    minutes: float
    # The machine's load before and after the run.
    load: list[float]
    log: str
    seed: int
    # Commands, in which {run} stands for the row's command. So a seed outlasts a correction of its row.
    replays: list[str]

    def replay_commands(self, row: Row) -> list[str]:
        return [replay.replace("{run}", row.run).replace("{seed}", str(self.seed)) for replay in self.replays]


def find_replays(row: Row, output: str) -> list[str]:
    """Returns the commands that repeat the failures in a row's output."""
    replays: list[str] = re.findall(r"^replay: (make [\w =-]+)$", output, re.MULTILINE)
    for path, target in re.findall(r"Test unit written to \S*/(target/fuzz/found/(\w+)/(?!slow-unit)[\w-]+)", output):
        replays.append(f"make fuzz TARGET={target} INPUT={path}")
    # Cargo prints the output of each failed test under a heading. A test ends at its first failing seed.
    for test in re.split(r"^---- .* ----$", output, flags=re.MULTILINE):
        seeds = re.findall(r"failed with APEXKV_SEED=(\d+)", test) or re.findall(r"APEXKV_SEED=(\d+)", test)
        if seeds and "replay: make " not in test:
            replays.append(f"export APEXKV_SEED={seeds[-1]}; {{run}}")
    if not replays and "{seed}" in row.run:
        replays.append("{run}")
    return list(dict.fromkeys(replays))


class Results:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.all = [Result(**fields) for fields in json.loads(path.read_text())] if path.exists() else []

    def add(self, result: Result) -> None:
        self.all.append(result)
        draft = self.path.with_suffix(".new")
        draft.write_text(json.dumps([asdict(result) for result in self.all], indent=1))
        draft.replace(self.path)

    def of(self, row: Row) -> list[Result]:
        return [result for result in self.all if result.row == row.name]

    def valid(self, row: Row, current_hash: str) -> Result | None:
        """Returns the result that holds now. A failure holds until the row passes, whatever has changed."""
        results = self.of(row)
        if results and results[-1].failure:
            return results[-1]
        return next((result for result in reversed(results) if result.hash == current_hash), None)

    def open_failures(self, row: Row) -> list[Result]:
        """Returns the failures since the row's last pass, the latest first."""
        return list(takewhile(lambda result: result.failure, reversed(self.of(row))))

    def due_replays(self, row: Row) -> list[str]:
        return list(dict.fromkeys(command for result in self.open_failures(row) for command in result.replay_commands(row)))

    def due_reruns(self, row: Row) -> int:
        """Counts the due replays that run the whole row, and so take as long."""
        return sum("{run}" in replay for result in self.open_failures(row) for replay in result.replays)
