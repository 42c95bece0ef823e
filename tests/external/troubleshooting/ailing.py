"""A cluster whose disks, links, clocks and memory can be made to fail. It mounts its disks, so it needs its own mount namespace."""

import contextlib
import re
import shutil
import signal
import socket
import ssl
import threading
import time
import urllib.request
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path

from processes import HOST, Process, Scratch, output
from replay import ROOT, RULES, Scrape
from resp import Client, Request, call
from stores import ApexKV

MIB = 1 << 20
FLAGS = ["--election-timeout", "1s", "--heartbeat-interval", "200ms", "--segment-bytes", "1MiB", "--retain-log-bytes", "1MiB"]


class AilingCluster(ApexKV):
    def __init__(self, scratch: Scratch, programs: Path, nodes: int, cleanup: contextlib.ExitStack) -> None:
        super().__init__(scratch, programs, nodes, flags=FLAGS)
        self.server = programs / "apexkv"
        self.cleanup = cleanup
        self.certs: Path | None = None
        # Runs before each look at the cluster, for failures that need clients.
        self.load: Callable[[], object] = lambda: None
        scratch.wait_for("the newest feature level", lambda: self.run_client("upgrade"))
        self.wait_healthy()
        self.healthy = self.scrape()

    def wait_healthy(self) -> None:
        path = f"/readyz?failure-tolerance={(len(self.nodes) - 1) // 2}"
        self.scratch.wait_for("healthy nodes", lambda: all(self.fetch(node, path) for node in range(len(self.nodes))))

    def wait_logged(self, node: int, text: str) -> None:
        self.scratch.wait_for(f"`{text}` in the log", lambda: text in self.nodes[node].log.read_text())

    def run_client(self, *words: object) -> str:
        login = ["--tls-dir", self.certs, "--user", "root", "--secret-file", self.certs / "root.secret"] if self.certs else []
        endpoints = ",".join(map(self.address, range(len(self.nodes))))
        return output([self.client[0], "--endpoints", endpoints, *login, *words])

    def fetch(self, node: int, path: str) -> str:
        request = urllib.request.Request(f"{'https' if self.certs else 'http'}://{HOST}:{self.admin_ports[node]}{path}")
        tls = None
        if self.certs:
            tls = ssl.create_default_context(cafile=self.certs / "ca.pem")
            login = b"root:" + (self.certs / "root.secret").read_bytes().strip()
            request.add_header("Authorization", f"Basic {b64encode(login).decode()}")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        with opener.open(request, timeout=10) as reply:
            return str(reply.read().decode())

    def scrape(self) -> Scrape:
        used = set(re.findall(r"apexkv_\w+", RULES.read_text()))
        values = {}
        for node in range(len(self.nodes)):
            target = f'job="apexkv",cluster="main",instance="n{node}"'
            try:
                text = self.fetch(node, "/metrics")
            except OSError:
                text = ""
            values[f"up{{{target}}}"] = float(bool(text))
            for name, labels, value in re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.MULTILINE):
                if name in used:
                    values[f"{name}{{{target},{labels}}}"] = float(value)
        return Scrape(time.time(), values)

    def write(self, *requests: Request) -> None:
        self.scratch.wait_for("a write", lambda: call(self.ports[self.leader()], requests))

    def attempt(self, node: int, *requests: Request) -> None:
        """Sends requests that may fail."""
        with contextlib.suppress(OSError), Client(self.ports[node]) as client:
            client.pipeline(requests)

    def restart(self, node: int, *flags: object, **environment: str) -> None:
        process = self.nodes[node]
        process.kill()
        process.command += map(str, flags)
        process.environment |= environment
        process.start()

    def expect_exit(self, node: int) -> None:
        self.nodes[node].killed = True

    def library(self, source: str) -> str:
        """Compiles a file for LD_PRELOAD."""
        library = self.scratch.new_folder("preload") / "library.so"
        output(["cc", "-std=gnu23", "-shared", "-fPIC", "-o", library, ROOT / source, "-ldl"])
        return str(library)

    def copy_directory(self, node: int) -> Path:
        """Leaves the node stopped."""
        self.nodes[node].kill()
        copy = self.scratch.new_folder("copy")
        shutil.copytree(self.folders[node], copy, dirs_exist_ok=True)
        return copy

    def copy_running(self, node: int) -> Path:
        """Like a snapshot of the node's volume."""
        copy = self.scratch.new_folder("copy")
        self.nodes[node].child.send_signal(signal.SIGSTOP)
        shutil.copytree(self.folders[node], copy, dirs_exist_ok=True)
        self.nodes[node].child.send_signal(signal.SIGCONT)
        return copy

    def restore_directory(self, node: int, copy: Path) -> None:
        """Leaves the node stopped."""
        self.nodes[node].kill()
        shutil.rmtree(self.folders[node])
        copy.rename(self.folders[node])

    def start_clone(self, node: int, copy: Path) -> Process:
        """Starts a node's copy at an address of its own."""
        peer, client, admin = (f"{HOST}:{self.scratch.port()}" for _ in range(3))
        flags = ["--listen-peer", peer, "--advertise-peer", peer, "--listen-client", client, "--listen-admin", admin, *FLAGS]
        return self.scratch.start([self.server, "--id", self.peers[node], *self.peer_flags(node), "--data-dir", copy, *flags])

    def leave_free(self, node: int, mib: int) -> None:
        """Moves a node to a disk of 64 MiB that another program has almost filled. Leaves the node stopped."""
        copy = self.copy_directory(node)
        folder = self.folders[node]
        output(["mount", "-t", "tmpfs", "-o", "size=64m,mode=700", "small", folder])
        self.cleanup.callback(output, ["umount", "--lazy", folder])
        shutil.copytree(copy, folder, dirs_exist_ok=True)
        ballast = self.cleanup.enter_context((folder / "ballast").open("wb", buffering=0))
        (folder / "ballast").unlink()
        ballast.write(bytes(shutil.disk_usage(folder).free - mib * MIB))

    def filter_links(self, node: int, peers: list[int], refuses: Callable[[bytes], bool]) -> None:
        """Restarts a node behind a firewall, which judges each connection to `peers` by its first bytes."""
        flags = []
        for peer in peers:
            port = self.scratch.port()
            listener = self.cleanup.enter_context(socket.create_server((HOST, port)))
            self.cleanup.callback(listener.shutdown, socket.SHUT_RDWR)
            in_background(accept, listener, int(self.peers[peer].split(":")[1]), refuses)
            flags += ["--dial", f"{self.peers[peer]}={HOST}:{port}"]
        self.restart(node, *flags)


def in_background(work: Callable[..., None], *arguments: object) -> None:
    def run() -> None:
        with contextlib.suppress(OSError):
            work(*arguments)

    threading.Thread(target=run, daemon=True).start()


def accept(listener: socket.socket, target: int, refuses: Callable[[bytes], bool]) -> None:
    while True:
        in_background(relay, listener.accept()[0], target, refuses)


def relay(caller: socket.socket, target: int, refuses: Callable[[bytes], bool]) -> None:
    with caller:
        hello = caller.recv(26, socket.MSG_PEEK | socket.MSG_WAITALL)
        if refuses(hello):
            return
        with socket.create_connection((HOST, target)) as callee:
            in_background(pass_on, callee, caller)
            pass_on(caller, callee, lambda: refuses(hello))


def pass_on(source: socket.socket, sink: socket.socket, is_cut: Callable[[], bool] = lambda: False) -> None:
    while (data := source.recv(1 << 16)) and not is_cut():
        sink.sendall(data)
    sink.shutdown(socket.SHUT_RDWR)
