"""A Redis client that leaves replies unparsed, so that Python's speed is no part of a measurement."""

import itertools
import socket
from collections.abc import Iterable, Iterator, Sequence

from processes import HOST, Failure

Argument = bytes | str | int
Request = Sequence[Argument]

REPLY_TIMEOUT_SECONDS = 60.0
# No value contains it, so its echo shows where a reply ends.
END = b"end of the replies"


def bulk(argument: Argument) -> bytes:
    data = argument if isinstance(argument, bytes) else str(argument).encode()
    return b"$%d\r\n%b\r\n" % (len(data), data)


def array(items: Request) -> bytes:
    """A request, or a reply that is a list of strings."""
    return b"*%d\r\n" % len(items) + b"".join(map(bulk, items))


def command(words: str, *rest: Argument) -> bytes:
    return array([*words.split(), *rest])


def script(source: str, *arguments: Argument) -> bytes:
    return array(["EVAL", source, 0, *arguments])


def transaction(commands: Iterable[bytes]) -> bytes:
    return command("MULTI") + b"".join(commands) + command("EXEC")


def alternate(first: Iterable[Argument], second: Iterable[Argument]) -> list[Argument]:
    return list(itertools.chain.from_iterable(zip(first, second, strict=True)))


def strings(reply: bytes) -> list[bytes]:
    """All strings of a reply, however nested. None may contain a line break, or begin like a header."""
    return [line for line in reply.split(b"\r\n") if line[:1] not in b"*$:+"]


def first_error(replies: bytes) -> str | None:
    """No value may begin with a minus sign."""
    start = 0 if replies.startswith(b"-") else replies.find(b"\n-")
    if start < 0:
        return None
    return replies[start : replies.find(b"\r", start)].strip().decode(errors="replace")


def expect_equal(actual: bytes, expected: bytes, what: str) -> None:
    if actual == expected:
        return
    width = 60
    at = next(at for at in itertools.count(0, width) if actual[at : at + width] != expected[at : at + width])
    lengths = f"{len(actual):,} bytes, expected {len(expected):,}"
    raise Failure(f"{what}: {lengths}; at {at:,} {actual[at : at + width]!r}, expected {expected[at : at + width]!r}")


class Connection:
    def __init__(self, port: int, timeout: float = REPLY_TIMEOUT_SECONDS) -> None:
        self.socket = socket.create_connection((HOST, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def send(self, requests: bytes) -> None:
        self.socket.sendall(requests)

    def read(self, length: int) -> bytes:
        """Returns less only if the connection has ended."""
        data = bytearray()
        while len(data) < length and (chunk := self.socket.recv(min(length - len(data), 1 << 18))):
            data += chunk
        return bytes(data)

    def chunks(self) -> Iterator[bytes]:
        """The replies to all that was sent."""
        echo = bulk(END)
        # The ECHO follows the first bytes of the reply, so that a single command does not run as a pipeline.
        pending = self.socket.recv(1 << 18)
        self.send(command("ECHO", END))
        while not pending.endswith(echo):
            chunk = self.socket.recv(1 << 18)
            if not chunk:
                raise Failure(f"the connection was closed after {pending[-200:]!r}")
            yield pending[: -len(echo)]
            pending = pending[-len(echo) :] + chunk
        yield pending[: -len(echo)]

    def replies(self) -> bytes:
        return b"".join(self.chunks())


def exchange(port: int, requests: bytes, timeout: float = REPLY_TIMEOUT_SECONDS) -> bytes:
    """Returns the replies, which may be errors."""
    with Connection(port, timeout) as connection:
        connection.send(requests)
        return connection.replies()


def ask(port: int, requests: bytes, timeout: float = REPLY_TIMEOUT_SECONDS) -> bytes:
    """Returns the replies. An error among them is a Failure."""
    replies = exchange(port, requests, timeout)
    if error := first_error(replies):
        raise Failure(error)
    return replies
