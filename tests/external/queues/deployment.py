"""Three nodes and HAProxy, set up as docs/without-proxy.md and the systemd unit describe."""

import contextlib
import http.client
import json
import os
import re
import secrets
import shutil
import socket
import ssl
import time
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum, auto
from pathlib import Path

from processes import HOST, TIMEOUT_SECONDS, Failure, Process, Scratch, output
from servers import VOTERS, Disks
from stores import ApexKV

ROOT = Path(__file__).resolve().parents[3]
UNIT = "src/deploy/apexkv.service"
USER = "jobs"
# About as long as a killed primary of Redis stays down: until its Sentinels have replaced it.
DEAD_SECONDS = 3


class Access(Enum):
    OPEN = auto()
    LOGIN = auto()
    TLS_AND_LOGIN = auto()


def quote(file: str, pattern: str) -> str:
    """The group of `pattern` in a file of the project."""
    found = re.search(pattern, (ROOT / file).read_text(), re.DOTALL | re.MULTILINE)
    if not found:
        raise Failure(f"nothing in {file} matches {pattern}")
    return found[1]


class Deployment(ApexKV):
    """The settings of the drain are variables, so that release 0.3.0 can serve as a control."""

    def __init__(
        self,
        scratch: Scratch,
        server: Path,
        access: Access,
        balancer_port: int | None = None,
        *,
        flags: Sequence[str] = (),
        has_slow_disks: bool = True,
    ) -> None:
        self.server = server
        self.uses_tls = access is Access.TLS_AND_LOGIN
        self.certs = scratch.new_folder("certs")
        self.ca = self.certs / "ca.pem"
        root_secret = self.certs / "root.secret"
        environment = Disks(scratch).environment(0) if has_slow_disks else {}
        environment["APEXKV_DRAIN_DELAY"] = quote(UNIT, r"^Environment=APEXKV_DRAIN_DELAY=(\w+)")
        if balancer_port:
            environment["APEXKV_ADVERTISE_BALANCER"] = f"{HOST}:{balancer_port}"
        if access is Access.LOGIN:
            root_secret.touch(0o600)
            root_secret.write_text(secrets.token_hex(32))
            environment["APEXKV_ROOT_SECRET_FILE"] = str(root_secret)
        super().__init__(scratch, server.parent, server=server, flags=flags, etcd_api=True, environment=environment)
        self.wait_ready()
        self.secret = ""
        self.login = ""
        if self.uses_tls:
            self.client += ["--tls-dir", str(self.certs)]
        if access is not Access.OPEN:
            self.client += ["--user", "root", "--secret-file", str(root_secret)]
            secret = self.certs / f"{USER}.secret"
            output([*self.client, "user", "add", USER, "--grant", "read-write:", "--secret-to", secret])
            self.secret = secret.read_text().strip()
            self.login = f"{USER}:{self.secret}@"

    def node_environment(self, node: int) -> dict[str, str]:
        if not self.uses_tls:
            return {}
        if not self.ca.exists():
            output([self.server, "certs", "--dir", self.certs, "nodes", *self.peers])
        return {"APEXKV_TLS_DIR": str(self.certs / self.peers[node].replace(":", "-"))}

    def client_environment(self, port: int, is_proxy: bool = False) -> dict[str, str]:
        """For applications that connect to `port`. A proxy takes no TLS."""
        scheme = "rediss" if self.uses_tls and not is_proxy else "redis"
        environment = {"QUEUE_URL": f"{scheme}://{self.login}{HOST}:{port}", "QUEUE_SENTINELS": ""}
        if self.uses_tls:
            environment |= dict.fromkeys(["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"], str(self.ca))
        return environment

    def start_haproxy(self, port: int, node_ports: list[int], nodes: Iterable[int] = range(VOTERS)) -> Process:
        """Changes only the addresses and the CA of the manual's recipe."""
        haproxy = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
        if not haproxy:
            raise Failure("haproxy is missing: apt-get install haproxy")
        recipe = quote("docs/without-proxy.md", r"^```haproxy\n(.*?)^  server ")
        recipe = recipe.replace("127.0.0.1:6379", f"{HOST}:{port}").replace("/etc/haproxy/ca.pem", str(self.ca))
        lines = [line for line in recipe.splitlines() if self.uses_tls or "only with TLS" not in line]
        lines += [f"  server node-{node} {HOST}:{node_ports[node]} port {self.admin_ports[node]}" for node in nodes]
        config = self.scratch.new_folder("haproxy") / "haproxy.cfg"
        config.write_text("\n".join(lines) + "\n")
        process = self.scratch.start([haproxy, "-db", "-n", 400, "-f", config])
        self.scratch.wait_for("HAProxy", lambda: socket.create_connection((HOST, port))).close()
        return process

    def start_proxy(self, port: int, environment: Mapping[str, str] | None = None, listener: socket.socket | None = None) -> Process:
        """Each process of the proxy inherits `listener`, as it does from systemd."""
        tls = ["--tls-dir", str(self.certs)] if self.uses_tls else []
        endpoints = ",".join(f"{HOST}:{node_port}" for node_port in self.ports)
        command = [str(self.server), "proxy", "--endpoints", endpoints, "--listen", f"{HOST}:{port}", *tls]
        if listener:
            inheriting = ["sh", "-c", 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0', "sh", *command]
            process = self.scratch.start(inheriting, environment, listener.fileno())
        else:
            process = self.scratch.start(command, environment)
        self.scratch.wait_for("the proxy", lambda: socket.create_connection((HOST, port))).close()
        return process

    def leader(self) -> int:
        reply = json.loads(output([*self.client, "set", "probe", ""]))
        return self.ports.index(int(reply["endpoint"].split(":")[1]))

    def tolerates_failure(self, node: int) -> bool:
        port = self.admin_ports[node]
        connection = http.client.HTTPConnection(HOST, port, TIMEOUT_SECONDS)
        if self.uses_tls:
            tls = ssl.create_default_context(cafile=self.ca)
            connection = http.client.HTTPSConnection(HOST, port, timeout=TIMEOUT_SECONDS, context=tls)
        with contextlib.closing(connection):
            connection.request("GET", "/readyz?failure-tolerance=1")
            return connection.getresponse().status == 200

    def wait_ready(self) -> None:
        self.scratch.wait_for("all nodes to be ready", lambda: all(map(self.tolerates_failure, range(VOTERS))))

    def stop(self, node: int) -> None:
        """The node must exit with code 0 before systemd would kill it."""
        process = self.nodes[node]
        process.child.terminate()
        self.scratch.wait_for(f"node {node} to stop", process.has_finished, int(quote(UNIT, r"^TimeoutStopSec=(\d+)")))

    def restart(self, node: int, kills: bool) -> None:
        if kills:
            self.nodes[node].kill()
            time.sleep(DEAD_SECONDS)
        else:
            self.stop(node)
        self.nodes[node].start()
        self.wait_ready()
