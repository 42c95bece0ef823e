"""The stores under test, on loopback and with default settings, except that Redis syncs every write."""

import json
import time
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

from measuring import Object
from processes import HOST, Process, Scratch, output
from resp import call

# A store is at rest once it has written nothing for the first time. One that never rests is waited for no longer than the second.
REST_SECONDS, REST_TIMEOUT_SECONDS = 0.06, 5.0


def info(port: int) -> dict[str, str]:
    return dict(line.split(":", 1) for line in call(port, [["INFO"]]).splitlines() if ":" in line)


def slow_syncs(scratch: Scratch, microseconds: int) -> dict[str, str]:
    """The environment in which each sync of a server takes so much longer."""
    library = scratch.new_folder("slow-sync") / "slow_sync.so"
    output(["cc", "-std=gnu23", "-shared", "-fPIC", "-O2", "-o", library, Path(__file__).with_name("slow_sync.c"), "-ldl"])
    return {"LD_PRELOAD": str(library), "SYNC_US": str(microseconds)}


class Store:
    """Some nodes. `ports` are their ports for Redis clients, `etcd_ports` those for etcd clients."""

    def __init__(self, scratch: Scratch) -> None:
        self.scratch = scratch
        self.nodes: list[Process] = []
        self.ports: list[int] = []
        self.etcd_ports: list[int] = []

    def leads(self, node: int) -> bool:
        return info(self.ports[node])["role"] == "master"

    def leader(self) -> int:
        running = [node for node, process in enumerate(self.nodes) if not process.killed]
        return self.scratch.wait_for("a leader", lambda: [node for node in running if self.leads(node)])[0]

    def follower(self) -> int:
        return 1 if self.leader() == 0 else 0

    def address(self, node: int) -> str:
        return f"{HOST}:{self.ports[node]}"

    def pids(self) -> str:
        """The leader's comes first."""
        leader = self.leader()
        return ",".join(str(node.child.pid) for node in self.nodes[leader:] + self.nodes[:leader])

    def wait_ready(self) -> None:
        """Waits until all nodes take part."""
        raise NotImplementedError

    def etcd_endpoints(self) -> str:
        return ",".join(f"{HOST}:{port}" for port in self.etcd_ports)

    def cpu_seconds(self) -> float:
        return sum(node.cpu_seconds() for node in self.nodes)

    def written_bytes(self) -> int:
        return sum(node.figure("io", "write_bytes") for node in self.nodes)

    def has_background_work(self) -> bool:
        """Whether work goes on that `written_bytes` does not show."""
        return False

    def settle(self) -> None:
        """Waits for the work that a load has left behind, which would slow the next store down."""
        deadline = time.monotonic() + REST_TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            before = self.written_bytes()
            time.sleep(REST_SECONDS)
            if self.written_bytes() == before and not self.has_background_work():
                return


class Route(Store):
    """A cluster as its clients see it through a relay: one port. The relay's CPU time counts too."""

    def __init__(self, cluster: Store, relay: Process, port: int) -> None:
        super().__init__(cluster.scratch)
        self.nodes = [relay, *cluster.nodes]
        self.ports = [port]

    def leader(self) -> int:
        return 0


class ApexKV(Store):
    """`programs` is the folder of the client, and of the server unless `server` names another. `flags` go to each node."""

    def __init__(
        self,
        scratch: Scratch,
        programs: Path,
        nodes: int = 3,
        *,
        server: Path | None = None,
        flags: Sequence[str] = (),
        etcd_api: bool = False,
        sentinels: bool = False,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(scratch)
        self.ports = [scratch.port() for _ in range(nodes)]
        self.etcd_ports = [scratch.port() for _ in range(nodes if etcd_api else 0)]
        self.sentinel_ports = [scratch.port() for _ in range(nodes if sentinels else 0)]
        self.admin_ports = [scratch.port() for _ in range(nodes)]
        self.folders = [self.new_data_folder(node) for node in range(nodes)]
        self.peers = [f"{HOST}:{scratch.port()}" for _ in range(nodes)]
        for node, peer in enumerate(self.peers):
            command = [server or programs / "apexkv", "--id", peer, *self.peer_flags(node), "--data-dir", self.folders[node]]
            command += ["--listen-client", self.address(node), "--advertise-client", self.address(node)]
            command += ["--listen-admin", f"{HOST}:{self.admin_ports[node]}", *flags]
            if etcd_api:
                command += ["--listen-etcd", f"{HOST}:{self.etcd_ports[node]}"]
            if sentinels:
                command += ["--listen-sentinel", f"{HOST}:{self.sentinel_ports[node]}"]
            self.nodes.append(scratch.start(command, {**(environment or {}), **self.node_environment(node)}))
        self.client_flags = ["-o", "json", "--endpoints", ",".join(map(self.address, range(nodes)))]
        self.client = [str(programs / "apexkv-client"), *self.client_flags]

    def new_data_folder(self, node: int) -> Path:
        return self.scratch.new_folder("apexkv")

    def peer_flags(self, node: int) -> list[str]:
        """How a node finds the others."""
        return ["--peers", ",".join(self.peers)]

    def node_environment(self, node: int) -> dict[str, str]:
        """The variables in which a node differs from the others."""
        return {}

    def bench(self, *flags: object, timeout: float | None = None) -> Object:
        """The result of one run of the client's load."""
        result: Object = json.loads(output([*self.client, "bench", *flags], timeout=timeout, warns=True).splitlines()[-1])
        return result

    def statuses(self) -> list[Object]:
        return [reply["node"] for reply in map(json.loads, output([*self.client, "status"]).splitlines()) if reply["ok"]]

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            call(self.ports[self.leader()], [["SET", "ready", ""]])
            applied = [status["applied_index"] for status in self.statuses()]
            return len(applied) == len(self.nodes) and all(applied)

        self.scratch.wait_for("all nodes of ApexKV", is_ready)

    def enable_read_leases(self) -> None:
        output([*self.client, "read-leases", "on"])
        if len(self.nodes) > 1:
            self.scratch.wait_for("a read lease", lambda: any(status["read_leases"]["held"] for status in self.statuses()))


class Redis(Store):
    """A primary, which is the first node, and its replicas. Each syncs its append-only file after every batch of writes."""

    def __init__(
        self, scratch: Scratch, replicas: int, environment: Mapping[str, str] | None = None, more_flags: Sequence[str] = ()
    ) -> None:
        super().__init__(scratch)
        self.ports = [scratch.port() for _ in range(1 + replicas)]
        for port in self.ports:
            flags = ["--bind", HOST, "--port", port, "--dir", scratch.new_folder("redis"), "--save", ""]
            flags += ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", 0, *more_flags]
            flags += ["--replicaof", HOST, self.ports[0]] if self.nodes else []
            self.nodes.append(scratch.start(["redis-server", *flags], environment))
            scratch.wait_for("Redis", lambda: info(self.ports[len(self.nodes) - 1]))

    def wait_ready(self) -> None:
        replicas = len(self.nodes) - 1
        commands = [["SET", "ready", ""], ["WAIT", str(replicas), "100"]]
        self.scratch.wait_for("the replicas of Redis", lambda: int(call(self.ports[0], commands)) == replicas)

    def has_background_work(self) -> bool:
        return any(info(port)["aof_rewrite_in_progress"] == "1" for port in self.ports)


class Etcd(Store):
    def __init__(self, scratch: Scratch, server: str, nodes: int = 3) -> None:
        super().__init__(scratch)
        peers = {name: f"http://{HOST}:{scratch.port()}" for name in "abc"[:nodes]}
        members = ",".join(f"{name}={peer}" for name, peer in peers.items())
        for name, peer in peers.items():
            self.etcd_ports.append(scratch.port())
            client = f"http://{HOST}:{self.etcd_ports[-1]}"
            flags = ["--name", name, "--data-dir", scratch.new_folder("etcd"), "--initial-cluster", members]
            flags += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
            self.nodes.append(scratch.start([server, *flags, "--listen-client-urls", client, "--advertise-client-urls", client]))

    def get(self, node: int, path: str) -> str:
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"http://{HOST}:{self.etcd_ports[node]}{path}", timeout=10) as reply:
            return str(reply.read().decode())

    def leads(self, node: int) -> bool:
        return "\netcd_server_is_leader 1\n" in self.get(node, "/metrics")

    def wait_ready(self) -> None:
        self.scratch.wait_for("all nodes of etcd", lambda: all('"true"' in self.get(node, "/health") for node in range(len(self.nodes))))


def version(server: object) -> str:
    """The version number that a server prints for --version."""
    return next(arg for arg in output([server, "--version"]).replace("=", " ").split() if arg[0].isdigit())
