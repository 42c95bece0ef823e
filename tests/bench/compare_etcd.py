#!/usr/bin/env python3
"""Compares ApexKV's etcd API with etcd, three nodes each, under the same clients: `make bench-etcd`.

docs/contributing/measuring.md describes the method. The servers inherit the environment.
"""

import argparse
import contextlib
import http.client
import json
import os
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

import loads
from apiserver import CONFIG_MAPS, ApiServer, config_map
from measuring import machine
from processes import HOST, TIMEOUT_SECONDS, Failure, output, require_programs, run_main, scratch_in
from rounds import Sample, Samples, add_options, count, details, interleave, keep_going, median, ratio, select, table
from stores import ApexKV, Etcd, Store, version

CLIENTS = 64
LIST_VALUE_BYTES = 1024
HISTORY_BYTES = 1 << 30
EARLY_REVISION = 100
MEMORY_SAMPLE_SECONDS = 0.02
WRITE_INTERVAL_SECONDS = 0.02
# After a node is back, gRPC reconnects to it within its backoff, which starts at one second.
RECONNECT_SECONDS = 2.0
RATE = {"rate": "per second"}
START = {"seconds": "s", "anonymous": "MiB without mapped files"}
LIST = {"seconds": "s", "anonymous": "MiB without mapped files", "resident": "MiB with mapped files"}


@dataclass(frozen=True)
class Row:
    """Rows with the same `prepare` share their servers. `figures` has the unit of each figure that is reported."""

    prepare: Callable[[Store], None]
    measure: Callable[[Store], Sample]
    rounds: int
    figures: Mapping[str, str]


def paged_list(options: argparse.Namespace, page_keys: int, store: Store) -> Sample:
    """Memory is the highest sum over all three nodes while the list runs."""
    flags = ["-keys", options.keys, "-value-bytes", LIST_VALUE_BYTES, "-page-keys", page_keys]
    load = store.scratch.start(loads.etcd_load(options.etcd_load, store, *flags, "list"))
    peaks = {"anonymous": 0.0, "resident": 0.0}
    while True:
        for name, label in (("anonymous", "RssAnon"), ("resident", "VmRSS")):
            peaks[name] = max(peaks[name], sum(node.figure("status", label) for node in store.nodes) / 1024)
        if load.has_finished():
            return {**json.loads(load.log.read_text().splitlines()[-1]), **peaks}
        time.sleep(MEMORY_SAMPLE_SECONDS)


def write_history(options: argparse.Namespace, store: Store) -> None:
    for _ in range(HISTORY_BYTES // (options.keys * LIST_VALUE_BYTES)):
        loads.etcd_fill(options.etcd_load, store, options.keys, LIST_VALUE_BYTES)


def restart_follower(store: Store) -> Sample:
    """Measures the time from the start of a killed follower until it reads a key at an early revision by itself."""
    number = store.follower()
    node = store.nodes[number]
    request = json.dumps({"key": "AA==", "range_end": "AA==", "limit": 1, "revision": EARLY_REVISION, "serializable": True})

    def reads() -> bool:
        with contextlib.closing(http.client.HTTPConnection(HOST, store.etcd_ports[number], TIMEOUT_SECONDS)) as connection:
            connection.request("POST", "/v3/kv/range", request)
            return "kvs" in json.loads(connection.getresponse().read())

    node.kill()
    started = time.monotonic()
    node.start()
    store.scratch.wait_for("the restarted follower", reads)
    sample = {"seconds": time.monotonic() - started, "anonymous": node.figure("status", "RssAnon") / 1024}
    store.wait_ready()
    return sample


class Failover:
    """Kills the leader under a kube-apiserver, and measures the time to the first write that the API server acknowledges.

    Writes start at a fixed interval without waiting for each other. etcd loses those that it passes to the dead leader, and a single
    writer would measure only their timeout.
    """

    def __init__(self, program: str) -> None:
        self.program = program
        self.servers: dict[Store, ApiServer] = {}

    def prepare(self, store: Store) -> None:
        self.servers[store] = ApiServer(self.program, store)
        self.servers[store].wait_ready()

    def first_write(self, server: ApiServer, failure: Callable[[], None]) -> float:
        """Returns the seconds from the start of `failure` to the first acknowledgement of a write that was sent after its end."""
        acknowledged, times = threading.Event(), []

        def write(connection: http.client.HTTPSConnection) -> None:
            with contextlib.closing(connection), contextlib.suppress(OSError, Failure):
                if server.send(connection, "POST", f"{CONFIG_MAPS}?timeout=2s", config_map(uuid.uuid4().hex)).status == 201:
                    times.append(time.monotonic())
                    acknowledged.set()

        connection, started, writers = server.connect(), time.monotonic(), []
        failure()
        while True:
            writers.append(threading.Thread(target=write, args=[connection], daemon=True))
            writers[-1].start()
            if acknowledged.wait(WRITE_INTERVAL_SECONDS):
                break
            if time.monotonic() - started > TIMEOUT_SECONDS:
                raise Failure(f"kube-apiserver has acknowledged no write for {TIMEOUT_SECONDS:.0f} s")
            connection = server.connect()
        for writer in writers:
            writer.join()
        return min(times) - started

    def measure(self, store: Store) -> Sample:
        server, leader = self.servers[store], store.nodes[store.leader()]
        undisturbed = self.first_write(server, lambda: None)
        try:
            seconds = self.first_write(server, leader.kill)
        finally:
            leader.kill()
            leader.start()
        store.wait_ready()
        server.wait_ready()
        time.sleep(RECONNECT_SECONDS)
        return {"ms": seconds * 1000, "undisturbed": undisturbed * 1000}


def all_rows(options: argparse.Namespace) -> dict[str, Row]:
    def rate(call: str, keys: int) -> Callable[[Store], Sample]:
        return lambda store: loads.etcd_rate(options, store, call, CLIENTS, keys)

    small = partial(loads.etcd_fill, options.etcd_load, keys=options.keys, value_bytes=loads.VALUE_BYTES)
    large = partial(loads.etcd_fill, options.etcd_load, keys=options.keys, value_bytes=LIST_VALUE_BYTES)
    failover = Failover(options.kube_apiserver)
    times = {"ms": "ms", "undisturbed": "ms for a write without a kill"}
    return {
        "Range, distinct keys": Row(small, rate("range", options.keys), options.rounds, RATE),
        "Put, distinct keys": Row(small, rate("put", options.keys), options.rounds, RATE),
        "Put, one key": Row(small, rate("put", 1), options.rounds, RATE),
        "Put, guarded by one lock": Row(small, rate("guarded-put", options.keys), options.rounds, {**RATE, "p99": "p99, ms"}),
        "compare-and-set, one key": Row(small, rate("cas", 1), options.rounds, RATE),
        "list in pages of 500": Row(large, partial(paged_list, options, 500), options.lists, LIST),
        "list in pages of 10,000": Row(large, partial(paged_list, options, 10_000), options.lists, LIST),
        "start with 1 GiB of history": Row(partial(write_history, options), restart_follower, options.lists, START),
        "failover under kube-apiserver": Row(failover.prepare, failover.measure, options.kills, times),
    }


def measure(options: argparse.Namespace, rows: Mapping[str, Row], results: dict[str, Samples]) -> None:
    """Fills `results` with rows that share their servers."""
    with scratch_in(options.scratch_in) as scratch:
        stores = {"ApexKV": ApexKV(scratch, options.new, etcd_api=True), "etcd": Etcd(scratch, options.etcd)}
        for store in stores.values():
            store.wait_ready()
            next(iter(rows.values())).prepare(store)
            store.settle()
        for name, row in rows.items():
            with keep_going(name):
                results[name] = interleave(name, stores, row.rounds, row.measure)


def report(options: argparse.Namespace, heading: str, rows: Mapping[str, Row], results: Mapping[str, Samples]) -> None:
    lines = [
        [f"{name}: {unit}", median(found, "ApexKV", figure), median(found, "etcd", figure), ratio(found, "ApexKV", "etcd", figure)]
        for name, found in results.items()
        for figure, unit in rows[name].figures.items()
    ]
    text = table(["", "ApexKV", "etcd", "ratio"], lines)
    more = {"p50": "p50, ms", "p99": "p99, ms", "cpu": "servers' CPU, µs per request", "generator": "generator's CPU"}
    print(details(results, more) + text, end="")
    if options.out:
        (options.out / "compare-etcd.md").write_text(f"{heading}\n{text}")
        (options.out / "compare-etcd.json").write_text(json.dumps(results))
        print(f"The table and all samples are in {options.out}/compare-etcd.*")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add_options(parser, rounds=6, seconds=1)
    parser.add_argument("--lists", type=count, default=3, help="rounds of each list (default: %(default)s)")
    parser.add_argument("--kills", type=count, default=5, help="rounds of the failover (default: %(default)s)")
    parser.add_argument("--keys", type=count, default=loads.KEYS, help="default: %(default)s")
    parser.add_argument("--kube-apiserver", default="kube-apiserver", metavar="PROGRAM")
    return parser.parse_args()


def servers(options: argparse.Namespace, rows: Mapping[str, Row]) -> str:
    """Checks that all programs are there, and returns the servers' versions."""
    remedies = {str(options.new / program): "make build" for program in ("apexkv", "apexkv-client")}
    remedies[options.etcd] = "apt-get install etcd-server"
    remedies[options.etcd_load] = "install Go and golang-etcd-server-dev; make builds it then"
    has_kubernetes = any("kube-apiserver" in name for name in rows)
    if has_kubernetes:
        remedies |= {options.kube_apiserver: "it is in conda-forge's kubernetes-server", "openssl": "apt-get install openssl"}
    require_programs(remedies)
    kubernetes = f", {output([options.kube_apiserver, '--version']).strip()}" if has_kubernetes else ""
    return f"ApexKV {version(options.new / 'apexkv')}, etcd {version(options.etcd)}{kubernetes}"


def main() -> None:
    options, started = parse(), time.monotonic()
    rows = all_rows(options)
    rows = {name: rows[name] for name in select(rows, options.only)}
    heading = "\n".join([
        *machine(os.fspath(options.scratch_in)), servers(options, rows),
        f"{options.keys:,} keys, {CLIENTS} clients on {options.etcd_connections} connections. Medians of {options.rounds} rounds of "
        f"{options.seconds} s, {options.lists} lists and {options.kills} kills; in parentheses the range.\n",
    ])
    print(heading, flush=True)
    if options.out:
        options.out.mkdir(parents=True, exist_ok=True)
    results: dict[str, Samples] = {}
    try:
        for prepare in dict.fromkeys(row.prepare for row in rows.values()):
            chosen = {name: row for name, row in rows.items() if row.prepare == prepare}
            with keep_going("; ".join(chosen)):
                measure(options, chosen, results)
    finally:
        report(options, heading, rows, results)
    print(f"This took {time.monotonic() - started:.0f} s.")
    if failed := [name for name in rows if name not in results]:
        raise Failure(f"these rows have failed: {'; '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
