#!/usr/bin/env python3
"""The pause of writes while a Redis moves into three nodes and back, and the memory of `apexkv-client move`.

Run by `make bench-move`. The pause lasts from the last write that the source acknowledges to the first that the target acknowledges.
"""

import argparse
import random
import threading
import time
from pathlib import Path

from moves import RunningMove, expect_move
from processes import HOST, Failure, Scratch, run_main, scratch_in
from resp import Connection, ask, command, strings
from stores import ApexKV, Redis

VALUE_BYTES = 256
FILL_STEP = 5_000
WRITES_PER_PIPELINE = 20
FOLLOW_SECONDS = 3


def key(number: int) -> str:
    return f"key:{number:012}"


class Load(threading.Thread):
    """Overwrites random keys at a steady rate, until the server refuses a write."""

    def __init__(self, port: int, keys: int, rate: int) -> None:
        super().__init__(daemon=True)
        self.port, self.keys, self.rate = port, keys, rate
        self.acknowledged: dict[str, bytes] = {}
        self.writes = 0
        self.began = self.last_write = time.monotonic()
        self.start()

    def run(self) -> None:
        with Connection(self.port) as connection, connection.socket.makefile("rb") as replies:
            while True:
                names = [key(random.randrange(self.keys)) for _ in range(WRITES_PER_PIPELINE)]
                value = str(time.monotonic_ns()).ljust(VALUE_BYTES, "v").encode()
                connection.send(b"".join(command("SET", name, value) for name in names))
                for name in names:
                    if replies.readline() != b"+OK\r\n":
                        return
                    self.acknowledged[name] = value
                    self.writes += 1
                    self.last_write = time.monotonic()
                time.sleep(max(self.began + self.writes / self.rate - time.monotonic(), 0))


def measure(scratch: Scratch, programs: Path, keys: int, rate: int) -> None:
    redis = Redis(scratch, replicas=0)
    cluster = ApexKV(scratch, programs)
    cluster.wait_ready()
    for first in range(0, keys, FILL_STEP):
        numbers = range(first, min(first + FILL_STEP, keys))
        ask(redis.ports[0], b"".join(command("SET", key(number), "v" * VALUE_BYTES) for number in numbers))
    old, new = redis.ports[0], cluster.ports[cluster.leader()]
    for direction, flag, source, target in (("in", "--from", old, new), ("back", "--to", new, old)):
        side = f"{flag} redis://{HOST}:{old}"
        load = Load(source, keys, rate)
        move = RunningMove(cluster, f"{side} --replace").following()
        copy_seconds = time.monotonic() - load.began
        time.sleep(FOLLOW_SECONDS)
        memory = move.process.figure("status", "VmHWM") / 1024
        move.cut_over()
        ask(target, command("SET first 1"))
        pause = time.monotonic() - load.last_write
        ask(target, command("DEL first"))
        load.join()
        if strings(ask(target, command("MGET", *load.acknowledged))) != list(load.acknowledged.values()):
            raise Failure(f"the move {direction} has lost acknowledged writes")
        expect_move(cluster, f"verify {side}", text=f'"keys":{keys},')
        reached = load.writes / (load.last_write - load.began)
        print(f"| {keys:,} | {direction} | {reached:,.0f} | {copy_seconds:.1f} s | {pause:.2f} s | {memory:.0f} MiB |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--keys", type=int, nargs="+", default=[100_000, 1_000_000])
    parser.add_argument("--rate", type=int, default=2_000, help="writes a second")
    options = parser.parse_args()
    print("| keys | direction | writes a second | first copy | pause | the tool's memory |\n|---:|---|---:|---:|---:|---:|")
    for keys in options.keys:
        with scratch_in(options.scratch_in) as scratch:
            measure(scratch, options.new, keys, options.rate)


if __name__ == "__main__":
    run_main(main)
