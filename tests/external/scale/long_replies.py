"""Replies of 500 MiB pass through two nodes with 1 GiB of memory each, and neither holds them."""

import itertools
import subprocess
import zlib
from collections.abc import Iterable, Iterator

from against_etcd import etcdctl
from observed import ObservedCluster, observed_cluster
from resp import Connection, ask, bulk, command, transaction
from suite import MIB, Suite, expect

VALUE_BYTES = 42_000
VALUES = 12_500
GROWTH_BYTES_MAX = 128 * MIB


def name(index: int) -> bytes:
    return b"secret/%05d" % index


def value(index: int) -> bytes:
    return b"%06d" % index * (VALUE_BYTES // 6)


def stream_entry(index: int) -> bytes:
    return b"*2\r\n" + bulk(f"1-{index}") + command("f", value(index))


def summary(chunks: Iterable[bytes]) -> str:
    start = b""
    length = 0
    checksum = 0
    for chunk in chunks:
        start += chunk[: 160 - len(start)]
        length += len(chunk)
        checksum = zlib.crc32(chunk, checksum)
    return f"{length:,} bytes with CRC {checksum:08x} that begin with {start!r}"


def load(cluster: ObservedCluster, commands: Iterator[bytes]) -> None:
    port = cluster.ports[cluster.leader()]
    while batch := b"".join(itertools.islice(commands, 100)):
        ask(port, batch)


def redis_reply(cluster: ObservedCluster, requests: bytes) -> Iterator[bytes]:
    with Connection(cluster.follower_port()) as connection:
        connection.send(requests)
        yield from connection.chunks()


def etcd_reply(cluster: ObservedCluster, words: str) -> Iterator[bytes]:
    arguments = etcdctl(cluster.etcd_ports[cluster.follower()], words)
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
        assert client.stdout and client.stderr
        while chunk := client.stdout.read(1 << 16):
            yield chunk
        errors = client.stderr.read().decode()
    expect(client.returncode == 0, errors.strip()[-300:])


def group_reads(cluster: ObservedCluster) -> Iterator[bytes]:
    """The entries that a consumer gets who sets no COUNT, and reads until none is left."""
    port = cluster.follower_port()
    header_lines = 5
    while (reply := ask(port, command("XREADGROUP GROUP g c STREAMS stream >"))) != b"*-1\r\n":
        yield reply.split(b"\r\n", header_lines)[-1]


def check(suite: Suite, cluster: ObservedCluster, what: str, reply: Iterator[bytes], expected: Iterable[bytes]) -> None:
    with suite.case(what) as case:
        with cluster.undisturbed():
            actual = summary(reply)
        wanted = summary(expected)
        expect(actual == wanted, f"{actual}; expected {wanted[:60]}")
        expect(cluster.grown_bytes <= GROWTH_BYTES_MAX, cluster.memory_note())
        case.note = cluster.memory_note()


def long_replies(suite: Suite) -> None:
    indexes = range(suite.scaled(VALUES))
    header = b"*%d\r\n" % len(indexes)

    def all_values(before: bytes = b"") -> Iterator[bytes]:
        return itertools.chain([before, header], (bulk(value(index)) for index in indexes))

    with suite.case("keys", is_quiet=True), observed_cluster(suite, is_small=True) as cluster:
        load(cluster, (command("SET", name(index), value(index)) for index in indexes))
        mget = command("MGET", *map(name, indexes))
        check(suite, cluster, "MGET", redis_reply(cluster, mget), all_values())
        queued = b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n"
        reply = redis_reply(cluster, transaction([command("INCR reads"), mget]))
        check(suite, cluster, "MGET in a transaction that writes", reply, all_values(queued))
        lines = (b"%b\n%b\n" % (name(index), value(index)) for index in indexes)
        check(suite, cluster, "etcd's Range", etcd_reply(cluster, "get --prefix secret/"), lines)

    with suite.case("a list", is_quiet=True), observed_cluster(suite, is_small=True) as cluster:
        load(cluster, (command("RPUSH list", value(index)) for index in indexes))
        check(suite, cluster, "LRANGE", redis_reply(cluster, command("LRANGE list 0 -1")), all_values())
        check(suite, cluster, "LPOP", redis_reply(cluster, command("LPOP list", len(indexes))), all_values())

    with suite.case("a stream", is_quiet=True), observed_cluster(suite, is_small=True) as cluster:
        ask(cluster.follower_port(), command("XGROUP CREATE stream g 0 MKSTREAM"))
        load(cluster, (command(f"XADD stream 1-{index} f", value(index)) for index in indexes))
        entries = itertools.chain([header], map(stream_entry, indexes))
        check(suite, cluster, "XRANGE", redis_reply(cluster, command("XRANGE stream - +")), entries)
        check(suite, cluster, "a loop of XREADGROUP", group_reads(cluster), map(stream_entry, indexes))
