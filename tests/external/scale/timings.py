"""The three sizes at which commands are compared, and the tables of their time and memory."""

from collections import defaultdict
from dataclasses import dataclass

from measuring import number
from suite import MIB, Suite

SLOWEST_ROWS = 12


@dataclass(frozen=True)
class Size:
    count: int
    value_bytes: int

    def __str__(self) -> str:
        return f"{self.count:,} of {self.value_bytes:,} B"

    def values(self, letter: bytes = b"v") -> list[bytes]:
        """Distinct values, in no order."""
        return [name.ljust(self.value_bytes, b".") for name in self.names(letter)]

    def names(self, letter: bytes = b"n") -> list[bytes]:
        return [b"%b%09d" % (letter, index * 387_420_489 % 10**9) for index in range(self.count)]


@dataclass
class Timing:
    seconds: float
    reference_seconds: float
    # The peak of any node, above that of the empty cluster.
    memory_bytes: int


class Timings:
    def __init__(self, suite: Suite) -> None:
        self.small = Size(suite.size // 10, 10)
        self.large = Size(suite.size, 10)
        self.wide = Size(suite.scaled(40_000), 1024)
        self.sizes = (self.small, self.large, self.wide)
        self.families: dict[str, dict[str, dict[Size, Timing]]] = defaultdict(lambda: defaultdict(dict))

    def add(self, family: str, step: str, size: Size, timing: Timing) -> None:
        self.families[family][step][size] = timing

    def comparable(self, family: str) -> dict[str, dict[Size, Timing]]:
        """The steps that have passed with both numbers of small elements."""
        return {step: row for step, row in self.families[family].items() if self.small in row and self.large in row}

    def print_growth(self) -> None:
        counts = f"{self.small.count:,} | {self.large.count:,}"
        print(f"\n| family | steps | seconds, {counts} | growth | MiB, {counts} | growth |\n|---|{'---:|' * 7}")
        for family in self.families:
            rows = self.comparable(family).values()
            if not rows:
                continue
            seconds = [sum(row[size].seconds for row in rows) for size in (self.small, self.large)]
            memory = [max(row[size].memory_bytes for row in rows) / MIB for size in (self.small, self.large)]
            print(f"| {family} | {len(rows)} | {growth(seconds, 2)} | {growth(memory, 0)} |")

    def print_slowest(self, shows_all: bool) -> None:
        rows = [(family, step, row) for family in self.families for step, row in self.comparable(family).items()]
        rows.sort(key=lambda row: row[2][self.large].seconds, reverse=True)
        counts = f"{self.small.count:,} | {self.large.count:,}"
        print(f"\n| ms | {counts} | growth | Redis or etcd | {self.wide} | Redis or etcd |\n|---|{'---:|' * 6}")
        for family, step, row in rows if shows_all else rows[:SLOWEST_ROWS]:
            cells = [growth([row[self.small].seconds * 1000, row[self.large].seconds * 1000], 0)]
            cells.append(number(row[self.large].reference_seconds * 1000))
            wide = row.get(self.wide)
            cells += [number(wide.seconds * 1000), number(wide.reference_seconds * 1000)] if wide else ["-", "-"]
            print(f"| {family}: {step} | {' | '.join(cells)} |")


def growth(figures: list[float], digits: int) -> str:
    small, large = figures
    return f"{number(small, digits)} | {number(large, digits)} | {number(large / small if small else None, 1)}"
