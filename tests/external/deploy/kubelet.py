"""Stands in for the scheduler, the kubelet and DNS: runs the pods of one namespace as plain processes.

A container gets its own command and variables, except that mount paths become scratch folders and `::` becomes the pod's address.
Images, resources, security contexts and lifecycle hooks are ignored, and a process that exits is not restarted.
"""

import base64
import contextlib
import http.client
import os
import re
import ssl
import sys
from pathlib import Path

from apiserver import ApiServer
from measuring import Object
from processes import HOST, Failure, Process, output

NAMESPACE = "shop"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
# Kubernetes refuses loopback addresses as endpoints. These exist only in the private network of `isolate`.
SUBNET = "192.0.2"


def isolate() -> None:
    """Starts this program again with a network and mounts of its own, so that pods can have their real names and ports."""
    if os.environ.get("ISOLATED_PID") != str(os.getpid()):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("APEXKV_", "HELM_"))}
        environment |= {"ISOLATED_PID": str(os.getpid()), "no_proxy": "*"}
        os.execvpe("unshare", ["unshare", "--map-root-user", "--net", "--mount", sys.executable, "-B", *sys.argv], environment)
    output(["ip", "link", "set", "lo", "up"])
    output(["ip", "address", "add", f"{SUBNET}.1/24", "dev", "lo"])


class Pod:
    def __init__(self, manifest: Object, address: str) -> None:
        self.uid: str = manifest["metadata"]["uid"]
        self.container: Object = manifest["spec"]["containers"][0]
        self.address = address
        self.replacements = {"[::]": address, "::": address, "/usr/local/bin/": ""}
        self.variables: dict[str, str] = {}
        self.process: Process
        self.is_stopping = False
        # As on a dead machine: Kubernetes keeps the last status.
        self.is_silent = False

    def expand(self, text: str) -> str:
        text = re.sub("|".join(map(re.escape, self.replacements)), lambda found: self.replacements[found[0]], text)
        return re.sub(r"\$\((\w+)\)", lambda found: self.variables.get(found[1], found[0]), text)

    def exec(self, *command: str) -> str:
        return output(["env", *(f"{name}={value}" for name, value in self.variables.items()), *map(self.expand, command)]).strip()

    def is_running(self) -> bool:
        return self.process.child.poll() is None

    def port(self, name: str) -> int:
        return next(int(port["containerPort"]) for port in self.container["ports"] if port["name"] == name)

    def passes(self, probe: str) -> bool:
        if probe not in self.container:
            return self.is_running()
        request = self.container[probe]["httpGet"]
        address = f"{self.address}:{self.port(request['port'])}"
        if request["scheme"] == "HTTP":
            connection = http.client.HTTPConnection(address, timeout=2)
        else:
            connection = http.client.HTTPSConnection(address, timeout=2, context=ssl._create_unverified_context())
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        return False


class Kubelet:
    def __init__(self, server: ApiServer) -> None:
        self.server = server
        self.scratch = server.scratch
        self.pods: dict[str, Pod] = {}
        self.addresses: dict[str, str] = {}
        # The names of pods that stay pending.
        self.unschedulable: set[str] = set()
        self.hosts = self.scratch.folder / "hosts"
        self.hosts.write_text(f"{HOST} localhost kubernetes.default.svc\n")
        output(["mount", "--bind", self.hosts, "/etc/hosts"])
        self.api("POST", "/api/v1/nodes", {"metadata": {"name": "machine"}})

    def api(self, method: str, path: str, body: Object | None = None) -> Object:
        status, reply = self.server.request(method, path, body)
        if status >= 300:
            raise Failure(f"{method} {path}: {status} {reply.get('message')}")
        return reply

    def secret(self, name: str, key: str) -> str:
        return base64.b64decode(self.api("GET", f"{CORE}/secrets/{name}")["data"][key]).decode()

    def sync(self) -> None:
        """Takes each pod one step further. A write that meets a conflict is repeated by the next call."""
        for manifest in self.api("GET", f"{CORE}/pods")["items"]:
            name = manifest["metadata"]["name"]
            if "deletionTimestamp" in manifest["metadata"]:
                self.stop(name, manifest["metadata"]["uid"])
            elif name in self.pods:
                self.report(name, manifest)
            elif "nodeName" in manifest["spec"]:
                self.start(name, manifest)
            elif name not in self.unschedulable:
                self.server.request("POST", f"{CORE}/pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": "machine"}})

    def start(self, name: str, manifest: Object) -> None:
        spec = manifest["spec"]
        if name not in self.addresses:
            self.addresses[name] = f"{SUBNET}.{len(self.addresses) + 2}"
            if "subdomain" in spec:
                host = f"{name}.{spec['subdomain']}"
                with self.hosts.open("a") as hosts:
                    hosts.write(f"{self.addresses[name]} {host} {host}.{NAMESPACE}.svc\n")
        pod = Pod(manifest, self.addresses[name])
        volumes = {volume["name"]: volume for volume in spec["volumes"]}
        for mount in pod.container["volumeMounts"]:
            pod.replacements[mount["mountPath"]] = str(self.mount(volumes[mount["name"]], spec["serviceAccountName"]))
        pod.variables["KUBERNETES_SERVICE_PORT"] = str(self.server.port)
        # This variable and the default command are those of the Dockerfile.
        pod.variables["APEXKV_DATA_DIR"] = pod.expand("/var/lib/apexkv/data")
        for variable in pod.container["env"]:
            match variable:
                case {"valueFrom": {"secretKeyRef": reference}}:
                    value = self.secret(**reference)
                case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                    value = name
                case _:
                    value = pod.expand(variable["value"])
            pod.variables[variable["name"]] = value
        pod.process = self.scratch.start([pod.expand(arg) for arg in pod.container.get("command", ["apexkv"])], pod.variables)
        # Its exit is reported to Kubernetes, and does not end the test.
        pod.process.killed = True
        self.pods[name] = pod

    def mount(self, volume: Object, account: str) -> Path:
        if "persistentVolumeClaim" in volume:
            folder = self.scratch.folder / str(volume["persistentVolumeClaim"]["claimName"])
            folder.mkdir(exist_ok=True)
            return folder
        files = {}
        for source in volume["projected"]["sources"] if "projected" in volume else [volume]:
            if secret := source.get("secret"):
                for item in secret["items"]:
                    files[item["path"]] = self.secret(secret.get("name") or secret["secretName"], item["key"])
            elif "serviceAccountToken" in source:
                files["token"] = self.api("POST", f"{CORE}/serviceaccounts/{account}/token", {"spec": {}})["status"]["token"]
                files["ca.crt"] = self.server.certificate.read_text()
        folder = self.scratch.new_folder("volume")
        for path, content in files.items():
            file = folder / path
            file.parent.mkdir(exist_ok=True)
            file.write_text(content)
            file.chmod(0o440)
        return folder

    def report(self, name: str, manifest: Object) -> None:
        pod = self.pods[name]
        if pod.is_silent:
            return
        phase = "Running"
        if manifest["spec"]["restartPolicy"] == "Never" and not pod.is_running():
            phase = "Failed" if pod.process.child.returncode else "Succeeded"
        ready = {"type": "Ready", "status": str(pod.passes("readinessProbe")), "lastProbeTime": None, "lastTransitionTime": None}
        status = manifest["status"] | {"phase": phase, "podIP": pod.address, "conditions": [ready]}
        if status != manifest["status"]:
            self.server.request("PUT", f"{CORE}/pods/{name}/status", manifest | {"status": status})

    def stop(self, name: str, uid: str) -> None:
        pod = self.pods.get(name)
        if not pod or not pod.is_running():
            self.pods.pop(name, None)
            self.server.request("DELETE", f"{CORE}/pods/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif not pod.is_stopping:
            pod.is_stopping = True
            pod.process.child.terminate()
