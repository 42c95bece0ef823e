"""Installs, upgrades and resizes the Helm chart on a Kubernetes control plane that runs on ApexKV: `make chart-test`.

The API server and the controllers are real, and kubelet.py runs the pods. cert-manager and Prometheus do not run: openssl and curl
do what their objects ask for. It needs user namespaces, and tests/bench and tests/external/etcd in PYTHONPATH.
"""

import argparse
import json
import os
import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from apiserver import ApiServer
from check import expect
from kubelet import CORE, NAMESPACE, Kubelet, Pod, isolate
from measuring import Object
from processes import HOST, Command, Failure, Process, Timeout, output, require_programs, run_main, scratch_in
from stores import ApexKV

DEPLOY = Path(__file__).resolve().parents[3] / "src/deploy"
CHART = DEPLOY / "helm/apexkv"
IMAGE = "--set=image.repository=apexkv"
EVERYTHING = "etcd.enabled=true,archiver.enabled=true,monitor.enabled=true,alerts.enabled=true,alerts.labels.team=a"
CONTROLLERS = "statefulset,deployment,replicaset,job,disruption,endpointslice,serviceaccount,garbagecollector"
CUSTOM_KINDS = {"cert-manager.io": ["Certificate", "Issuer"], "monitoring.coreos.com": ["PodMonitor", "PrometheusRule"]}


def expect_refusal(what: str, command: Command, reason: str) -> None:
    try:
        output(command)
    except Failure as failure:
        message = str(failure).partition(" exited with code ")[2]
        expect(f"{what} is refused", reason if reason in message else message, reason)
    else:
        raise Failure(f"{what} is accepted")


def get(*what: str) -> Object:
    found: Object = json.loads(output(["kubectl", "get", "-o", "json", *what]))
    return found


def start_control_plane(server: ApiServer) -> Kubelet:
    server.wait_ready()
    config = Path(os.environ["KUBECONFIG"])
    cluster = {"server": f"https://{HOST}:{server.port}", "certificate-authority": str(server.certificate)}
    config.touch(0o600)
    config.write_text(json.dumps({
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": server.token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
        "current-context": "test",
    }))
    kubelet = Kubelet(server)
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    kubelet.api("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    for group, kinds in CUSTOM_KINDS.items():
        for kind in kinds:
            plural = f"{kind.lower()}s"
            spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions}
            definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
            kubelet.api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    flags = [f"--kubeconfig={config}", f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0"]
    server.scratch.start(["kube-controller-manager", *flags])
    return kubelet


class Release:
    def __init__(self, kubelet: Kubelet, name: str, service: str = "") -> None:
        self.kubelet = kubelet
        self.scratch = kubelet.scratch
        self.name = name
        self.service = service or name
        self.host = service or f"{name}.{NAMESPACE}.svc"
        # Every wait fails as soon as fewer nodes run.
        self.minimum_running = 0
        os.chdir(self.scratch.new_folder(name))

    def pods(self, suffix: str = r"\d") -> list[Pod]:
        return [pod for name, pod in sorted(self.kubelet.pods.items()) if re.fullmatch(f"{self.name}-{suffix}", name)]

    def uids(self) -> set[str]:
        return {pod.uid for pod in self.pods()}

    def client(self, *args: str) -> str:
        return self.pods()[0].exec("apexkv-client", *args)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 120
        while not condition():
            if time.monotonic() > deadline:
                logs = [f"\n{name}:\n{pod.process.log.read_text()[-800:]}" for name, pod in self.kubelet.pods.items()]
                raise Timeout(f"waited in vain for {what}{''.join(logs)}")
            time.sleep(0.3)
            self.kubelet.sync()
            running = sum(pod.is_running() and not pod.is_stopping for pod in self.pods())
            if running < self.minimum_running:
                raise Failure(f"only {running} nodes run during the wait for {what}")

    def wait_ready(self, count: int) -> None:
        def endpoints() -> int:
            path = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
            slices = self.kubelet.api("GET", f"{path}?labelSelector=kubernetes.io/service-name={self.service}")["items"]
            return sum(endpoint["conditions"]["ready"] for part in slices for endpoint in part["endpoints"] or [])

        self.wait(f"{count} pods behind the Service", lambda: endpoints() == count)

    def wait_for_stall(self) -> None:
        """Until the rollout has held back a pod several more times."""
        def refusals() -> int:
            return sum(pod.process.log.read_text().count("must wait") for pod in self.pods("rollout-.*"))

        before = refusals()
        self.wait("the rollout to stall", lambda: refusals() >= before + 6)

    def install(self, values: str) -> None:
        """Also creates the Secret, as the notes say."""
        notes = output(["helm", "install", self.name, CHART, IMAGE, "--set", values])
        output(["sh", "-ec", notes.split("Create it:\n\n")[1].split("\n\n")[0]])

    def upgrade(self, values: str) -> Command:
        return ["helm", "upgrade", self.name, CHART, "--reset-then-reuse-values", "--set", values]

    def finish(self, helm: Process) -> None:
        self.wait("Helm", helm.has_finished)

    def run(self, command: Command) -> None:
        self.finish(self.scratch.start(command))

    def uninstall(self) -> None:
        self.minimum_running = 0
        self.run(["helm", "uninstall", self.name])
        self.wait("the pods to end", lambda: not self.pods())

    def add_login(self, user: str, *flags: str) -> None:
        login = {"username": user, "password": self.client("user", "add", user, *flags)}
        self.kubelet.api("POST", f"{CORE}/secrets", {"metadata": {"name": f"{self.name}-{user}"}, "stringData": login})

    def check_nodes(self, ca: str) -> None:
        """Connects to each node by the name of the Service."""
        password = self.kubelet.secret(self.name, "root.secret").strip()
        port = get("service", self.service)["spec"]["ports"][0]["targetPort"]
        for pod in self.pods():
            name = pod.variables["POD"]
            expect(f"{name} passes its probes", all(map(pod.passes, ["startupProbe", "livenessProbe", "readinessProbe"])), True)
            connect = ["openssl", "s_client", "-quiet", "-connect", f"{pod.address}:{pod.port(port)}"]
            verify = ["-CAfile", ca, "-verify_return_error", "-verify_hostname", self.host]
            replies = output([*connect, *verify], f"AUTH root {password}\r\nSET color blue\r\nINFO replication\r\nQUIT\r\n").split()
            expect(f"{name} is a writable primary", (replies[:2], "role:master" in replies), (["+OK", "+OK"], True))


def check_templates() -> None:
    for source in ("secret", "cert-manager", "none"):
        for values in ("replicas=1,rollout.enabled=false", EVERYTHING):
            output(["helm", "lint", "--strict", "--kube-version=1.34.0", CHART, IMAGE, "--set", f"tls.source={source},{values}"])
    template = ["helm", "template", "--kube-version=1.34.0", CHART, IMAGE]
    default = output(template)
    expect("nothing is random", output(template), default)
    expect("the image is of this release", f'"apexkv:{output(["apexkv", "--version"]).split()[1]}"' in default, True)
    expect("standalone mode sets nothing", "REDIS_MODE" in default, False)
    expect("cluster mode is set", "APEXKV_REDIS_MODE, value: cluster" in output([*template, "--set=redis.mode=cluster"]), True)
    expect("a pod drains", "APEXKV_DRAIN_DELAY, value: 5s" in default, True)
    expect("no balancer is advertised by default", "BALANCER" in default, False)
    advertising = output([*template, "--set=redis.advertiseBalancer=apexkv:6379"])
    expect("a balancer is advertised on request", 'APEXKV_ADVERTISE_BALANCER, value: "apexkv:6379"' in advertising, True)
    expect("a large number stays whole", "-bytes=67108864\n" in output([*template, "--set-json=settings.history-bytes=67108864"]), True)
    for values, reason in {
        "image.repository=": "set image.repository",
        "replicas=2": "1, 3, 5, 7",
        "replicaCount=3": "replicaCount",
        "tls.source=vault": "cert-manager",
        "persistence.size=20GB": "size",
        "settings.listen-etcd=x": "use etcd.enabled",
        "redis.advertiseBalancer=apexkv": "advertiseBalancer",
        "redis.advertiseBalancer=apexkv:6379,redis.mode=cluster": "remove redis.advertiseBalancer",
        "settings.id=x": "remove it",
        "fullnameOverride=a.b": "DNS label",
    }.items():
        expect_refusal(values, [*template, "--set", values], reason)


def archived(release: Release) -> str:
    """The archiver's pod is ready before its first base is complete."""
    return release.scratch.wait_for("a base", lambda: release.pods("archiver-.*")[0].exec("apexkv", "export", "/archive"))


def check_features(release: Release) -> None:
    before = release.uids()
    release.add_login("archiver", "--backup")
    release.add_login("monitor")
    release.run(release.upgrade("service.annotations.team=a"))
    expect("an upgrade leaves unchanged pods alone", release.uids(), before)
    release.run(release.upgrade(f"{EVERYTHING},settings.browse=true,settings.client-cert-auth=false,settings.max-txn-ops=256"))
    expect("an upgrade replaces changed pods in turn", release.uids() & before, set())
    expect("the archive has the data", "blue" in archived(release), True)

    scrape = get("podmonitor", release.name)["spec"]["podMetricsEndpoints"][0]
    Path("ca.pem").write_text(release.kubelet.secret(**scrape["tlsConfig"]["ca"]["secret"]))
    login = ":".join(release.kubelet.secret(**scrape["basicAuth"][part]) for part in ("username", "password"))
    pod = release.pods()[0]
    curl = ["curl", "-fsS", "--cacert", "ca.pem", "--connect-to", f"::{pod.address}:"]
    url = f"{scrape['scheme']}://{scrape['tlsConfig']['serverName']}:{pod.port(scrape['port'])}/metrics"
    expect("the monitor can scrape", "apexkv_raft_has_leader 1" in output([*curl, "-u", login, "-H", f"Host: {pod.address}", url]), True)
    expect("the etcd port serves", json.loads(output([*curl, f"https://{release.host}:{pod.port('etcd')}/health"]))["health"], "true")
    rules = get("prometheusrule", release.name)["spec"]["groups"][0]["rules"]
    alerts = re.findall(r"- alert: (\w+)", (DEPLOY / "alerts.yaml").read_text())
    expect("all alerts are installed", [rule["alert"] for rule in rules if "alert" in rule], alerts)


def check_upgrade_with_dead_node(release: Release) -> None:
    dead = release.pods()[1]
    survivors = release.uids() - {dead.uid}
    dead.is_silent = True
    dead.process.kill()
    release.kubelet.unschedulable.add(f"{release.name}-1")
    helm = release.scratch.start(release.upgrade("image.tag=next"))
    release.wait_for_stall()
    expect("an upgrade waits for a dead node, even one that counts as ready", release.uids(), survivors | {dead.uid})
    # Kubernetes notices within a minute.
    dead.is_silent = False
    release.wait_ready(2)
    release.wait_for_stall()
    expect("it then evicts only that node's pod", release.uids(), survivors)
    release.client("set", "color", "green")
    release.kubelet.unschedulable.clear()
    release.finish(helm)
    expect("it goes on when the node is back", release.uids() & survivors, set())


def check_bad_upgrade(release: Release) -> None:
    before = release.uids()
    expect_refusal("an unfinished upgrade", [*release.upgrade("settings.no-such-flag=1"), "--timeout=3s"], "post-upgrade")
    release.wait_for_stall()
    expect("a bad setting stops one node only", len(release.uids() & before), 2)
    release.run(["helm", "rollback", release.name])
    release.wait_ready(3)
    expect("a rollback restarts only that one", len(release.uids() & before), 2)
    expect("the data is intact", release.client("get", "color"), "green")


def check_own_certificates(release: Release) -> None:
    release.install("tls.source=secret")
    release.wait_ready(3)
    release.minimum_running = 2
    release.check_nodes("certs/ca.pem")
    check_features(release)
    check_upgrade_with_dead_node(release)
    check_bad_upgrade(release)
    expect_refusal("another size", release.upgrade("replicas=1"), "set replicas=3")
    expect_refusal("another name", release.upgrade("fullnameOverride=other"), "empty cluster")
    release.uninstall()
    expect("the volumes outlive the release", sum("deletionTimestamp" not in claim["metadata"] for claim in get("pvc")["items"]), 4)


def issue_certificates() -> None:
    """Creates the missing Secrets of the nodes' Certificates."""
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90"]
    if not Path("ca.crt").exists():
        output([*request, "-subj", "/CN=CA", "-keyout", "ca.key", "-out", "ca.crt"])
    issued = {secret["metadata"]["name"] for secret in get("secrets")["items"]}
    for certificate in get("certificates")["items"]:
        spec = certificate["spec"]
        if spec.get("isCA") or spec["secretName"] in issued:
            continue
        names = [f"DNS:{name}" for name in spec["dnsNames"]] + [f"URI:{uri}" for uri in spec["uris"]]
        usages = [usage.replace(" auth", "Auth") for usage in spec["usages"] if usage.endswith(" auth")]
        output([
            *request, "-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "tls.key", "-out", "tls.crt",
            "-subj", f"/O={spec['subject']['organizations'][0]}", "-addext", "basicConstraints=CA:FALSE",
            "-addext", f"subjectAltName={','.join(names)}", "-addext", f"extendedKeyUsage={','.join(usages)}",
        ])
        output(["kubectl", "create", "secret", "generic", spec["secretName"], "--from-file=ca.crt,tls.crt,tls.key"])


def check_cert_manager_and_resizing(release: Release) -> None:
    release.install("tls.source=cert-manager")
    issue_certificates()
    release.wait_ready(3)
    release.minimum_running = 2
    expect_refusal("another issuer", release.upgrade("tls.certManager.issuerRef.name=other"), "keep the issuer")

    orphan = ["kubectl", "delete", "statefulset", release.name, "--cascade=orphan"]
    output(orphan)
    helm = release.scratch.start(release.upgrade("replicas=5"))
    release.scratch.wait_for("the new Certificates", lambda: get("certificates", f"{release.name}-3", f"{release.name}-4"))
    issue_certificates()
    release.finish(helm)
    release.wait_ready(5)
    release.check_nodes("ca.crt")
    expect_refusal("a rollback to another size", ["helm", "rollback", release.name], "Forbidden")

    for pod in release.pods()[3:]:
        release.client("member", "remove", "--yes", pod.variables["APEXKV_ID"])
    output(orphan)
    release.run(release.upgrade("replicas=3"))
    expect("the cluster shrinks with its data", (len(release.pods()), release.client("get", "color")), (3, "blue"))
    release.uninstall()


def check_trial(release: Release) -> None:
    release.install("replicas=1,tls.source=none,antiAffinityTopologyKey=,podLabels.team=a,tolerations[0].operator=Exists")
    release.wait_ready(1)
    release.client("set", "color", "red")
    release.add_login("archiver", "--backup")
    release.run(release.upgrade(f"{EVERYTHING},redis.mode=cluster"))
    expect("a single node without TLS survives an upgrade", release.client("get", "color"), "red")
    expect("its archive has the data", '"red"' in archived(release), True)
    release.uninstall()


def check_plain_manifest(release: Release) -> None:
    manifest = DEPLOY / "kubernetes.yaml"
    instructions = manifest.read_text().split("\n#\n")[1]
    output(["sh", "-ec", instructions.replace("#", "")])
    output(["kubectl", "apply", "-f", manifest])
    release.wait_ready(3)
    release.check_nodes("certs/ca.pem")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, metavar="DIR", help="folder of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR")
    parser.add_argument("--helm", default="helm", metavar="PROGRAM")
    parser.add_argument("--kubectl", default="kubectl", metavar="PROGRAM")
    parser.add_argument("--kube-apiserver", default="kube-apiserver", metavar="PROGRAM", help="with kube-controller-manager beside it")
    options = parser.parse_args()
    ours = {name: str(options.bin / name) for name in ("apexkv", "apexkv-client")}
    tools = {"helm": options.helm, "kubectl": options.kubectl, "kube-apiserver": options.kube_apiserver}
    tools["kube-controller-manager"] = str(Path(options.kube_apiserver).with_name("kube-controller-manager"))
    packages = {"openssl": "openssl", "curl": "curl", "ip": "iproute2", "unshare": "util-linux"}
    require_programs({
        **dict.fromkeys(ours.values(), "make build"),
        **dict.fromkeys(tools.values(), "make chart-test installs it, unless a variable names it"),
        **{program: f"apt-get install {package}" for program, package in packages.items()},
    })
    isolate()
    with scratch_in(options.scratch_in) as scratch:
        # The commands in the chart's notes find the programs by name.
        programs = scratch.new_folder("bin")
        for name, program in (ours | tools).items():
            (programs / name).symlink_to(Path(shutil.which(program) or program).resolve())
        os.environ.update(PATH=f"{programs}:{os.environ['PATH']}", HOME=str(scratch.folder), KUBECONFIG=str(scratch.folder / "kubeconfig"))
        check_templates()
        store = ApexKV(scratch, programs, nodes=1, etcd_api=True)
        store.wait_ready()
        kubelet = start_control_plane(ApiServer("kube-apiserver", store))
        check_own_certificates(Release(kubelet, "apexkv-own"))
        check_cert_manager_and_resizing(Release(kubelet, "apexkv-managed"))
        check_trial(Release(kubelet, "apexkv-trial"))
        check_plain_manifest(Release(kubelet, "apexkv", service="apexkv-clients"))
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
