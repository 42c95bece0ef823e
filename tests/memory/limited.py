"""A cluster with all ports open, whose nodes may have a limit on their memory."""

import argparse
import base64
import contextlib
import json
import re
import shlex
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from confinement import LIMITED_FIELDS, confinement, default_parent
from links import ERRORS, LINKS, LOCAL, SECRET, Link, Request, Route
from measuring import Object
from processes import HOST, Failure, Scratch, output, scratch_in
from resp import command
from stores import ApexKV

ROOT = Path(__file__).resolve().parents[2]
KIB, MIB = 1 << 10, 1 << 20
SAMPLE_SECONDS = 0.005
GRANT_SECONDS = 15
# The leader stays on a busy machine, and an empty node replaces its predecessor soon.
STEADY = ["--election-timeout", "2s", "--disk-stall-handover", "60s", "--replace-after", "5s"]
# Without these flags, some commands never succeed.
ALL_COMMANDS = ["--browse", "--redis-mode", "cluster"]
LEDGER_METRICS = ["memory_granted_bytes", "memory_waiters", "memory_waits_total"]


def to_json(message: Object) -> bytes:
    return json.dumps(message, default=lambda data: base64.b64encode(data).decode()).encode()


class Nodes(ApexKV):
    """`preludes` has a shell command for each node, which sets its limit or its environment."""

    def __init__(self, scratch: Scratch, programs: Path, preludes: Sequence[str], flags: Sequence[str], etcd_api: bool = True) -> None:
        self.preludes = preludes
        self.peak_bytes = [0] * len(preludes)
        self.leaked_bytes = [0] * len(preludes)
        self.token = ""
        # Counts the calls of `redis` and `etcd`.
        self.own_calls = 0
        self.last_leader = 0
        self.status_links = 0
        launcher = scratch.folder / "apexkv"
        launcher.write_text(f'#!/bin/sh\neval "$PRELUDE" && exec {shlex.quote(str(programs.resolve() / "apexkv"))} "$@"\n')
        launcher.chmod(0o755)
        secret = scratch.folder / "root.secret"
        secret.touch(0o600)
        secret.write_bytes(SECRET)
        flags = [*(STEADY if len(preludes) > 1 else []), "--root-secret-file", str(secret), *flags]
        super().__init__(scratch, programs, len(preludes), server=launcher, flags=flags, etcd_api=etcd_api, sentinels=True)
        self.wait_ready()

    def node_environment(self, node: int) -> dict[str, str]:
        return {"PRELUDE": self.preludes[node]}

    def start_proxy(self, programs: Path) -> int:
        """Returns the proxy's port."""
        port = self.scratch.port()
        proxy = self.scratch.start([programs / "apexkv", "proxy", "--endpoints", self.address(0), "--listen", f"{HOST}:{port}"])
        self.scratch.wait_for("the proxy", lambda: all(text in proxy.log.read_text() for text in ("listens", "the leader of term")))
        self.status_links += 1
        return port

    def connect(self, protocol: str, node: int, route: Route = LOCAL) -> Link:
        ports = {"grpc": self.etcd_ports, "json": self.etcd_ports, "sentinel": self.sentinel_ports, "admin": self.admin_ports}
        link = LINKS[protocol](ports.get(protocol, self.ports)[node], self.token, route)
        link.log_in()
        return link

    def ask(self, protocol: str, node: int, request: Request) -> bytes:
        with self.connect(protocol, node) as link:
            link.begin(request)
            return link.finish(request, keeps=True)

    def redis(self, *commands: bytes) -> bytes:
        self.own_calls += 1
        return self.ask("resp", self.leader(), Request(b"".join(commands), calls=len(commands)))

    def etcd(self, path: str, **message: object) -> Object:
        self.own_calls += 1
        reply: Object = json.loads(self.ask("json", self.leader(), Request(to_json(message), f"/v3/{path}")))
        return reply

    def status(self, node: int) -> Object:
        status: Object = json.loads(self.ask("admin", node, Request(b"", "/status")))
        return status

    def metrics(self, node: int) -> dict[str, int]:
        """The metrics without labels. The admin port may still be busy with a crowd."""
        text = self.scratch.wait_for("/metrics", lambda: self.ask("admin", node, Request(b"", "/metrics"))).decode()
        return {name: int(value) for name, value in re.findall(r"\napexkv_(\w+) (-?\d+)", text)}

    def leads(self, node: int) -> bool:
        return b"master" in self.ask("resp", node, Request(command("ROLE")))

    def leader(self) -> int:
        with contextlib.suppress(*ERRORS):
            if self.leads(self.last_leader):
                return self.last_leader
        self.last_leader = super().leader()
        return self.last_leader

    def with_role(self, role: str) -> int:
        return self.leader() if role == "leader" else self.follower()

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            self.redis(command("DEL missing"))
            leader = self.status(self.leader())
            is_upgraded = leader["feature_level"] == leader["supported_level"]
            return is_upgraded and all(self.status(node)["applied_index"] >= leader["applied_index"] for node in range(len(self.nodes)))

        self.scratch.wait_for("all nodes", is_ready)
        if self.etcd_ports:
            self.token = ""
            login = self.scratch.wait_for("a token", lambda: self.etcd("auth/authenticate", name="root", password=SECRET.decode()))
            self.token = login["token"]

    def require_metrics(self, names: Sequence[str]) -> None:
        if missing := [f"apexkv_{name}" for name in names if name not in self.metrics(0)]:
            remedy = "the audit needs a debug build, and a release before 0.5.0 needs --without-ledger"
            raise Failure(f"/metrics lacks {', '.join(missing)}; {remedy}")

    def idle_metrics(self, node: int) -> dict[str, int]:
        """Waits until the node's clients have gone and their grants have returned. A leak is a Failure only once."""
        started = time.monotonic()
        while True:
            metrics = self.metrics(node)
            granted, waiters = metrics.get("memory_granted_bytes", 0), metrics.get("memory_waiters", 0)
            clients = max(0, metrics["client_connections"] - self.status_links)
            if granted <= self.leaked_bytes[node] and not waiters and not clients:
                self.leaked_bytes[node] = granted
                return metrics
            waited = time.monotonic() - started
            if waited > GRANT_SECONDS * (5 if clients else 1):
                self.leaked_bytes[node] = granted
                raise Failure(f"node {node} still has {granted:,} granted bytes, {waiters} waiters and {clients} connections")
            time.sleep(min(waited, 0.05))

    def sample(self, field: str) -> None:
        for node, process in enumerate(self.nodes):
            with contextlib.suppress(OSError, IndexError):
                self.peak_bytes[node] = max(self.peak_bytes[node], process.figure("status", field) * KIB)

    def casualties(self, mib: int) -> list[int]:
        """The nodes that have ended, or that a real limit would have ended."""
        return [node for node, process in enumerate(self.nodes) if process.child.poll() is not None or self.peak_bytes[node] > mib * MIB]


def add_program_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--new", type=Path, required=True, metavar="DIR", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, default=ROOT / "target", metavar="DIR", help="where the nodes keep their data")


def add_limit_flags(parser: argparse.ArgumentParser) -> None:
    explanation = "what sets the limit (default: cgroup); an imitated limit needs no root, but short peaks may go unseen"
    parser.add_argument("--limit", choices=[*LIMITED_FIELDS, "imitated"], default="cgroup", help=explanation)
    parser.add_argument("--cgroup", type=Path, default=default_parent(), metavar="DIR", help="the parent of the nodes' cgroups")


def imitation(scratch: Scratch, mib: int) -> str:
    """Returns the shell command after which a node sees a machine of this size."""
    library, meminfo = scratch.folder / "small_memory.so", scratch.folder / "meminfo"
    output(["cc", "-std=gnu23", "-shared", "-fPIC", "-o", library, ROOT / "tests/external/scale/small_memory.c", "-ldl"])
    meminfo.write_text(f"MemTotal: {mib * KIB} kB\n")
    return shlex.join(["export", f"LD_PRELOAD={library}", f"MEMINFO_FILE={meminfo}"])


@contextlib.contextmanager
def limited_nodes(
    options: argparse.Namespace, programs: Path, count: int, mib: int, flags: Sequence[str], etcd_api: bool = True
) -> Iterator[Nodes]:
    """Starts nodes with `mib` MiB each, and keeps their `peak_bytes` up to date."""
    with contextlib.ExitStack() as stack:
        preludes = []
        if options.limit != "imitated":
            preludes = [stack.enter_context(confinement(options.limit, mib, options.cgroup, node)) for node in range(count)]
        scratch = stack.enter_context(scratch_in(options.scratch_in))
        nodes = Nodes(scratch, programs, preludes or [imitation(scratch, mib)] * count, flags, etcd_api)
        stop = threading.Event()

        def sample() -> None:
            while not stop.wait(SAMPLE_SECONDS):
                nodes.sample(LIMITED_FIELDS.get(options.limit, "RssAnon"))

        stack.callback(stop.set)
        threading.Thread(target=sample).start()
        yield nodes
