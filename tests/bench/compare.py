#!/usr/bin/env python3
"""Compares ApexKV with Redis, with Redis and two replicas, with etcd, and with an older build: `make bench-compare`.

docs/contributing/measuring.md describes the method. The servers inherit the environment.
"""

import argparse
import enum
import json
import os
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

import loads
import plot
from measuring import machine
from processes import Failure, Scratch, output, require_programs, run_main, scratch_in
from rounds import Sample, Samples, add_options, count, details, folder, interleave, keep_going, median, ratio, select, spread, table
from stores import ApexKV, Etcd, Redis, Store, slow_syncs, version

STORES = {
    "new": "ApexKV", "leases": "ApexKV with read leases", "old": "old build",
    "redis": "one Redis", "replicas": "Redis with two replicas", "etcd": "etcd",
}
BUILDS = ("new", "old")
SEGMENT_BYTES = 64 << 20
SLOW_SYNC = ", syncs +1 ms"


class Setup(enum.Enum):
    """Rows with the same setup share their servers."""

    DEFAULT = enum.auto()
    SLOW_SYNC = enum.auto()
    SEGMENTS = enum.auto()
    BULK = enum.auto()


class Kind(enum.Enum):
    THROUGHPUT = enum.auto()
    LATENCY = enum.auto()
    # A run takes some seconds, whatever --seconds says.
    LONG = enum.auto()


@dataclass(frozen=True)
class Row:
    kind: Kind
    setup: Setup
    stores: tuple[str, ...]
    measure: Callable[[Store], Sample]


def client(options: argparse.Namespace, store: Store) -> list[object]:
    """The new client drives both builds."""
    assert isinstance(store, ApexKV)
    return [options.new / "apexkv-client", *store.client_flags]


def throughput(options: argparse.Namespace, command: str, connections: int, pipeline: int, setup: Setup = Setup.DEFAULT) -> Row:
    benchmark = loads.TimedBenchmark(command, connections, pipeline, options.seconds)
    etcd_call = {"SET": "put", "GET": "range"}.get(command, "")

    def measure(store: Store) -> Sample:
        if isinstance(store, Etcd):
            return loads.etcd_rate(options, store, etcd_call, connections)
        return benchmark(store)

    stores = (*BUILDS, "redis", "leases" if command == "GET" else "replicas")
    # etcd has no pipelines, and its syncs do not pass through the C library, where they are slowed down.
    has_etcd = etcd_call and pipeline == 1 and setup is Setup.DEFAULT
    return Row(Kind.THROUGHPUT, setup, (*stores, "etcd") if has_etcd else stores, measure)


def latency(options: argparse.Namespace, command: str, rate: int | None, setup: Setup) -> Row:
    flags = ["--workload", command.lower(), "--warmup", "50ms", "--duration", f"{options.seconds * 1000:.0f}ms"]
    flags += ["--connections", "16", "--depth", "16", "--rate", str(rate)] if rate else ["--connections", "1"]
    return Row(Kind.LATENCY, setup, BUILDS, lambda store: loads.client_sample(output([*client(options, store), "bench", *flags])))


def all_rows(options: argparse.Namespace) -> Iterator[tuple[str, Row]]:
    def across_segments(store: Store) -> Sample:
        return loads.redis_benchmark(store, 2 * SEGMENT_BYTES // 2048, ["-t", "SET", "-c", 16, "-r", 10_000, "-d", 2048])

    def bulk(store: Store) -> Sample:
        assert isinstance(store, ApexKV)
        return loads.bulk(store, client(options, store), value_bytes=256 << 10, keys=16, warmup=2, seconds=4)

    for command, connections, pipeline in (
        ("GET", 1, 1), ("GET", 64, 1), ("GET", 64, 16), ("SET", 1, 1), ("SET", 64, 1), ("SET", 64, 16), ("INCR", 1, 1), ("INCR", 64, 1),
        ("INCR", 64, 16),
    ):
        yield f"{command} {connections}x{pipeline}", throughput(options, command, connections, pipeline)
    yield f"SET 64x1{SLOW_SYNC}", throughput(options, "SET", 64, 1, Setup.SLOW_SYNC)
    for setup, suffix in ((Setup.DEFAULT, ""), (Setup.SLOW_SYNC, SLOW_SYNC)):
        for command, rate in (("SET", None), ("INCR", None), ("SET", 500), ("SET", 3000)):
            yield f"latency of {command}, {f'{rate:,}/s' if rate else 'one client'}{suffix}", latency(options, command, rate, setup)
    yield "segments", Row(Kind.LONG, Setup.SEGMENTS, BUILDS, across_segments)
    yield "bulk", Row(Kind.LONG, Setup.BULK, BUILDS, bulk)


def start(options: argparse.Namespace, scratch: Scratch, name: str, environment: Mapping[str, str]) -> Store:
    if name == "etcd":
        return Etcd(scratch, options.etcd)
    if name in ("redis", "replicas"):
        return Redis(scratch, 2 if name == "replicas" else 0, environment)
    return ApexKV(scratch, options.old if name == "old" else options.new, options.nodes, environment=environment)


def prepare(options: argparse.Namespace, scratch: Scratch, setup: Setup, rows: list[Row]) -> dict[str, Store]:
    """Starts the stores that these rows need, with all keys if a row measures throughput."""
    environment = slow_syncs(scratch, 1000) if setup is Setup.SLOW_SYNC else {}
    names = [name for name in STORES if name not in options.without and any(name in row.stores for row in rows)]
    stores = {name: start(options, scratch, name, environment) for name in names}
    for name, store in stores.items():
        store.wait_ready()
        if name == "leases" and isinstance(store, ApexKV):
            store.enable_read_leases()
        if isinstance(store, Etcd):
            loads.etcd_fill(options.etcd_load, store, loads.KEYS, loads.VALUE_BYTES)
        elif any(row.kind is Kind.THROUGHPUT for row in rows):
            loads.fill(store)
    for store in stores.values():
        store.settle()
    return stores


def measure(options: argparse.Namespace, setup: Setup, rows: Mapping[str, Row], results: dict[str, Samples]) -> None:
    """Fills `results` with the rows of one setup."""
    with scratch_in(options.scratch_in) as scratch:
        stores = prepare(options, scratch, setup, list(rows.values()))
        for name, row in rows.items():
            rounds = options.long_rounds if row.kind is Kind.LONG else options.rounds
            with keep_going(name):
                results[name] = interleave(name, {key: stores[key] for key in stores if key in row.stores}, rounds, row.measure)


def throughput_tables(results: Mapping[str, Samples]) -> str:
    rates = [[row, *(median(found, store, "rate") for store in STORES)] for row, found in results.items()]
    bases = ("redis", "replicas", "etcd", "old")
    subjects = [(row, found, "new") for row, found in results.items()]
    subjects += [(f"{row}, read leases", found, "leases") for row, found in results.items() if "leases" in found]
    ratios = [[row, *(ratio(found, store, base, "rate") for base in bases)] for row, found, store in subjects]
    heads = ["ApexKV's rate as a multiple of", *(STORES[base] for base in bases)]
    return table(["requests per second", *STORES.values()], rates) + table(heads, [row for row in ratios if any(row[1:])])


def latency_table(results: Mapping[str, Samples]) -> str:
    def cells(found: Samples, figure: str) -> list[str]:
        return [median(found, "new", figure), median(found, "old", figure), ratio(found, "new", "old", figure)]

    rows = [[row.removeprefix("latency of "), *cells(found, "p50"), *cells(found, "p99")] for row, found in results.items()]
    return table(["latency, ms", "p50", "old p50", "ratio", "p99", "old p99", "ratio"], rows)


def long_table(results: Mapping[str, Samples]) -> str:
    rows = []
    for row, figure, label in (
        ("segments", "max", "slowest SET across changes of segment, ms"),
        ("bulk", "amplification", "256 KiB values: bytes written per byte"),
        ("bulk", "mb", "256 KiB values: MB/s"),
    ):
        if found := results.get(row):
            rows.append([label, median(found, "new", figure), median(found, "old", figure), ratio(found, "new", "old", figure)])
    if found := results.get("bulk"):
        for figure, label in (("busy", "BUSY"), ("errors", "other errors")):
            totals = [f"{sum(sample[figure] for sample in found[build]):,.0f}" if build in found else "" for build in BUILDS]
            rows.append([f"256 KiB values: {label}, in all runs", *totals, ""])
    return table(["", STORES["new"], STORES["old"], "ratio"], rows)


def draw(results: Mapping[str, Samples]) -> str:
    def bars(found: Samples) -> list[plot.Bar]:
        spreads = {store: spread(found, store, "rate") for store in STORES if store in found}
        return [plot.Bar(STORES[store], rates.lowest, rates.median, rates.highest) for store, rates in spreads.items()]

    panels = {row: bars(found) for row, found in results.items()}
    return plot.bar_panels("Requests per second, by connections x pipeline", panels, list(STORES.values()))


def report(options: argparse.Namespace, heading: str, rows: Mapping[str, Row], results: Mapping[str, Samples]) -> None:
    of_kind = {kind: {name: results[name] for name, row in rows.items() if name in results and row.kind is kind} for kind in Kind}
    text = throughput_tables(of_kind[Kind.THROUGHPUT]) + latency_table(of_kind[Kind.LATENCY]) + long_table(results)
    more = details(of_kind[Kind.THROUGHPUT], {"p50": "p50, ms", "p99": "p99, ms", "cpu": "servers' CPU, µs per request"})
    print(more + text, end="")
    if options.out:
        (options.out / "compare.md").write_text(f"{heading}\n{text}")
        (options.out / "compare.json").write_text(json.dumps(results))
        if of_kind[Kind.THROUGHPUT]:
            (options.out / "compare.svg").write_text(draw(of_kind[Kind.THROUGHPUT]))
        print(f"The tables, the plot and all samples are in {options.out}/compare.*")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add_options(parser, rounds=8, seconds=0.4)
    parser.add_argument("--long-rounds", type=count, default=3, help="rounds of the rows segments and bulk (default: %(default)s)")
    parser.add_argument("--old", type=folder, metavar="DIR", help="folder of an older apexkv and apexkv-client, to compare with")
    parser.add_argument("--without", action="append", default=[], choices=list(STORES)[1:], help="leave a store out; may be repeated")
    parser.add_argument("--nodes", type=count, default=3, help="of ApexKV (default: %(default)s)")
    options = parser.parse_args()
    if not options.old:
        options.without.append("old")
    return options


def servers(options: argparse.Namespace, rows: Mapping[str, Row]) -> str:
    """Checks that all programs are there, and returns the servers' versions."""
    used = {store for row in rows.values() for store in row.stores} - set(options.without)
    remedies = {str(options.new / program): "make build" for program in ("apexkv", "apexkv-client")}
    remedies["redis-benchmark"] = "apt-get install redis-tools"
    versions: dict[str, object] = {"ApexKV": options.new / "apexkv"}
    if "old" in used:
        remedies |= {str(options.old / program): "--old names the folder of a build" for program in ("apexkv", "apexkv-client")}
        versions["old build"] = options.old / "apexkv"
    if used & {"redis", "replicas"}:
        remedies["redis-server"] = "apt-get install redis-server, or give --without redis --without replicas"
        versions["Redis"] = "redis-server"
    if "etcd" in used:
        remedies[options.etcd] = "apt-get install etcd-server, or give --without etcd"
        remedies[options.etcd_load] = "install Go and golang-etcd-server-dev; make builds it then. Or give --without etcd"
        versions["etcd"] = options.etcd
    if any(row.setup is Setup.SLOW_SYNC for row in rows.values()):
        remedies["cc"] = "install GCC 16"
    require_programs(remedies)
    return ", ".join(f"{name} {version(program)}" for name, program in versions.items())


def main() -> None:
    options, started = parse(), time.monotonic()
    rows = dict(all_rows(options))
    rows = {name: rows[name] for name in select(rows, options.only)}
    heading = "\n".join([
        *machine(os.fspath(options.scratch_in)), servers(options, rows),
        f"Medians of {options.rounds} rounds of {options.seconds} s; in parentheses the range. 64x16: 64 connections, pipelines of 16.\n",
    ])
    print(heading, flush=True)
    if options.out:
        options.out.mkdir(parents=True, exist_ok=True)
    results: dict[str, Samples] = {}
    try:
        for setup in Setup:
            if chosen := {name: row for name, row in rows.items() if row.setup is setup}:
                with keep_going("; ".join(chosen)):
                    measure(options, setup, chosen, results)
    finally:
        report(options, heading, rows, results)
    print(f"This took {time.monotonic() - started:.0f} s.")
    if failed := [name for name in rows if name not in results]:
        raise Failure(f"these rows have failed: {'; '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
