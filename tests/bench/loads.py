"""Runs the load generators, and returns their figures. `rate` is per second, latencies are in ms, `cpu` in µs per request."""

import argparse
import csv
import json
import time
from dataclasses import dataclass, field
from functools import partial

from processes import HOST, Command, Failure, output
from resp import call
from rounds import Sample
from stores import ApexKV, Store

KEYS, VALUE_BYTES = 100_000, 256
FILL_BATCH = 1_000


def fill(store: Store) -> None:
    """Writes all keys that redis-benchmark reads."""
    for first in range(0, KEYS, FILL_BATCH):
        commands = [["SET", f"key:{key:012}", "x" * VALUE_BYTES] for key in range(first, first + FILL_BATCH)]
        store.scratch.wait_for("the keys to be written", partial(call, store.ports[store.leader()], commands))


def redis_benchmark(store: Store, requests: int, flags: Command) -> Sample:
    """Fails at the first error reply, as redis-benchmark does."""
    port, cpu = store.ports[store.leader()], store.cpu_seconds()
    (result,) = csv.DictReader(output(["redis-benchmark", "--csv", "-h", HOST, "-p", port, "-n", requests, *flags]).splitlines())
    latencies = {name: float(result[f"{name}_latency_ms"]) for name in ("p50", "p99", "max")}
    return {"rate": float(result["rps"]), "cpu": (store.cpu_seconds() - cpu) * 1e6 / requests, **latencies}


@dataclass
class TimedBenchmark:
    """redis-benchmark counts requests. This chooses the count that takes `seconds`, from the store's rate in the run before."""

    command: str
    connections: int
    pipeline: int
    seconds: float
    rates: dict[Store, float] = field(default_factory=dict)

    def __call__(self, store: Store) -> Sample:
        flags = ["-t", self.command, "-c", self.connections, "-P", self.pipeline, "-r", KEYS, "-d", VALUE_BYTES]
        in_flight = self.connections * self.pipeline
        if store not in self.rates:
            self.rates[store] = redis_benchmark(store, 500 + 50 * in_flight, flags)["rate"]
        sample = redis_benchmark(store, in_flight * max(round(self.rates[store] * self.seconds / in_flight), 10), flags)
        self.rates[store] = (self.rates[store] + sample["rate"]) / 2
        return sample


def etcd_load(program: str, store: Store, *args: object) -> Command:
    return [program, "-endpoints", store.etcd_endpoints(), *args]


def etcd_fill(program: str, store: Store, keys: int, value_bytes: int) -> None:
    output(etcd_load(program, store, "-keys", keys, "-value-bytes", value_bytes, "fill"))


def etcd_rate(options: argparse.Namespace, store: Store, method: str, clients: int, keys: int = KEYS) -> Sample:
    flags = ["-clients", clients, "-connections", min(clients, options.etcd_connections), "-keys", keys, "-value-bytes", VALUE_BYTES]
    cpu = store.cpu_seconds()
    result: Sample = json.loads(output(etcd_load(options.etcd_load, store, *flags, "-time", f"{options.seconds}s", method)))
    return {**result, "cpu": (store.cpu_seconds() - cpu) * 1e6 / result["requests"]}


def client_sample(printed: str) -> Sample:
    """The figures from the output of `apexkv-client bench`."""
    result = json.loads(printed.splitlines()[-1])
    if not result["operations"]:
        raise Failure(f"no request succeeded: {result['errors']}")
    errors = {name: number for name, number in result["errors"].items() if name != "unsent"}
    busy = errors.pop("BUSY", 0)
    return {"p50": result["p50_us"] / 1000, "p99": result["p99_us"] / 1000, "busy": busy, "errors": sum(errors.values())}


def bulk(store: ApexKV, client: Command, value_bytes: int, keys: int, warmup: float, seconds: float) -> Sample:
    """Writes as fast as it can. The counters are read while the load runs, so that segments filled before and after it do not count."""

    def counters() -> tuple[float, int, int]:
        replies = [json.loads(line) for line in output([*client, "status"]).splitlines()]
        acknowledged = sum(reply["node"]["counters"]["responses_ok"] for reply in replies if reply["ok"])
        return time.monotonic(), acknowledged * value_bytes, store.written_bytes()

    flags = ["--connections", 64, "--value-size", value_bytes, "--keys", keys, "--warmup", "0s"]
    load = store.scratch.start([*client, "bench", *flags, "--duration", f"{(warmup + seconds) * 1000 + 200:.0f}ms"])
    time.sleep(warmup)
    before = counters()
    time.sleep(seconds)
    elapsed, stored, written = (after - first for first, after in zip(before, counters(), strict=True))
    store.scratch.wait_for("the end of the load", load.has_finished)
    return {**client_sample(load.log.read_text()), "mb": stored / elapsed / 1e6, "amplification": written / len(store.nodes) / stored}
