"""What each case of a move starts with: a cluster, and the names of the other programs."""

import argparse
import threading
import time
from collections.abc import Callable

from processes import HOST, Failure, Process, Scratch, output
from resp import ask, command
from stores import ApexKV, Etcd, info


def require(is_true: object, what: str) -> None:
    if not is_true:
        raise Failure(f"it is not true that {what}")


def run_redis(port: int, commands: str) -> bytes:
    """Semicolons separate the commands. An error is a Failure."""
    return ask(port, b"".join(map(command, commands.split(";"))))


class Stage:
    def __init__(self, scratch: Scratch, options: argparse.Namespace, nodes: int = 3) -> None:
        self.scratch, self.options = scratch, options
        self.cluster = ApexKV(scratch, options.new, nodes, flags=["--segment-bytes", "4MiB"], etcd_api=True)
        self.cluster.wait_ready()
        self.port = self.cluster.ports[self.cluster.leader()]
        run_redis(self.port, "FLUSHALL")

    def start_redis(self, *flags: object, program: str = "redis-server") -> tuple[int, Process]:
        port = self.scratch.port()
        folder = self.scratch.new_folder("redis")
        process = self.scratch.start([program, "--bind", HOST, "--port", port, "--dir", folder, "--save", "", *flags])
        self.scratch.wait_for("Redis", lambda: info(port))
        return port, process

    def start_etcd(self, members: int) -> Etcd:
        etcd = Etcd(self.scratch, self.options.etcd, members)
        etcd.wait_ready()
        return etcd

    def etcdctl(self, port: int, words: str) -> str:
        return output([self.options.etcdctl, "--endpoints", f"{HOST}:{port}", *words.split()])


class Application(threading.Thread):
    """Calls `write` with rising numbers, and remembers those for which it has raised no error."""

    def __init__(self, scratch: Scratch, write: Callable[[int], object]) -> None:
        super().__init__(daemon=True)
        self.scratch, self.write = scratch, write
        self.acknowledged: list[int] = []
        self.is_stopping = False
        self.start()

    def run(self) -> None:
        number = 0
        while not self.is_stopping:
            number += 1
            try:
                self.write(number)
                self.acknowledged.append(number)
            except (OSError, Failure):
                pass
            time.sleep(0.005)

    def wait_for_writes(self, count: int = 20) -> None:
        goal = len(self.acknowledged) + count
        self.scratch.wait_for("the application's writes", lambda: len(self.acknowledged) >= goal)

    def stop(self) -> None:
        self.is_stopping = True
        self.join()
