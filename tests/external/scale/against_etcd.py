"""Makes the same large calls at a follower and at etcd with etcdctl, whose time is part of the figures."""

import base64
import contextlib
import http.client
import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from measuring import Object
from observed import ObservedCluster, observed_cluster
from processes import HOST, output
from resp import REPLY_TIMEOUT_SECONDS, expect_equal
from stores import Etcd
from suite import Suite, expect
from timings import Size, Timing, Timings

TXN_OPERATIONS = 128
# Those that the two servers number in their own ways.
REVISIONS = ("header", "create_revision", "mod_revision")


def etcdctl(port: int, words: str) -> list[str]:
    return ["etcdctl", f"--endpoints={HOST}:{port}", f"--command-timeout={REPLY_TIMEOUT_SECONDS}s", *words.split()]


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def without_revisions(message: Object) -> Object:
    for name in REVISIONS:
        message.pop(name, None)
    return message


def gateway(port: int, path: str, request: Object) -> str:
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=REPLY_TIMEOUT_SECONDS)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(request).encode())
        response = connection.getresponse()
        reply = response.read().decode()
        expect(response.status == http.client.OK, f"{path}: {reply[:300]}")
        return reply


@dataclass
class Call:
    name: str
    # The arguments of etcdctl, or a Txn for the JSON gateway, since etcdctl cannot compare ranges.
    request: str | Object

    def make(self, port: int) -> tuple[bytes, float]:
        started = time.monotonic()
        if isinstance(self.request, str):
            reply = output(etcdctl(port, f"--write-out=json {self.request}"))
        else:
            reply = gateway(port, "kv/txn", self.request)
        seconds = time.monotonic() - started
        return json.dumps(json.loads(reply, object_hook=without_revisions), sort_keys=True).encode(), seconds


def calls(size: Size) -> Iterator[Call]:
    everything = {"key": encoded(b"n"), "range_end": encoded(b"o")}
    unchanged = {**everything, "target": "VERSION", "result": "EQUAL", "version": 1}
    put = {"request_put": {"key": encoded(b"compared"), "value": encoded(str(size).encode())}}
    count = {"request_range": {**everything, "count_only": True}}
    yield Call("Range", "get --prefix n")
    yield Call("Range, sorted by value", "get --prefix n --sort-by=VALUE --order=DESCEND --limit=1000")
    yield Call("Txn that compares all", {"compare": [unchanged], "success": [put, count]})
    yield Call("DeleteRange with prev_kv", "del --prefix n --prev-kv")
    yield Call("Range of what the Txn put", "get compared")
    yield Call("Range of the deleted", "get --prefix n")


def load(port: int, size: Size, lease: int = 0) -> None:
    pairs = zip(sorted(size.names()), size.values(), strict=True)
    puts = [{"request_put": {"key": encoded(name), "value": encoded(value), "lease": lease}} for name, value in pairs]

    def put_from(first: int) -> None:
        gateway(port, "kv/txn", {"success": puts[first : first + TXN_OPERATIONS]})

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put_from, range(0, len(puts), TXN_OPERATIONS)))


def visit_forty_times(cluster: ObservedCluster) -> None:
    """The result is known, and etcd would decode ten million values for it."""
    ranges = [{"key": encoded(b"n"), "range_end": encoded(b"o%d" % end)} for end in range(40)]
    compares = [{**keys, "target": "MOD", "result": "GREATER", "mod_revision": 0} for keys in ranges]
    request = {"compare": compares, "success": [{"request_put": {"key": encoded(b"visited")}}]}
    with cluster.undisturbed():
        reply = gateway(cluster.etcd_ports[cluster.follower()], "kv/txn", request)
        expect(json.loads(reply).get("succeeded"), f"the compares failed: {reply}")


def revoke_at_once(cluster: ObservedCluster, size: Size) -> None:
    port = cluster.etcd_ports[cluster.follower()]
    gateway(port, "lease/grant", {"ID": 1, "TTL": 3_600})
    load(port, size, lease=1)
    count = {"key": encoded(b"n"), "range_end": encoded(b"o"), "count_only": True}
    first = int(json.loads(gateway(port, "kv/range", count))["header"]["revision"])
    with cluster.undisturbed():
        last = int(json.loads(gateway(port, "lease/revoke", {"ID": 1}))["header"]["revision"])
    replies = [gateway(port, "kv/range", {**count, "revision": revision}) for revision in range(first, last + 1)]
    counts = {int(json.loads(reply).get("count", 0)) for reply in replies}
    expect(counts == {size.count, 0}, f"the revisions of the revocation have {sorted(counts)} keys")


def compare_etcd(suite: Suite, timings: Timings) -> None:
    with observed_cluster(suite) as cluster:
        etcd = Etcd(cluster.scratch, suite.etcd, nodes=1)
        etcd.wait_ready()
        for size in timings.sizes:
            with suite.case(str(size)):
                load(etcd.etcd_ports[0], size)
                load(cluster.etcd_ports[cluster.follower()], size)
                if size == timings.large:
                    with suite.case(f"Txn that visits {40 * size.count:,} keys"):
                        visit_forty_times(cluster)
                for call in calls(size):
                    with suite.case(call.name, is_quiet=True):
                        expected, etcd_seconds = call.make(etcd.etcd_ports[0])
                        with cluster.undisturbed():
                            actual, seconds = call.make(cluster.etcd_ports[cluster.follower()])
                        expect_equal(actual, expected, "the reply differs from etcd's")
                        timing = Timing(seconds, etcd_seconds, cluster.peak_bytes - cluster.idle_bytes)
                        timings.add("etcd", call.name, size, timing)
        with suite.case(f"LeaseRevoke of {timings.large.count:,} keys"):
            revoke_at_once(cluster, timings.large)
