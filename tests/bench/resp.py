"""The Redis client of the Python scripts.

`Connection` leaves replies unparsed, so that Python's speed is no part of a measurement. `Client` parses them.
"""

import itertools
import socket
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from processes import HOST, TIMEOUT_SECONDS, Failure

type Argument = bytes | str | int
type Request = Sequence[Argument]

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
    arguments = 2 * list(first)
    # A slice with a step refuses a list of another length.
    arguments[::2] = arguments[: len(arguments) // 2]
    arguments[1::2] = second
    return arguments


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

    def __enter__(self) -> Connection:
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


@dataclass(frozen=True)
class Status:
    """A simple string, such as OK."""

    text: str

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Error:
    """An error reply, or `CLOSED`."""

    text: str

    def __str__(self) -> str:
        return self.text


type Reply = Status | Error | str | int | None | list[Reply]

OK = Status("OK")
# Stands for each reply that is missing at the end of a connection.
CLOSED = Error("the connection was closed")


def is_error(reply: Reply, code: str) -> bool:
    return isinstance(reply, Error) and reply.text.startswith(code)


def texts(reply: Reply) -> list[str]:
    """The strings and numbers of a reply, however nested. Nil has none."""
    if isinstance(reply, list):
        return [text for item in reply for text in texts(item)]
    return [] if reply is None else [str(reply)]


class Client:
    """A connection whose replies are parsed as RESP2."""

    def __init__(self, port: int) -> None:
        self.socket = Connection(port, TIMEOUT_SECONDS).socket
        self.input = self.socket.makefile("rb")

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def send(self, *requests: Request) -> None:
        self.socket.sendall(b"".join(map(array, requests)))

    def receive(self) -> Reply:
        """The next reply, which may be an error."""
        line = self.input.readline().decode(errors="replace")
        if not line.endswith("\r\n"):
            return CLOSED
        kind, text = line[0], line[1:-2]
        if kind == "+":
            return Status(text)
        if kind == "-":
            return Error(text)
        if kind == ":":
            return int(text)
        if kind in "$*" and text == "-1":
            return None
        if kind == "$":
            data = self.input.read(int(text))
            return data.decode(errors="replace") if self.input.readline() else CLOSED
        if kind == "*":
            return [self.receive() for _ in range(int(text))]
        raise Failure(f"a reply is not RESP2: {line!r:.200}")

    def require(self, what: Argument) -> Reply:
        """The next reply. An error is a Failure that names `what`."""
        reply = self.receive()
        if isinstance(reply, Error):
            raise Failure(f"{what!s} failed: {reply}")
        return reply

    def pipeline(self, requests: Sequence[Request]) -> list[Reply]:
        """Sends the requests at once, and returns their replies, which may be errors."""
        self.send(*requests)
        return [self.receive() for _ in requests]


def call(port: int, requests: Sequence[Request]) -> str:
    """Sends a pipeline, and returns the last reply as text. An error among the replies is a Failure."""
    with Client(port) as client:
        client.send(*requests)
        replies = [client.require(request[0]) for request in requests]
    return " ".join(texts(replies[-1]))
