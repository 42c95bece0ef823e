"""A subscriber is closed for slowness only when memory is short."""

import contextlib
import time
from collections.abc import Iterator, Sequence

from observed import ObservedCluster, observed_cluster
from resp import Connection, ask, bulk, command, expect_equal, script
from suite import MIB, Suite, expect
from timings import Size

# Other clients are closed once they have read nothing for 10 s.
PAUSE_SECONDS = 11


@contextlib.contextmanager
def subscriber(port: int, channels: Sequence[bytes]) -> Iterator[Connection]:
    with Connection(port) as connection:
        for first in range(0, len(channels), 1000):
            some = channels[first : first + 1000]
            connection.send(command("SUBSCRIBE", *some))
            numbered = enumerate(some, first + 1)
            replies = [b"*3\r\n%b%b:%d\r\n" % (bulk("subscribe"), bulk(name), count) for count, name in numbered]
            expect_next(connection, b"".join(replies))
        yield connection


def expect_next(connection: Connection, expected: bytes) -> None:
    # The start comes first, so that an error does not end in a wait for the rest.
    for part in (expected[:40], expected[40:]):
        expect_equal(connection.read(len(part)), part, "what the subscriber got")


def publish(port: int, channel: bytes, messages: Sequence[bytes]) -> bytes:
    """Returns what a subscriber must get."""
    ask(port, b"".join(command("PUBLISH", channel, message) for message in messages))
    return b"".join(command("message", channel, message) for message in messages)


@contextlib.contextmanager
def paused_subscribers(suite: Suite, cluster: ObservedCluster) -> Iterator[None]:
    """One at each node is 30 MiB behind during the block. Redis closes a subscriber at 32 MiB."""
    with contextlib.ExitStack() as stack:
        paused = [stack.enter_context(subscriber(port, [b"paused"])) for port in cluster.ports]
        expected = publish(cluster.follower_port(), b"paused", Size(suite.scaled(30_000), 1024).values())
        resumes = time.monotonic() + PAUSE_SECONDS
        yield
        time.sleep(max(0, resumes - time.monotonic()))
        with suite.case(f"paused subscribers get all {len(expected) // MIB} MiB"):
            for connection in paused:
                expect_next(connection, expected)


def many_channels(cluster: ObservedCluster, channels: Sequence[bytes], messages: int) -> None:
    port = cluster.follower_port()
    source = f"for i = 0, {messages - 1} do redis.call('PUBLISH', ARGV[i % #ARGV + 1], i) end"
    with cluster.undisturbed(), subscriber(port, channels) as connection:
        ask(port, script(source, *channels))
        expected = (command("message", channels[index % len(channels)], index) for index in range(messages))
        expect_next(connection, b"".join(expected))


def short_of_memory(cluster: ObservedCluster) -> None:
    port = cluster.follower_port()
    messages = Size(64, 64 << 10).values()
    rounds = 40
    with cluster.undisturbed(), subscriber(port, [b"c"]) as paused, subscriber(port, [b"c"]) as reading:
        for _ in range(rounds):
            expected = publish(port, b"c", messages)
            expect_next(reading, expected)
        with contextlib.suppress(ConnectionResetError):
            received = paused.read(rounds * len(expected))
            expect(len(received) < rounds * len(expected), "all was kept for the paused subscriber")


def subscribers(suite: Suite) -> None:
    with observed_cluster(suite) as cluster, paused_subscribers(suite, cluster):
        channels = Size(suite.scaled(100_000), 10).names()
        with suite.case(f"a script publishes {suite.size:,} messages to {len(channels):,} subscriptions"):
            many_channels(cluster, channels, suite.size)
        with suite.case("with 1 GiB, only the one that is 160 MiB behind is closed") as case:
            with observed_cluster(suite, is_small=True) as small:
                short_of_memory(small)
            case.note = small.memory_note()
