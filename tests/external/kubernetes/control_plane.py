"""The control plane's own store, which store.sh has started."""

import json
import os
import signal
from pathlib import Path

import redis  # type: ignore[import-not-found, unused-ignore]
from release import Release, is_ready

PKI = Path("/etc/kubernetes/pki/etcd")
HOSTS = ("a.example", "b.example", "c.example")
ROUNDS = 5


def leads(host: str) -> bool:
    password = (PKI / "root.secret").read_text().strip()
    with redis.Redis(host, 9001, username="root", password=password, ssl=True, ssl_ca_certs=str(PKI / "ca.crt")) as node:
        return bool(node.role()[0] == b"master")


def start_pod_and_kill_leader(release: Release, name: str) -> None:
    for host in HOSTS:
        url = f"https://{host}:10001/readyz?failure-tolerance=1&wait=10s"
        release.sh(f"curl -fsS --retry 30 --retry-delay 1 --retry-connrefused --cacert {PKI}/ca.crt '{url}'")
    leader = release.wait("a leader", lambda: next(filter(leads, HOSTS), None))
    process_id = int(Path(os.environ["RIG"], "store", f"{leader}.pid").read_text())
    spec = {"containers": [{"name": name, "image": "apexkv:test", "args": ["--version"]}], "restartPolicy": "Never"}
    release.sh("kubectl create -f -", json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}))
    os.kill(process_id, signal.SIGKILL)
    release.wait("the pod", lambda: release.get(f"pod {name}")["status"]["phase"] == "Succeeded")
    release.expect(f"a pod has run while {leader} was killed", release.sh(f"kubectl logs {name}").split()[0], "apexkv")
    release.expect("the kubelet is ready", is_ready(release.get("node rig")))


def failovers(release: Release) -> None:
    release.sh(f"kubectl label namespace {release.namespace} pod-security.kubernetes.io/enforce-")
    for number in range(ROUNDS):
        start_pod_and_kill_leader(release, f"pod-{number}")
