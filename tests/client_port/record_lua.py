#!/usr/bin/env python3
"""Runs the cases of lua-7.2.txt against a real redis-server, and compares its replies with the recorded ones.

With --write, records them instead. The server is started on a Unix socket in a temporary directory.
"""

import argparse
import contextlib
import difflib
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

CASES = Path(__file__).with_name("lua-7.2.txt")
RECORDED = ("  a= ", "  a2 ", "  a3 ")
ESCAPES = {ord("\r"): "\\r", ord("\n"): "\\n", ord("\\"): "\\\\"}


class Connection:
    """A client that returns replies as they are on the wire."""

    def __init__(self, link: socket.socket, version: int) -> None:
        self.socket = link
        self.input = self.socket.makefile("rb")
        self.call(["HELLO", str(version)])

    def call(self, args: list[str]) -> bytes:
        encoded = [arg.encode() for arg in args]
        self.socket.sendall(b"*%d\r\n" % len(args) + b"".join(b"$%d\r\n%s\r\n" % (len(arg), arg) for arg in encoded))
        return self.reply()

    def reply(self) -> bytes:
        line = self.input.readline()
        if not line:
            sys.exit("the server has closed the connection")
        while not line.endswith(b"\r\n"):
            line += self.input.readline()
        kind = line[:1]
        if kind in b"$=" and int(line[1:]) >= 0:
            return line + self.input.read(int(line[1:]) + 2)
        if kind in b"*~%":
            count = int(line[1:]) * (2 if kind == b"%" else 1)
            return line + b"".join(self.reply() for _ in range(count))
        return line


def connect(path: Path) -> socket.socket:
    link = socket.socket(socket.AF_UNIX)
    link.settimeout(10)
    link.connect(str(path))
    return link


def arguments(line: str) -> list[str]:
    """The command of a case, as `command` in redis.rs reads it."""
    if line.startswith("lua "):
        return ["EVAL", line.removeprefix("lua ").replace("\\N", "\n"), "0"]
    args, quoted, letters = [""], False, iter(line)
    for letter in letters:
        if letter == "\\":
            args[-1] += next(letters).replace("n", "\n")
        elif letter == '"':
            quoted = not quoted
        elif letter == " " and not quoted:
            args.append("")
        else:
            args[-1] += letter
    return args


def escape(reply: bytes) -> str:
    return "".join(ESCAPES.get(byte) or (chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}") for byte in reply)


def is_case(line: str) -> bool:
    return not line.startswith(("#", "  "))


def replies(lines: list[str], connection: Connection) -> Iterator[str]:
    for line in lines:
        if line.startswith("## "):
            connection.call(["FLUSHALL"])
            connection.call(["SCRIPT", "FLUSH"])
        elif is_case(line):
            yield escape(connection.call(arguments(line.removeprefix("~ "))))


def record(lines: list[str], path: Path) -> list[str]:
    """The lines with the replies that the server gives now."""
    resp2, resp3 = (iter(list(replies(lines, Connection(connect(path), version)))) for version in (2, 3))
    recorded = []
    for line in lines:
        if not line.startswith(RECORDED):
            recorded.append(line)
        if is_case(line):
            two, three = next(resp2), next(resp3)
            recorded += [f"  a= {two}"] if two == three else [f"  a2 {two}", f"  a3 {three}"]
    return recorded


@contextlib.contextmanager
def redis_server(program: str) -> Iterator[Path]:
    """Runs a server, and yields its socket."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "socket")
        command = [program, "--port", "0", "--unixsocket", str(path), "--save", "", "--dir", directory]
        try:
            server = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        except FileNotFoundError:
            sys.exit(f"{program} was not found: install Redis 7.2, or name it with --redis-server")
        try:
            deadline = time.monotonic() + 30
            while not is_listening(path):
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{program} did not start")
                time.sleep(0.02)
            yield path
        finally:
            server.kill()
            server.wait()


def is_listening(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write", action="store_true", help="replace the recorded replies")
    parser.add_argument("--redis-server", default="redis-server", metavar="PROGRAM")
    options = parser.parse_args()
    lines = CASES.read_text().splitlines()
    with redis_server(options.redis_server) as path:
        recorded = record(lines, path)
    if options.write:
        CASES.write_text("\n".join(recorded) + "\n")
    elif recorded != lines:
        print("\n".join(difflib.unified_diff(lines, recorded, "recorded", options.redis_server, n=1, lineterm="")))
        return 1
    print(f"{sum(map(is_case, lines))} cases, in RESP2 and RESP3: {CASES.name} has the replies of {options.redis_server}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
