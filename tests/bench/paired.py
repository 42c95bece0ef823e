"""What the benchmarks share that measure two sides in pairs: their options, the load generator in load/, and a table with targets."""

import argparse
import json
import math
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from processes import Scratch, output, require_programs
from rounds import Spread, count, folder, in_rounds
from stores import ApexKV


def duration(text: str) -> float:
    if not 0.001 <= float(text) <= 3600:
        raise argparse.ArgumentTypeError("give a number from 0.001 to 3600")
    return float(text)


def duration_text(seconds: float) -> str:
    return f"{seconds:g}s" if seconds >= 1 else f"{seconds * 1000:g}ms"


def new_parser(description: str | None, rounds: int, seconds: float) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    parser.add_argument("--load", default="target/release/load", metavar="PROGRAM", help="the program built from tests/bench/load")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    parser.add_argument("--rounds", type=count, default=rounds, help="pairs of runs for each row (default: %(default)s)")
    parser.add_argument("--seconds", type=duration, default=seconds, help="duration of a run (default: %(default)s)")
    return parser


def add_only(parser: argparse.ArgumentParser, measurements: Sequence[str]) -> None:
    def names(text: str) -> list[str]:
        if not set(text.split(",")) <= set(measurements):
            raise argparse.ArgumentTypeError(f"choose from {', '.join(measurements)}")
        return text.split(",")

    parser.add_argument("--only", type=names, action="extend", metavar="NAME,...", help=f"only these of: {', '.join(measurements)}")


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    options = parser.parse_args()
    require_programs(dict.fromkeys([str(options.new / "apexkv"), str(options.new / "apexkv-client"), options.load], "make bench-build"))
    return options


def ready_cluster(options: argparse.Namespace, scratch: Scratch, server: Path | None = None) -> ApexKV:
    cluster = ApexKV(scratch, options.new, server=server)
    cluster.wait_ready()
    return cluster


def run_load(options: argparse.Namespace, *arguments: object) -> Any:
    """The figures of one run. The generator ends by itself if a server is silent."""
    return json.loads(output([options.load, *arguments], timeout=None, warns=True))


def in_pairs[Side, T](what: str, sides: tuple[Side, Side], rounds: int, measure: Callable[[Side], T]) -> list[tuple[T, T]]:
    """The results of each round. The sides take turns at going first, so that a temporary slowdown of the machine affects both."""
    ours, base = in_rounds(what, sides, rounds, measure).values()
    return list(zip(ours, base, strict=True))


@dataclass(frozen=True)
class Target:
    """Conditions on the median ratio of a row, and on the median of its first side."""

    least_ratio: float = 0
    below: float = math.inf
    at_most_base: bool = False
    most_ratio: float = 0

    def __str__(self) -> str:
        if self.least_ratio:
            return f"ratio >= {self.least_ratio:g}"
        if self.most_ratio:
            return f"ratio <= {self.most_ratio:g}"
        if self.below < math.inf:
            return f"< {self.below:g}, <= base" if self.at_most_base else f"< {self.below:g}"
        return ""

    def is_met(self, ours: float, base: float, ratio: float) -> bool:
        if self.most_ratio:
            return ratio <= self.most_ratio
        return (not self.least_ratio or ratio >= self.least_ratio) and ours < self.below and (ours <= base or not self.at_most_base)


def print_heading() -> None:
    print(f"| {'ApexKV : base':<48} |    ApexKV |      base |  ratio |       range |         target |")
    print("|---|---:|---:|---:|---:|---:|", flush=True)


def print_row(name: str, target: Target, pairs: Sequence[tuple[float, float]]) -> None:
    ours, base = (statistics.median(side) for side in zip(*pairs, strict=True))
    ratio, ratio_text, range_text = math.nan, "", ""
    # A latency is 0 if the event overtakes the reply.
    if all(second > 0 for _, second in pairs):
        ratios = Spread.of([first / second for first, second in pairs])
        ratio, ratio_text, range_text = ratios.median, f"{ratios.median:.3f}", f"{ratios.lowest:.2f}-{ratios.highest:.2f}"
    digits = 3 if max(ours, base) < 100 else 0
    mark = " " if target.is_met(ours, base, ratio) else "!"
    figures = f"{ours:>9.{digits}f} | {base:>9.{digits}f} | {ratio_text:>6} | {range_text:>11}"
    print(f"| {name:<48} | {figures} | {target!s:>13}{mark} |", flush=True)
