"""Measures stores in interleaved rounds, and turns the samples into tables.

The speed of a shared machine drifts, so a ratio is taken within each round, and the median of those ratios is reported.
"""

import argparse
import contextlib
import math
import statistics
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from measuring import progress
from processes import Failure
from stores import Store

# The figures of one run, by name.
Sample = dict[str, float]
# For each store, a sample from each round.
Samples = dict[str, list[Sample]]
ATTEMPTS = 3


def positive(text: str) -> float:
    if not 0 < float(text) < 1e6:
        raise argparse.ArgumentTypeError("give a number above 0")
    return float(text)


def count(text: str) -> int:
    return int(positive(str(int(text))))


def folder(text: str) -> Path:
    return Path(text).resolve()


def add_options(parser: argparse.ArgumentParser, rounds: int, seconds: float) -> None:
    """The options that all comparisons have."""
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    parser.add_argument("--etcd", default="etcd", metavar="PROGRAM", help="the etcd server")
    parser.add_argument("--etcd-load", default="target/etcd-load", metavar="PROGRAM", help="the load generator for etcd's API")
    parser.add_argument("--etcd-connections", type=count, default=4, metavar="N", help="that its clients share (default: %(default)s)")
    parser.add_argument("--out", type=Path, metavar="DIR", help="also write the results into files there")
    parser.add_argument("--only", action="append", metavar="TEXT", help="only this row, or those that contain the text; may be repeated")
    parser.add_argument("--rounds", type=count, default=rounds, help="runs of each store in each row (default: %(default)s)")
    parser.add_argument("--seconds", type=positive, default=seconds, help="duration of a run (default: %(default)s)")


def select(names: Iterable[str], only: Sequence[str] | None) -> list[str]:
    names = list(names)
    chosen = set() if only else set(names)
    for text in only or ():
        matches = [text] if text in names else [name for name in names if text in name]
        chosen.update(matches)
        if not matches:
            raise Failure(f"--only '{text}' matches no row. The rows are:\n  " + "\n  ".join(names))
    return [name for name in names if name in chosen]


@contextlib.contextmanager
def keep_going(what: str) -> Iterator[None]:
    """Reports a failure, so that it does not cost the rest of a long run."""
    try:
        yield
    except (Failure, OSError) as failure:
        print(f"{what} has failed: {failure}", file=sys.stderr)


def order[Side](names: Sequence[Side], number: int) -> list[Side]:
    """The order of a round. It rotates, and changes direction after each full turn, so that no store always follows the same one."""
    turn, first = divmod(number, len(names))
    rotated = [*names[first:], *names[:first]]
    return rotated[::-1] if turn % 2 and len(names) > 2 else rotated


def in_rounds[Side, T](
    what: str,
    sides: Sequence[Side],
    rounds: int,
    measure: Callable[[Side], T],
    *,
    rotates: bool = True,
    before_round: Callable[[int], None] | None = None,
) -> dict[Side, list[T]]:
    """Measures each side once in each round, and returns the results of each."""
    results: dict[Side, list[T]] = {side: [] for side in sides}
    for number in range(rounds):
        if before_round:
            before_round(number)
        for step, side in enumerate(order(sides, number) if rotates else sides):
            progress(f"{what}: round {number + 1} of {rounds}, run {step + 1} of {len(sides)}")
            results[side].append(measure(side))
    progress("")
    return results


def retry[T](what: str, run: Callable[[], T]) -> T:
    """A run that fails, as it does if an election comes in between, is reported and repeated."""
    for _ in range(ATTEMPTS - 1):
        try:
            return run()
        except Failure as failure:
            print(f"{what}: a run failed and is repeated: {failure}", file=sys.stderr)
    return run()


def interleave(row: str, stores: Mapping[str, Store], rounds: int, measure: Callable[[Store], Sample]) -> Samples:
    """Measures stores in rounds, and lets each come to rest after its run."""

    def run(store: Store) -> Sample:
        try:
            return measure(store)
        finally:
            store.settle()

    started = time.monotonic()
    samples = in_rounds(row, list(stores), rounds, lambda name: retry(f"{row}, {name}", partial(run, stores[name])))
    print(f"{row}: measured in {time.monotonic() - started:.0f} s", file=sys.stderr)
    return samples


@dataclass(frozen=True)
class Spread:
    lowest: float
    median: float
    highest: float

    @staticmethod
    def of(values: Sequence[float]) -> Spread:
        return Spread(min(values), statistics.median(values), max(values))

    def __str__(self) -> str:
        return f"{self.median:.2f} ({self.lowest:.2f} to {self.highest:.2f})"


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """The confidence interval of their median, at 95 %, by the sign test. With fewer than six values it is only their range."""
    ordered = sorted(values)
    outside = max(0, math.floor((len(ordered) - 1 - 1.96 * math.sqrt(len(ordered))) / 2))
    return ordered[outside], ordered[-1 - outside]


def spread(samples: Samples, store: str, figure: str) -> Spread:
    return Spread.of([sample[figure] for sample in samples[store]])


def median(samples: Samples, store: str, figure: str) -> str:
    """With about three significant digits; empty if the store or the figure was not measured."""
    if store not in samples or figure not in samples[store][0]:
        return ""
    value = spread(samples, store, figure).median
    return f"{float(f'{value:.3g}'):,.{0 if value >= 100 or value == 0 else 1 if value >= 10 else 2}f}"


def ratio(samples: Samples, store: str, base: str, figure: str) -> str:
    """The median and range of the rounds' ratios; empty if there is none."""
    pairs = zip(samples.get(store, []), samples.get(base, []), strict=False)
    ratios = [ours[figure] / theirs[figure] for ours, theirs in pairs if theirs[figure]]
    return str(Spread.of(ratios)) if ratios else ""


def table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """A table in Markdown that is also aligned as text. Empty columns are left out."""
    columns = [column for column in zip(heads, *rows, strict=True) if any(column[1:])]
    if not columns:
        return ""
    widths = [max(3, *map(len, column)) for column in columns]
    cells = [[cell.ljust(widths[0]) for cell in columns[0]]]
    cells += [[cell.rjust(width) for cell in column] for column, width in zip(columns[1:], widths[1:], strict=True)]
    lines = ["| " + " | ".join(line) + " |" for line in zip(*cells, strict=True)]
    rule = "|" + "-" * (widths[0] + 2) + "|" + "".join("-" * (width + 1) + ":|" for width in widths[1:])
    return "\n".join([lines[0], rule, *lines[1:], "", ""])


def details(results: Mapping[str, Samples], figures: Mapping[str, str]) -> str:
    """The medians of more figures, for each store of each row. `figures` has their headings."""
    rows = [[f"{row}: {store}", *(median(found, store, name) for name in figures)] for row, found in results.items() for store in found]
    return table(["", *figures.values()], [row for row in rows if any(row[1:])])
