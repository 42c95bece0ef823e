"""One connection for each protocol, as root. Sending never blocks, so that one thread can start the calls of a whole crowd."""

import base64
import contextlib
import http.client
import io
import re
import select
import socket
import ssl
import struct
import time
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from processes import HOST, Failure
from resp import command

SECRET = b"0f3c9a7e51d24b68a0c7e3f19b5d8246"
CHUNK_BYTES = 1 << 18
REPLY_SECONDS = 90.0
# The fields `created`, `canceled` and `cancel_reason` of a WatchResponse. No second message follows them.
REFUSED_WATCH = b"\x18\x01\x20\x01\x32"


class Refused(Failure):
    """An error that promises that the call had no effect."""


class Unknown(Failure):
    """An error that leaves the effect open."""


ERRORS = (Failure, OSError, http.client.HTTPException)
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


@dataclass
class Request:
    # For HTTP, the body. For gRPC, one message with its length.
    data: bytes
    path: str = ""
    # The calls that are sent at once. `data` holds them all, except for gRPC.
    calls: int = 1
    # The messages to read of a stream that never ends.
    messages: int | None = None
    # Continues a native conversation from the payload of its first response.
    follow: Callable[[NativeLink, bytes], None] | None = None


@dataclass(frozen=True)
class Route:
    """How a client reaches the node."""

    source: str = HOST
    tls: ssl.SSLContext | None = None
    # The size of the client's own socket buffers, or 0 for the system's.
    buffer_bytes: int = 0


LOCAL = Route()


class Link(io.RawIOBase):
    def __init__(self, port: int, token: str, route: Route = LOCAL) -> None:
        self.token = token
        self.unsent = memoryview(b"")
        self.deadline = time.monotonic() + REPLY_SECONDS
        self.socket = socket.socket()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A reset leaves no port in TIME_WAIT. Crowds would use up all ports.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if route.buffer_bytes:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, route.buffer_bytes)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, route.buffer_bytes)
        if route.source != HOST:
            self.socket.bind((route.source, 0))
        self.socket.settimeout(REPLY_SECONDS)
        self.socket.connect((HOST, port))
        if route.tls:
            self.socket = route.tls.wrap_socket(self.socket, server_hostname=HOST)
        self.socket.setblocking(False)

    def close(self) -> None:
        self.socket.close()

    def readable(self) -> bool:
        return True

    def send(self, data: bytes = b"") -> None:
        """Sends as much as the socket takes. The rest leaves during `wait`."""
        if data:
            self.unsent = memoryview(bytes(self.unsent) + data)
        try:
            self.unsent = self.unsent[self.socket.send(self.unsent[:CHUNK_BYTES]) :]
        except WOULD_BLOCK:
            pass
        except (ConnectionError, ssl.SSLError):
            # The node may have sent an error before it closed the connection.
            self.unsent = memoryview(b"")

    def wait(self, wanted: int) -> None:
        """Sends until the socket has this event, or has ended."""
        poll = select.poll()
        while (seconds := self.deadline - time.monotonic()) > 0:
            poll.register(self.socket, wanted | (select.POLLOUT if self.unsent else 0))
            for _, events in poll.poll(seconds * 1000):
                if events & select.POLLOUT:
                    self.send()
                if events != select.POLLOUT:
                    return
        raise TimeoutError("no reply")

    def readinto(self, buffer: Any) -> int:
        self.wait(select.POLLIN)
        return self.socket.recv_into(buffer)

    def some(self, most: int = CHUNK_BYTES) -> bytes:
        while True:
            with contextlib.suppress(*WOULD_BLOCK):
                return self.socket.recv(min(most, CHUNK_BYTES))
            self.wait(select.POLLIN)

    def discard(self, most: int = CHUNK_BYTES) -> int:
        """Drops input that has arrived, and returns its length. Raises ConnectionError at the end of the connection."""
        try:
            return len(self.socket.recv(most) or self.exactly(1))
        except WOULD_BLOCK:
            return 0

    def exactly(self, length: int) -> bytes:
        """Reads so many bytes, but keeps only the first chunks."""
        kept = b""
        while length:
            chunk = self.some(length)
            if not chunk:
                raise ConnectionError("the node closed the connection")
            length -= len(chunk)
            if len(kept) < CHUNK_BYTES:
                kept += chunk
        return kept

    def log_in(self) -> None:
        """HTTP logs in with each request instead."""

    def begin(self, request: Request) -> None:
        self.send(request.data)

    def stall(self) -> None:
        """Sends the rest of the request, and reads no reply until the deadline."""
        self.wait(0)

    def finish(self, request: Request, keeps: bool = False) -> bytes:
        """Reads the replies, and raises the first error. Redis and HTTP return the replies if the caller `keeps` them."""
        raise NotImplementedError


class RedisLink(Link):
    GREETING = command("AUTH root", SECRET)
    # The exceptions are the regular replies of SCRIPT KILL, FUNCTION KILL and OBJECT FREQ, and that of
    # CLIENT MAINT_NOTIFICATIONS on a node with a Sentinel port.
    ERROR = re.compile(rb"\n-(?!NOTBUSY|ERR An LFU|ERR unknown subcommand 'MAINT_)([A-Z]{3}[^\r]*)\r")
    OK = b"+OK\r\n"

    def check(self, replies: bytes) -> None:
        if b"-" in replies and (error := self.ERROR.search(replies)):
            text = error[1].decode(errors="replace")
            raise Unknown(text) if "UNKNOWN" in text else Refused(text)

    def log_in(self) -> None:
        self.send(self.GREETING)
        self.check(b"\n" + self.some())

    def finish(self, request: Request, keeps: bool = False) -> bytes:
        chunk = self.some()
        # QUIT marks the end of the replies. It follows their first bytes, so that a single command does not run as a pipeline.
        self.send(command("QUIT"))
        self.check(b"\n" + chunk[:1000])
        kept, tail = [], b"\n"
        while chunk:
            if request.calls > 1:
                self.check(tail + chunk)
            if keeps:
                kept.append(chunk)
            tail = (tail + chunk[-1000:])[-1000:]
            chunk = b""
            with contextlib.suppress(ConnectionResetError):
                chunk = self.some()
        if not tail.endswith(self.OK):
            raise ConnectionError("the node closed the connection")
        return b"".join(kept)[: -len(self.OK)]


class SentinelLink(RedisLink):
    GREETING = command("PING")


class NativeLink(Link):
    AUTH, EXTENDED = 0x13, 0x80
    OK, NOT_LEADER, UNKNOWN = 0, 3, 4

    def log_in(self) -> None:
        self.call(self.AUTH, b"root", b"\1" + SECRET)

    def call(self, code: int, key: bytes, value: bytes) -> bytes:
        """Each call has its own deadline, because a backup makes thousands of them."""
        self.deadline = time.monotonic() + REPLY_SECONDS
        self.send(native_frame(code, key, value))
        return self.response()

    def response(self) -> bytes:
        status, length = struct.unpack("<BI", self.exactly(5))
        if status & self.EXTENDED:
            self.exactly(12)
            status -= self.EXTENDED
        payload = self.exactly(length)
        if status == self.OK:
            return payload
        text = "not leader" if status == self.NOT_LEADER else f"status {status}: {payload[:200]!r}"
        raise Unknown(text) if status == self.UNKNOWN else Refused(text)

    def finish(self, request: Request, keeps: bool = False) -> bytes:
        for _ in range(request.calls):
            payload = self.response()
        if request.follow:
            request.follow(self, payload)
        return payload


def native_frame(code: int, key: bytes, value: bytes) -> bytes:
    head = struct.pack("<BII28x", NativeLink.EXTENDED | code, len(key), len(value))
    return head + struct.pack("<I", zlib.crc32(head + key + value)) + key + value


class JsonLink(Link):
    def begin(self, request: Request) -> None:
        login = f"Authorization: {self.token}\r\n" if self.token else ""
        self.send(f"POST {request.path} HTTP/1.1\r\nHost: {HOST}\r\n{login}Content-Length: {len(request.data)}\r\n\r\n".encode())
        self.send(request.data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Lets `HTTPResponse` take this link for a socket."""
        return io.BufferedReader(self, 1 << 16)

    def finish(self, request: Request, keeps: bool = False) -> bytes:
        response = http.client.HTTPResponse(self)  # type: ignore[arg-type]
        response.begin()
        if response.status >= 400:
            text = f"HTTP {response.status}: {response.read(200).decode(errors='replace').strip()}"
            raise Refused(text) if response.status < 500 else Unknown(text)
        kept, lines = [], 0
        while chunk := response.read1(CHUNK_BYTES):
            if chunk.startswith(b'{"error"'):
                raise Unknown(chunk[:200].decode(errors="replace"))
            if request.messages and not lines and b'"cancel_reason"' in chunk:
                raise Refused(chunk.partition(b'"cancel_reason"')[2][:200].decode(errors="replace"))
            if keeps:
                kept.append(chunk)
            if request.messages and (lines := lines + chunk.count(b"\n")) >= request.messages:
                break
        if response.length:
            raise ConnectionError("the node closed the connection")
        return b"".join(kept)


class AdminLink(JsonLink):
    def begin(self, request: Request) -> None:
        login = base64.b64encode(b"root:" + SECRET).decode()
        self.send(f"GET {request.path} HTTP/1.1\r\nHost: {HOST}\r\nAuthorization: Basic {login}\r\nx-apexkv-page: 1\r\n\r\n".encode())


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def http2_frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def hpack_string(text: str) -> bytes:
    return (bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)) + text.encode()


@dataclass
class GrpcStream:
    unsent: memoryview
    window: int
    messages: int = 0
    # The received part of the next message's prefix, and the missing bytes of the current message.
    prefix: bytes = b""
    missing: int = 0

    def receive(self, data: bytes) -> None:
        while data:
            if len(self.prefix) < 5:
                taken = 5 - len(self.prefix)
                self.prefix += data[:taken]
                self.missing = int.from_bytes(self.prefix[1:], "big")
            else:
                taken = min(self.missing, len(data))
                self.missing -= taken
            data = data[taken:]
            if len(self.prefix) == 5 and not self.missing:
                self.messages += 1
                self.prefix = b""


class GrpcLink(Link):
    """Decodes no headers: a call has succeeded if it has got a whole message."""

    DATA, HEADERS, RESET, SETTINGS, WINDOW_UPDATE = 0, 1, 3, 4, 8
    END_STREAM, ACK, END_HEADERS = 1, 1, 4
    INITIAL_WINDOW_SIZE = 4
    FRAME_BYTES, DEFAULT_WINDOW, OWN_WINDOW = 1 << 14, 65_535, 1 << 30

    def log_in(self) -> None:
        self.window = self.stream_window = self.DEFAULT_WINDOW
        self.streams: dict[int, GrpcStream] = {}
        self.request = Request(b"")
        self.input = io.BytesIO()
        settings = http2_frame(self.SETTINGS, 0, 0, struct.pack(">HI", self.INITIAL_WINDOW_SIZE, self.OWN_WINDOW))
        window = http2_frame(self.WINDOW_UPDATE, 0, 0, struct.pack(">I", self.OWN_WINDOW))
        self.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + window)
        self.read_frame()

    def begin(self, request: Request) -> None:
        self.request = request
        headers = {":method": "POST", ":scheme": "http", ":path": request.path, ":authority": HOST}
        headers |= {"content-type": "application/grpc", "te": "trailers", "token": self.token}
        block = b"".join(b"\0" + hpack_string(name) + hpack_string(value) for name, value in headers.items())
        for number in range(1, 2 * request.calls, 2):
            self.streams[number] = GrpcStream(memoryview(request.data), self.stream_window)
            self.send(http2_frame(self.HEADERS, self.END_HEADERS, number, block))
        self.send_data()

    def send_data(self) -> None:
        frames = []
        for number, stream in self.streams.items():
            while length := min(len(stream.unsent), stream.window, self.window, self.FRAME_BYTES):
                flags = self.END_STREAM if length == len(stream.unsent) else 0
                frames.append(http2_frame(self.DATA, flags, number, bytes(stream.unsent[:length])))
                stream.unsent = stream.unsent[length:]
                stream.window -= length
                self.window -= length
        self.send(b"".join(frames))

    def take(self, length: int) -> bytes:
        """Like `exactly`, with fewer system calls."""
        data = self.input.read(length)
        while len(data) < length:
            self.input = io.BytesIO(self.some() or self.exactly(1))
            data += self.input.read(length - len(data))
        return data

    def read_frame(self) -> None:
        length, kind, flags, number = struct.unpack(">IBBI", b"\0" + self.take(9))
        payload = self.take(length)
        stream = self.streams.get(number)
        if kind == self.SETTINGS and not flags & self.ACK:
            self.stream_window = dict(struct.iter_unpack(">HI", payload)).get(self.INITIAL_WINDOW_SIZE, self.stream_window)
            self.send(http2_frame(self.SETTINGS, self.ACK, 0, b""))
        elif kind == self.WINDOW_UPDATE:
            if stream:
                stream.window += int.from_bytes(payload, "big")
            elif number == 0:
                self.window += int.from_bytes(payload, "big")
            self.send_data()
        elif stream and kind == self.DATA:
            if self.request.messages and not stream.messages and REFUSED_WATCH in payload:
                raise Refused("a watch is refused, for a reason that the same call shows in JSON")
            stream.receive(payload)
            if self.request.messages and stream.messages >= self.request.messages:
                del self.streams[number]
        elif stream and (kind == self.RESET or kind == self.HEADERS and flags & self.END_STREAM):
            if kind == self.RESET or stream.prefix or stream.messages < (self.request.messages or 1):
                raise Unknown("a gRPC error, whose text the same call shows in JSON")
            del self.streams[number]

    def discard(self, most: int = CHUNK_BYTES) -> int:
        """While a request is unsent, it follows the windows."""
        if not any(stream.unsent for stream in self.streams.values()):
            return super().discard(most)
        with contextlib.suppress(Unknown):
            self.read_frame()
            while self.input.tell() < len(self.input.getbuffer()):
                self.read_frame()
        return 1

    def stall(self) -> None:
        while any(stream.unsent for stream in self.streams.values()):
            self.read_frame()
        super().stall()

    def finish(self, request: Request, keeps: bool = False) -> bytes:
        while self.streams:
            self.read_frame()
        return b""


LINKS: dict[str, type[Link]] = {
    "resp": RedisLink, "native": NativeLink, "grpc": GrpcLink, "json": JsonLink, "sentinel": SentinelLink, "admin": AdminLink,
}
