"""One of several clusters, and what the checks of their recipes share."""

import json
import re
import secrets
from collections.abc import Sequence
from pathlib import Path

from processes import HOST, Failure, Process, Scratch, output
from resp import OK, Client, Reply

SECRET = secrets.token_hex(32)
MANUAL = Path(__file__).resolve().parents[3] / "docs/scaling.md"


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failure(f"{what}: expected {str(wanted)[:300]}, found {str(found)[:300]}")


def recipe(page: Path, words: str) -> str:
    """Returns the page's block of code that contains these words."""
    for block in re.findall(r"^```\w+\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE):
        if words in block:
            return str(block)
    raise Failure(f"{page} has no block of code with {words}")


def pipeline(port: int, commands: Sequence[Sequence[str]], secret: str | None = SECRET) -> list[Reply]:
    """Logs in on a new connection, sends the commands at once, and returns their replies."""
    with Client(port) as client:
        if secret:
            expect(client.pipeline([["AUTH", secret]]), [OK], "the login")
        return client.pipeline(commands)


def call(port: int, *args: str) -> Reply:
    return pipeline(port, [args])[0]


class Shard:
    """A cluster with TLS and the user `default`, and its proxy, which listens on `port`. `certs` may name an existing CA."""

    def __init__(self, scratch: Scratch, programs: Path, name: str, size: int, certs: Path | None = None) -> None:
        self.scratch, self.name, self.port = scratch, name, scratch.port()
        folder, peers = scratch.new_folder(name), [f"localhost:{scratch.port()}" for _ in range(size)]
        self.certs = certs or folder / "certs"
        output([programs / "apexkv", "certs", "--dir", self.certs, "nodes", *peers])
        self.nodes: list[Process] = []
        self.endpoints: list[str] = []
        self.etcd_ports = [scratch.port() for _ in peers]
        for peer, etcd_port in zip(peers, self.etcd_ports, strict=True):
            node, client = peer.replace(":", "-"), f"{HOST}:{scratch.port()}"
            self.endpoints.append(client.replace(HOST, "localhost"))
            flags = ["--id", peer, "--peers", ",".join(peers), "--listen-client", client, "--advertise-client", self.endpoints[-1]]
            flags += ["--listen-admin", f"{HOST}:{scratch.port()}", "--listen-etcd", f"{HOST}:{etcd_port}", "--client-cert-auth"]
            self.nodes.append(scratch.start([programs / "apexkv", *flags, "--data-dir", folder / node, "--tls-dir", self.certs / node]))
        access = ["--endpoints", ",".join(self.endpoints), "--tls-dir", self.certs]
        self.client = [programs / "apexkv-client", *access, "--user", "root", "--secret-file", self.certs / "root.secret"]
        (folder / "secret").write_text(SECRET)
        output([*self.client, "--timeout", "1m", "user", "add", "default", "--grant", "read-write:", "--secret-from", folder / "secret"])
        scratch.start([programs / "apexkv", "proxy", *access, "--listen", f"{HOST}:{self.port}"])
        self.wait_ready()

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            statuses = [json.loads(line) for line in output([*self.client, "-o", "json", "status"]).splitlines()]
            leaders = [status.get("node", {}).get("leader") for status in statuses]
            return len(leaders) == len(self.nodes) and all(leaders) and isinstance(call(self.port, "DBSIZE"), int)

        self.scratch.wait_for(f"the cluster {self.name}", is_ready)

    def leader(self) -> Process:
        return self.nodes[self.endpoints.index(json.loads(output([*self.client, "-o", "json", "set", "probe", ""]))["endpoint"])]
