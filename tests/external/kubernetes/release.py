"""A Helm release in a namespace of its own, as an operator and an application see it."""

import base64
import json
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import redis  # type: ignore[import-not-found, unused-ignore]
from measuring import Object
from processes import Failure, Timeout

DEPLOY = Path(__file__).resolve().parents[3] / "src/deploy"
CHART = DEPLOY / "helm/apexkv"
# All pods share one machine.
SMALL = "antiAffinityTopologyKey=,resources.requests.cpu=50m,resources.requests.memory=256Mi,resources.limits.memory=256Mi"
SMALL += ",archiver.resources.limits.memory=256Mi"
GENERATE = "generateSecrets=true"
# Helm does not wait for a StatefulSet with the strategy OnDelete, but the rollout Job does.
WAIT = "--wait --wait-for-jobs"
KEYS = {f"key:{number}": str(number) for number in range(200)}


def readme_block(phrase: str) -> str:
    """Returns the first example in the chart's README that contains the phrase."""
    blocks: list[str] = re.findall(r"```\w+\n(.*?)```", (CHART / "README.md").read_text(), re.S)
    return next(block for block in blocks if phrase in block)


def is_ready(pod: Object) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def restarts(pod: Object) -> int:
    return sum(container["restartCount"] for container in pod["status"].get("containerStatuses", []))


class Release:
    def __init__(self, namespace: str, name: str = "apexkv") -> None:
        self.namespace = namespace
        self.name = name
        self.host = f"{name}.{namespace}.svc"
        self.chart = CHART
        self.has_tls = True
        self.folder = Path(tempfile.mkdtemp(prefix=namespace))
        (self.folder / "src").symlink_to(DEPLOY.parent)
        config = self.folder / "kubeconfig"
        config.write_text((Path.home() / ".kube/config").read_text())
        self.environment = {**os.environ, "KUBECONFIG": str(config)}
        self.sh(f"kubectl config set-context --current --namespace {namespace}")

    def start(self, script: str) -> subprocess.Popen[str]:
        pipe = subprocess.PIPE
        command = ["bash", "-eo", "pipefail", "-c", script]
        return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, cwd=self.folder, env=self.environment)

    def finish(self, process: subprocess.Popen[str], stdin: str = "") -> str:
        printed, errors = process.communicate(stdin, timeout=900)
        if process.returncode != 0:
            raise Failure(f"{process.args!r} has failed:\n{printed[-2000:]}{errors[-3000:]}")
        return printed

    def sh(self, script: str, stdin: str = "") -> str:
        return self.finish(self.start(script), stdin)

    def expect(self, what: str, found: object, wanted: object = True) -> None:
        if found != wanted:
            raise Failure(f"{what}: expected {wanted!r}, found {found!r}")
        print(f"ok: {self.namespace}: {what}\n", end="", flush=True)

    def expect_refusal(self, what: str, attempt: Callable[[], object], reason: str) -> None:
        try:
            result = attempt()
        except (Failure, redis.RedisError) as error:
            message = str(error).split(" has failed:\n", 1)[-1]
            self.expect(f"{what} is refused", reason if reason in message else message, reason)
        else:
            raise Failure(f"{what} is accepted: {result}")

    def wait[T](self, what: str, attempt: Callable[[], T | None]) -> T:
        deadline = time.monotonic() + 300
        reason = ""
        while time.monotonic() < deadline:
            try:
                if result := attempt():
                    return result
            except (Failure, OSError, redis.RedisError) as error:
                reason = f": {error}"
            time.sleep(2)
        raise Timeout(f"waited in vain for {what}{reason}")

    def wait_for_log(self, source: str, phrase: str, count: int = 1) -> None:
        self.wait(f"'{phrase}' in the log of {source}", lambda: self.sh(f"kubectl logs --tail=-1 {source}").count(phrase) >= count)

    def get(self, what: str) -> Object:
        found: Object = json.loads(self.sh(f"kubectl get -o json {what}"))
        return found

    def names(self, kinds: str) -> list[str]:
        return [item["metadata"]["name"] for item in self.get(kinds)["items"]]

    def secret(self, name: str, key: str) -> str:
        return base64.b64decode(self.get(f"secret {name}")["data"].get(key, "")).decode()

    def create_claim(self, name: str) -> None:
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
        self.sh("kubectl create -f -", json.dumps(claim))

    def volume(self, claim: str) -> Path:
        name = self.wait(f"the volume of {claim}", lambda: self.get(f"pvc {claim}")["spec"].get("volumeName"))
        return Path(self.get(f"pv {name}")["spec"]["local"]["path"])

    def pods(self) -> list[Object]:
        return [pod for pod in self.get("pods")["items"] if re.fullmatch(rf"{self.name}-\d", pod["metadata"]["name"])]

    def uids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods() if "deletionTimestamp" not in pod["metadata"]}

    def wait_ready(self, count: int = 3) -> None:
        self.wait(f"{count} ready nodes", lambda: sum(map(is_ready, self.pods())) == count)

    def wait_for_voters(self, count: int = 3) -> None:
        self.wait_ready(count)
        url = f"https://{self.name}-0.{self.name}-nodes.{self.namespace}.svc:10001/readyz?failure-tolerance={count // 2}"
        self.wait(f"{count} voters", lambda: self.sh(f"curl -fsSk -m 3 '{url}'"))

    def lose_volumes(self, *ordinals: int) -> None:
        self.sh("kubectl delete pvc --wait=false" + "".join(f" data-{self.name}-{ordinal}" for ordinal in ordinals))
        self.sh("kubectl delete pod" + "".join(f" {self.name}-{ordinal}" for ordinal in ordinals))

    def expect_waiting_nodes(self, what: str, count: int = 3) -> None:
        for ordinal in range(count):
            self.wait_for_log(f"{self.name}-{ordinal}", "bootstraps no cluster")
        self.expect(what, any(map(is_ready, self.pods())), False)

    def install_command(self, values: str, flags: str = "") -> str:
        return f"helm upgrade --install {self.name} {self.chart} --set '{SMALL},{values}' {flags}"

    def install(self, values: str = GENERATE, flags: str = "") -> str:
        return self.sh(self.install_command(values, flags))

    def install_by_hand(self, values: str) -> None:
        """Creates the Secret afterwards, as the notes say."""
        self.create_secret(self.install(values))

    def create_secret(self, notes: str) -> None:
        self.sh(notes.split("Create it:\n\n")[1].split("\n\n")[0])

    def upgrade_command(self, values: str, flags: str = "") -> str:
        return f"helm upgrade {self.name} {self.chart} --reset-then-reuse-values --timeout=10m --set '{values}' {flags}"

    def upgrade(self, values: str, flags: str = "") -> None:
        self.sh(self.upgrade_command(values, flags))

    def uninstall(self) -> None:
        self.sh(f"helm uninstall {self.name} --wait")
        self.wait("the nodes to end", lambda: not self.pods())

    def client(self, arguments: str) -> str:
        return self.sh(f"kubectl exec {self.name}-0 -- apexkv-client {arguments}")

    def connect(self, user: str = "root", password: str = "") -> Any:
        """Returns redis-py's client for the Service. Made from a URL, it does not retry, so every error shows."""
        secret = self.name if user == "root" else f"{self.name}-{user}"
        password = password or self.secret(secret, "root.secret" if user == "root" else "password").strip()
        url = f"{'rediss' if self.has_tls else 'redis'}://{self.host}:6379"
        tls = {"ssl_ca_data": self.wait("the CA", lambda: self.secret(secret, "ca.pem"))} if self.has_tls else {}
        client = redis.Redis.from_url(url, username=user, password=password, decode_responses=True, socket_timeout=30, **tls)
        self.wait(f"the login of {user}", client.ping)
        return client

    def fill(self, user: str = "root") -> None:
        client = self.connect(user)
        self.wait("the first write", lambda: client.mset(KEYS))

    def expect_intact(self, what: str, user: str = "root") -> None:
        client = self.connect(user)
        self.expect(what, self.wait("a read", lambda: client.mget(list(KEYS))), list(KEYS.values()))

    def certificate(self, address: str, verify: str = "") -> str:
        """Returns the serial number of the certificate at this address, which the cluster's CA must have signed."""
        (self.folder / "ca.pem").write_text(self.secret(self.name, "ca.pem"))
        shown = self.sh(f"openssl s_client -connect {address} -CAfile ca.pem -verify_return_error {verify}")
        return self.sh("openssl x509 -noout -serial", shown)

    def expect_service_names(self) -> None:
        labels = f"{self.host}.cluster.local".split(".")
        flags = [f"-verify_hostname {'.'.join(labels[:count])}" for count in (1, 2, 3, 5)]
        flags += ["-verify_hostname localhost", "-verify_ip 127.0.0.1", "-verify_ip ::1"]
        serials = [self.certificate(f"{self.host}:6379", flag) for flag in flags]
        self.expect("the certificates fit the Service's names and a forwarded port", all(serials))
