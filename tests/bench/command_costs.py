#!/usr/bin/env python3
"""The processor time and the log bytes of common commands, on one node beside one Redis 8 that syncs every write.

A row repeats one step, which is a command or a few that leave the data at the same size. Both servers get the same
pipelines in alternating rounds, and must give the same replies. The figures are for one step, and are the medians of
the rounds. They include the kernel's time, but neither the node's upkeep of its files nor Redis's rewrites."""

import argparse
import contextlib
import os
import re
import socket
import statistics
import time
import urllib.request
from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path

import stores
from command_rows import END, LARGE, ROWS, Row
from measuring import machine
from processes import HOST, Command, Failure, require_programs, run_main, scratch_in
from rounds import count, folder

ROUND_SECONDS = 0.04  # The processor time of both servers together.
PIPELINES_MAX = 10
# These work in bursts on the files of earlier rows, and would be counted for the wrong row.
UPKEEP_THREADS = ("preparer", "hinter", "merger", "scrubber")


def encode(commands: Iterable[Command]) -> bytes:
    parts = []
    for command in [*commands, ("ECHO", END)]:
        parts.append(f"*{len(command)}\r\n")
        parts += [f"${len(word)}\r\n{word}\r\n" for word in map(str, command)]
    return "".join(parts).encode()


def receive(link: socket.socket, end: str = END) -> bytes:
    data = bytearray()
    while not data.endswith(f"{end}\r\n".encode()):
        if not (part := link.recv(1 << 18)):
            raise ConnectionError("closed by the server")
        data += part
    return bytes(data)


class Server:
    def __init__(self, store: stores.Store) -> None:
        store.wait_ready()
        self.port = store.ports[0]
        self.pid = store.nodes[0].child.pid
        self.link = self.connect()
        self.listeners: list[socket.socket] = []

    def connect(self) -> socket.socket:
        link = socket.create_connection((HOST, self.port), 60)
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return link

    def seconds(self) -> float:
        """Reads Linux's processor clock of the whole process."""
        return time.clock_gettime(~self.pid << 3 | 2)

    def log_bytes(self) -> int:
        raise NotImplementedError

    def exchange(self, pipeline: bytes) -> bytes:
        self.link.sendall(pipeline)
        reply = receive(self.link)
        # No value in any row begins with a minus sign.
        if error := re.search(rb"\n-[^\r]*", b"\n" + reply):
            raise Failure(f"{type(self).__name__} replied {error[0][1:].decode()} to {pipeline[:80]!r}")
        return reply

    def prepare(self, row: Row) -> None:
        while self.listeners:
            self.listeners.pop().close()
        commands = [("FLUSHALL",), *row.data()]
        for at in range(0, len(commands), 500):
            self.exchange(encode(commands[at:at + 500]))
        for _ in range(row.subscribers):
            self.listeners.append(self.connect())
            self.listeners[-1].sendall(b"SUBSCRIBE news\r\n")
            receive(self.listeners[-1], ":1")
        for _ in range(20):  # The removal of the last row's data must not count for this row.
            before = self.seconds()
            time.sleep(0.05)
            if self.seconds() - before < 0.002:
                break

    def scan(self, command: Command) -> bytes:
        cursor, found = "0", set()
        for _ in range(LARGE):
            lines = self.exchange(encode([[cursor if word == "CURSOR" else word for word in command]])).split(b"\r\n")
            found.update(lines[5::2])
            if (cursor := lines[2].decode()) == "0":
                break
        return b" ".join(sorted(found))

    def run(self, row: Row, pipelines: list[bytes]) -> tuple[float, list[bytes]]:
        replies = []
        before = self.seconds()
        for pipeline in pipelines:
            replies.append(self.scan(row.step(0)[0]) if row.replies == "cursor" else self.exchange(pipeline))
            replies += map(receive, self.listeners)
        return self.seconds() - before, replies


class ApexKV(Server):
    def __init__(self, store: stores.ApexKV) -> None:
        super().__init__(store)
        self.metrics = f"http://{HOST}:{store.admin_ports[0]}/metrics"
        self.upkeep = []
        for thread in Path(f"/proc/{self.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                if (thread / "comm").read_text().strip() in UPKEEP_THREADS:
                    self.upkeep.append(thread / "schedstat")

    def seconds(self) -> float:
        return super().seconds() - sum(int(path.read_text().split()[0]) for path in self.upkeep) / 1e9

    def log_bytes(self) -> int:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.metrics, timeout=30) as reply:
            return int(re.findall(rb"\napexkv_log_written_bytes_total (\d+)", reply.read())[0])


class Redis(Server):
    def __init__(self, store: stores.Redis) -> None:
        super().__init__(store)
        self.exchange(encode([("CONFIG", "SET", "auto-aof-rewrite-percentage", 0)]))

    def log_bytes(self) -> int:
        return int(stores.info(self.port)["aof_current_size"])


def measure(row: Row, servers: Sequence[Server], rounds: int) -> float:
    """Prints the figures of a row, and returns its ratio."""
    for server in servers:
        server.prepare(row)
    done = 0

    def one_round(length: int) -> list[float]:
        nonlocal done
        starts = range(done, done + length * row.depth, row.depth)
        pipelines = [encode(command for i in range(at, at + row.depth) for command in row.step(i)) for at in starts]
        done = starts.stop
        results = [server.run(row, pipelines) for server in servers]
        for ours, theirs in zip(results[0][1], results[1][1], strict=True):
            if ours != theirs and (row.replies != "unordered" or Counter(ours.split()) != Counter(theirs.split())):
                at = max(0, len(os.path.commonprefix([ours, theirs])) - 30)
                raise Failure(f"{row.name}: the reply has {ours[at:at + 90]!r}, and Redis's has {theirs[at:at + 90]!r}")
        return [used / (length * row.depth) for used, _ in results]

    before = [server.log_bytes() for server in servers]
    one_round(1)
    length = max(1, min(PIPELINES_MAX, round(ROUND_SECONDS / (sum(one_round(1)) * row.depth))))
    times = [one_round(length) for _ in range(rounds)]
    logged = [(server.log_bytes() - start) / done for server, start in zip(servers, before, strict=True)]
    ratio = statistics.median(ours / theirs for ours, theirs in times)
    micros = "".join(f"{statistics.median(column) * 1e6:11.1f}" for column in zip(*times, strict=True))
    sizes = "".join(f"{size:10.0f}" for size in logged) if logged[1] >= 1 or row.subscribers else ""
    print(f"{row.name:42}{micros}{ratio:8.2f}{sizes}", flush=True)
    return ratio


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of the apexkv and apexkv-client to measure")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data, on a real disk")
    parser.add_argument("--only", nargs="+", action="extend", metavar="TEXT", help="the rows with such a text in their name")
    parser.add_argument("--rounds", type=count, default=9, help="raise it to profile a row")
    parser.add_argument("--mean", type=float, default=float("inf"), help="the limit for the geometric mean of the ratios")
    parser.add_argument("--worst", type=float, default=float("inf"), help="the limit for each ratio")
    options = parser.parse_args()
    rows = [row for row in ROWS if any(text in row.name for text in options.only or [""])]
    if not rows:
        raise Failure("no row has such a name; run without --only to see all rows")
    programs = [options.new / "apexkv", options.new / "apexkv-client"]
    require_programs({"redis-server": "install Redis 8", **dict.fromkeys(map(str, programs), "build it, or name another folder")})
    ratios = {}
    with scratch_in(options.scratch_in) as scratch:
        servers = [ApexKV(stores.ApexKV(scratch, options.new, 1, flags=["--request-timeout", "30s"])), Redis(stores.Redis(scratch, 0))]
        print(*machine(str(scratch.folder)), f"Redis {stores.info(servers[1].port)['redis_version']}", sep="\n")
        print(f"{'one step, size':42}{'ApexKV us':>11}{'Redis us':>11}{'ratio':>8}{'log bytes':>10}{'AOF bytes':>10}")
        for row in rows:
            ratios[row.name] = measure(row, servers, options.rounds)
            if ratios[row.name] > options.worst:  # A busy machine can spoil one measurement.
                ratios[row.name] = measure(row, servers, options.rounds)
    mean = statistics.geometric_mean(ratios.values())
    worst = max(ratios, key=lambda name: ratios[name])
    print(f"geometric mean {mean:.2f} of {len(ratios)} rows; worst {ratios[worst]:.1f} ({worst})")
    if mean > options.mean or ratios[worst] > options.worst:
        raise Failure(f"the limits are {options.mean} for the mean, and {options.worst} for a row")


if __name__ == "__main__":
    run_main(main)
