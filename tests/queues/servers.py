"""Starts and stops the processes of run.py: three ApexKV nodes, a Redis, and the applications."""

import contextlib
import os
import random
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

HOST = "127.0.0.1"
# Below the ephemeral ports, so that no outgoing connection takes the port of a node that is down.
PORTS = range(20_000, 28_000)
NODES = 3
TIMEOUT_SECONDS = 60.0


class Failure(Exception):
    """The test could not be carried out."""


def wait_until(condition: Callable[[], object], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


def require(condition: Callable[[], object], what: str) -> None:
    if not wait_until(condition, TIMEOUT_SECONDS):
        raise Failure(f"waited {TIMEOUT_SECONDS:.0f} s in vain for {what}")


def free_ports(count: int) -> list[int]:
    ports = []
    for port in random.sample(PORTS, len(PORTS)):
        with contextlib.suppress(OSError), socket.create_server((HOST, port)):
            ports.append(port)
        if len(ports) == count:
            return ports
    raise Failure(f"there are not {count} free ports in {PORTS}")


def call(port: int, *args: str) -> str:
    """Sends a Redis command, and returns the beginning of its raw reply; nothing if the server is unreachable."""
    request = f"*{len(args)}\r\n" + "".join(f"${len(arg)}\r\n{arg}\r\n" for arg in args)
    with contextlib.suppress(OSError), socket.create_connection((HOST, port), timeout=5) as connection:
        connection.sendall(request.encode())
        return connection.recv(4096).decode()
    return ""


class Process:
    """A process in a group of its own, so that its children can be killed with it. Its output goes to `log`."""

    def __init__(self, command: list[str], log: Path, environment: dict[str, str] | None = None) -> None:
        self.command, self.log, self.environment = command, log, {**os.environ, **(environment or {})}
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.child = subprocess.Popen(
                self.command, stdin=subprocess.PIPE, stdout=log, stderr=log, env=self.environment, start_new_session=True
            )

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.child.pid, signal.SIGKILL)
        self.child.communicate()

    def check_alive(self) -> None:
        if self.child.poll() is not None:
            raise Failure(f"a process has exited with code {self.child.returncode}; its output is in {self.log}")

    def __enter__(self) -> "Process":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()


class Cluster:
    """Three nodes with default settings, a Sentinel port each, and redelivery of pops."""

    def __init__(self, server: Path, folder: Path, stack: contextlib.ExitStack) -> None:
        ports = free_ports(4 * NODES)
        peers, self.client_ports, admin_ports, self.sentinel_ports = (ports[start::4] for start in range(4))
        self.nodes = []
        for node in range(NODES):
            flags = {
                "--id": f"{HOST}:{peers[node]}",
                "--peers": ",".join(f"{HOST}:{port}" for port in peers),
                "--listen-client": f"{HOST}:{self.client_ports[node]}",
                "--advertise-client": f"{HOST}:{self.client_ports[node]}",
                "--listen-admin": f"{HOST}:{admin_ports[node]}",
                "--listen-sentinel": f"{HOST}:{self.sentinel_ports[node]}",
                "--data-dir": str(folder / f"node-{node}"),
            }
            command = [str(server), *(f"{flag}={value}" for flag, value in flags.items())]
            self.nodes.append(stack.enter_context(Process(command, folder / f"node-{node}.log")))
        self.wait_ready()
        require(lambda: call(self.client_ports[0], "CONFIG", "SET", "pop-redelivery", "yes") == "+OK\r\n", "pop-redelivery")

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            for node in self.nodes:
                node.check_alive()
            return all(call(port, "SET", "ready", "") == "+OK\r\n" for port in self.client_ports)

        require(is_ready, "all nodes to serve writes")

    def leader(self) -> int:
        leaders: list[int] = []

        def find() -> list[int]:
            leaders[:] = (node for node, port in enumerate(self.client_ports) if "master" in call(port, "ROLE"))
            return leaders

        require(find, "a leader")
        return leaders[0]

    def kill_leader(self) -> None:
        """Kills the leader, and restarts it once another node has taken over."""
        node = self.nodes[self.leader()]
        node.kill()
        self.leader()
        node.start()
        self.wait_ready()


@contextlib.contextmanager
def redis(folder: Path) -> Iterator[int]:
    """Runs a Redis that syncs every write, and yields its port."""
    (port,) = free_ports(1)
    flags = ["--bind", HOST, "--port", str(port), "--dir", str(folder), "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    with Process(["redis-server", *flags], folder / "redis.log"):
        require(lambda: call(port, "PING") == "+PONG\r\n", "Redis to start")
        yield port
