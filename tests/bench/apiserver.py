"""An unmodified kube-apiserver on loopback, and a client for it."""

import contextlib
import http.client
import json
import secrets
import ssl
from collections.abc import Sequence

from measuring import Object
from processes import HOST, Failure, output
from stores import Store

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
REQUEST_TIMEOUT_SECONDS = 30


def config_map(name: str, value: str = "", version: str = "") -> Object:
    return {"metadata": {"name": name, "resourceVersion": version}, "data": {"value": value}}


class ApiServer:
    """It knows all nodes of the store, as in a real control plane, or only `node`. `etcd_flags` name other nodes instead."""

    def __init__(self, program: str, store: Store, node: int | None = None, etcd_flags: Sequence[str] = ()) -> None:
        self.scratch = store.scratch
        folder, self.port, self.token = self.scratch.new_folder("apiserver"), self.scratch.port(), secrets.token_hex()
        self.certificate, key, tokens = folder / "apiserver.crt", folder / "accounts.key", folder / "tokens.csv"
        output(["openssl", "genrsa", "-out", key, 2048])
        tokens.write_text(f"{self.token},admin,admin,system:masters\n")
        ports = store.etcd_ports if node is None else [store.etcd_ports[node]]
        etcd_flags = etcd_flags or ["--etcd-servers", ",".join(f"http://{HOST}:{port}" for port in ports)]
        flags = {
            "bind-address": HOST, "advertise-address": HOST, "secure-port": self.port, "cert-dir": folder,
            # Kubernetes refuses a loopback address as the endpoint of its own service.
            "endpoint-reconciler-type": "none", "service-cluster-ip-range": "10.0.0.0/24",
            "service-account-issuer": "scratch", "service-account-key-file": key, "service-account-signing-key-file": key,
            "token-auth-file": tokens, "authorization-mode": "RBAC",
        }
        self.process = self.scratch.start([program, *etcd_flags, *(f"--{flag}={value}" for flag, value in flags.items())])

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            # The server writes its certificate as it starts.
            self.tls = ssl.create_default_context(cafile=self.certificate)
            return all(self.request("GET", path)[0] == 200 for path in ("/readyz", "/api/v1/namespaces/default"))

        self.scratch.wait_for("kube-apiserver", is_ready)

    def connect(self) -> http.client.HTTPSConnection:
        connection = http.client.HTTPSConnection(HOST, self.port, timeout=REQUEST_TIMEOUT_SECONDS, context=self.tls)
        connection.connect()
        return connection

    def send(self, connection: http.client.HTTPSConnection, method: str, path: str, body: Object | None = None) -> http.client.HTTPResponse:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        try:
            connection.request(method, path, json.dumps(body).encode() if body else None, headers)
            return connection.getresponse()
        except http.client.HTTPException as error:
            raise Failure(f"{method} {path}: {error!r}") from None

    def request(self, method: str, path: str, body: Object | None = None) -> tuple[int, Object]:
        """Returns the status and the reply, which is empty unless it is JSON."""
        with contextlib.closing(self.connect()) as connection:
            response = self.send(connection, method, path, body)
            return response.status, json.load(response) if response.headers.get_content_subtype() == "json" else {}
