#!/usr/bin/env python3
"""Runs the examples of the README and of "Getting started" as a reader would type them, and compares their output.

In a `console` block, lines that begin with `$ ` are commands, and the others their output, in which `…` matches any text. `sh` blocks have
only commands. A command whose comment says "until Ctrl-C" keeps running until the next such command, or the end of its page.

The pages run in a scratch folder, on free ports instead of the default ones, and with binaries that are already built.
"""

import argparse
import os
import random
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
PAGES = ["README.md", "docs/getting-started.md"]
TIMEOUT = 120
# Distances of a node's peer, client and admin port from the first.
OFFSETS = (0, 1000, 2000)


class Example(NamedTuple):
    command: str
    output: str
    needs_redis_client: bool


def examples(page: str) -> Iterator[Example]:
    for language, block in re.findall(r"^```(\w*)\n(.*?)^```$", page, re.M | re.S):
        if language == "python":
            yield Example(f"{shlex.quote(sys.executable)} -c {shlex.quote(block)}", "", True)
        elif language == "sh":
            yield from (Example(line, "…", False) for line in block.splitlines())
        elif language == "console":
            for step in re.split(r"^\$ ", block, flags=re.M)[1:]:
                command, _, output = step.partition("\n")
                yield Example(command, output.strip(), command.startswith("redis-cli"))
        else:
            sys.exit(f"a block in the language '{language}' would not be tested")


def matches(expected: str, output: str) -> bool:
    pattern = ".*".join(re.escape(part.strip("\n")) for part in expected.split("…"))
    return re.fullmatch(pattern, output.strip(), re.S) is not None


@contextmanager
def free_ports() -> Iterator[int]:
    """The first peer port of three nodes, below the ports of the other tests. A UDP socket reserves the block."""
    for first in random.sample(range(5010, 6000, 10), 99):
        with ExitStack() as probes, socket.socket(type=socket.SOCK_DGRAM) as claim:
            try:
                claim.bind(("127.0.0.1", first))
                for port in (first + node + offset for node in range(3) for offset in OFFSETS):
                    probes.enter_context(socket.socket()).bind(("127.0.0.1", port))
            except OSError:
                continue
            probes.close()
            yield first
            return
    sys.exit("no free ports between 5010 and 8000")


class Terminal:
    """Runs commands in one folder. Variables carry over from one command to the next."""

    def __init__(self, folder: Path, binaries: Path, first_port: int) -> None:
        self.folder, self.first_port = folder, first_port
        for name in ("Makefile", "Cargo.toml"):
            (folder / name).symlink_to(ROOT / name)
        (folder / "target").mkdir()
        (folder / "target/release").symlink_to(binaries)
        (folder / "variables").touch()
        endpoints = ",".join(f"localhost:{first_port + 1000 + node}" for node in range(3))
        # With `true` as cargo, make builds nothing.
        self.environment = {"PATH": os.environ["PATH"], "CARGO": "true", "APEXKV_ENDPOINTS": endpoints, "APEXKV_TIMEOUT": "60s"}

    def localise(self, command: str) -> str:
        command = re.sub(r"\b900([123])\b", lambda port: str(self.first_port + 999 + int(port[1])), command)
        peer, client, admin = (f"localhost:{self.first_port + offset}" for offset in OFFSETS)
        ports = f"--listen-peer {peer} --listen-client {client} --advertise-client {client} --listen-admin {admin}"
        command = command.replace("release/apexkv ", f"release/apexkv {ports} ")
        # This script is a part of `make test`.
        command = command.replace("make test", "make --dry-run test")
        return command.replace("make cluster", f"make cluster ARGS='--base-port {self.first_port}'")

    def run(self, command: str) -> tuple[int, str]:
        script = f". ./variables; set -a\n{self.localise(command)}\ncode=$?; export -p >variables; exit $code"
        done = subprocess.run(
            ["bash", "-c", script], cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, encoding="utf-8", timeout=TIMEOUT,
        )
        return done.returncode, done.stdout

    @contextmanager
    def run_until_interrupt(self, example: Example) -> Iterator[None]:
        """Starts a node or a cluster, waits until it says that it is ready, and finally presses Ctrl-C."""
        log = self.folder / "cluster.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                ["bash", "-c", self.localise(example.command)], cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL,
                stdout=output, stderr=output, start_new_session=True,
            )
        try:
            deadline = time.monotonic() + TIMEOUT
            ready = "…ready;…" if example.command.startswith("make") else "…ready id=…"
            while not all(matches(expected, log.read_text("utf-8")) for expected in (example.output, ready)):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"$ {example.command}\nexpected:\n{example.output}\ngot:\n{log.read_text('utf-8')}")
                time.sleep(0.05)
            yield
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)
            process.wait(TIMEOUT)


def check(terminal: Terminal, example: Example) -> None:
    """A status lags behind events by some heartbeats, so that command is repeated until it shows them."""
    deadline = time.monotonic() + (TIMEOUT if example.command == "apexkv-client status" else 0)
    while True:
        code, output = terminal.run(example.command)
        if code == 0 and matches(example.output, output):
            return
        if time.monotonic() > deadline:
            sys.exit(f"$ {example.command}\nexpected:\n{example.output}\ngot exit code {code} and:\n{output}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with apexkv, apexkv-client and apexkv-chaos")
    parser.add_argument("--redis-clients", action="store_true", help="also run the examples that need redis-cli or redis-py")
    options = parser.parse_args()
    for name in ("apexkv", "apexkv-client", "apexkv-chaos"):
        if not (options.binaries / name).exists():
            sys.exit(f"{options.binaries / name} is missing: build or test with --workspace")
    for page in PAGES:
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            terminal = Terminal(folder, options.binaries.resolve(), stack.enter_context(free_ports()))
            running = stack.enter_context(ExitStack())
            for example in examples((ROOT / page).read_text("utf-8")):
                if example.needs_redis_client and not options.redis_clients:
                    continue
                if "until Ctrl-C" in example.command:
                    running.close()
                    running.enter_context(terminal.run_until_interrupt(example))
                else:
                    check(terminal, example)
                print(f"ok {page}: {example.command.splitlines()[0]}", flush=True)


if __name__ == "__main__":
    main()
