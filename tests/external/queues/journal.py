"""Reads what an application has recorded, and counts what became of its jobs or increments.

| line | meaning |
|---|---|
| ready | a worker has started |
| sent N | the library has confirmed job N, or an increment has returned N |
| unconfirmed TEXT | it has raised an error instead |
| error TEXT | it has reported any other error |
| dropped N | a worker's library has received job N and then forgotten it |
| done N | job N has run once more |
| total N | the final value of a counter |
"""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Tally:
    confirmed: int
    errors: int
    lost: int
    repeated: int
    exits: int

    def is_flawless(self) -> bool:
        return self.confirmed > 0 and not (self.errors or self.lost or self.repeated or self.exits)


class Journal:
    def __init__(self, path: Path) -> None:
        path.touch()
        self.path = path
        self.offset = 0
        self.events: Counter[str] = Counter()
        self.errors: list[str] = []
        self.numbers: dict[str, Counter[int]] = {event: Counter() for event in ("sent", "dropped", "done", "total")}

    def read(self) -> None:
        """Takes in the new lines, except one that is still being written."""
        with self.path.open("rb") as file:
            file.seek(self.offset)
            lines = file.read().split(b"\n")[:-1]
        for line in lines:
            self.offset += len(line) + 1
            event, _, detail = line.decode(errors="replace").partition(" ")
            self.events[event] += 1
            if event in self.numbers:
                self.numbers[event][int(detail)] += 1
            elif event != "ready":
                self.errors.append(detail)

    def missing_jobs(self) -> set[int]:
        return self.numbers["sent"].keys() - self.numbers["done"].keys()

    def tally_jobs(self, exits: int) -> Tally:
        repeated = sum(runs > 1 for runs in self.numbers["done"].values())
        return Tally(self.events["sent"], len(self.errors), len(self.missing_jobs()), repeated, exits)

    def tally_increments(self) -> Tally:
        """The replies must be the numbers from 1 to the total, each once. A failed increment may explain one gap."""
        (total,) = self.numbers["total"]
        counted = sum(1 <= reply <= total for reply in self.numbers["sent"])
        lost = self.events["sent"] - counted
        repeated = max(total - counted - self.events["unconfirmed"], 0)
        return Tally(self.events["sent"], len(self.errors), lost, repeated, exits=0)
