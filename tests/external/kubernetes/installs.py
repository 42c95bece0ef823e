"""The ways to install ApexKV, with their users, certificates and rights."""

import json
import re
from functools import partial

import redis  # type: ignore[import-not-found, unused-ignore]
from release import DEPLOY, GENERATE, WAIT, Release, is_ready, readme_block

SHOP = "users.shop.grants={read-write:key:}"


def image(release: Release) -> None:
    """Pods stand in for `docker run -v volume:/var/lib/apexkv apexkv`."""
    release.sh(f"kubectl label namespace {release.namespace} pod-security.kubernetes.io/enforce-")

    def run(name: str, volume: str, *args: str) -> str:
        release.sh(f"install -d -o 10001 -g 10001 {volume}")
        container = {
            "name": name, "image": "apexkv:test", "args": args, "volumeMounts": [{"name": "data", "mountPath": "/var/lib/apexkv"}],
            "readinessProbe": {"exec": {"command": ["apexkv-client", "ping"]}, "periodSeconds": 1, "timeoutSeconds": 3},
        }
        spec = {"containers": [container], "volumes": [{"name": "data", "hostPath": {"path": str(release.folder / volume)}}]}
        release.sh("kubectl create -f -", json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}))
        release.wait("the health check", lambda: is_ready(release.get(f"pod {name}")))
        return str(release.get(f"pod {name}")["status"]["podIP"])

    address = run("first", "secure")
    ca = next((release.folder / "secure").rglob("ca.pem")).read_text()
    password = next((release.folder / "secure").rglob("root.secret")).read_text().strip()
    release.expect("the log has no secret", password in release.sh("kubectl logs first"), False)
    anonymous = redis.Redis.from_url(f"rediss://{address}", ssl_ca_data=ca, ssl_check_hostname=False, protocol=2)
    release.expect_refusal("a client without a login", lambda: anonymous.get("color"), "uthentication")
    release.sh("kubectl exec first -- apexkv-client set color blue")
    release.sh("kubectl delete pod first")

    run("second", "secure")
    forwarder = release.start("exec kubectl port-forward second 16379:6379")
    client = redis.Redis.from_url("rediss://127.0.0.1:16379", ssl_ca_data=ca, username="root", password=password)
    release.expect("another container has the data, the CA and the login", release.wait("a read", lambda: client.get("color")), b"blue")
    forwarder.terminate()
    forwarder.wait()

    release.expect("one flag gives a plain node", redis.Redis(run("plain", "plain", "--insecure")).set("color", "red"))


def check_users(release: Release) -> None:
    before = release.uids()
    shop = release.connect("shop")
    release.fill("shop")
    release.expect_refusal("a key without a grant", lambda: shop.set("till/a", 1), "no permissions")
    release.upgrade("users.shop.grants={read-write:till/,read:$(NAME) \"é}", WAIT)
    release.expect("a new grant holds", shop.set("till/a", 1))
    release.expect("a prefix stays text", shop.get('$(NAME) "é'), None)
    release.expect_refusal("a key whose grant is gone", lambda: shop.get("key:1"), "no permissions")

    old_password = release.secret("apexkv-shop", "password")
    release.sh(readme_block("kubectl delete secret apexkv-shop"))
    release.expect("a deleted Secret gets a new password", release.secret("apexkv-shop", "password") != old_password)
    release.expect("both passwords work", [release.connect("shop", password).get("till/a") for password in ("", old_password)], ["1", "1"])
    release.expect("changes to users restart no node", release.uids(), before)


def check_monitor(release: Release) -> None:
    scrape = release.get("podmonitor apexkv")["spec"]["podMetricsEndpoints"][0]
    (release.folder / "ca.pem").write_text(release.secret(**scrape["tlsConfig"]["ca"]["secret"]))
    login = ":".join(release.secret(**scrape["basicAuth"][part]) for part in ("username", "password"))
    address = release.pods()[0]["status"]["podIP"]
    url = f"{scrape['scheme']}://{scrape['tlsConfig']['serverName']}:10001/metrics"
    metrics = release.sh(f"curl -fsS --cacert ca.pem --connect-to ::{address}: -u {login} -H 'Host: {address}' {url}")
    release.expect("the monitor can scrape", "apexkv_raft_has_leader 1" in metrics)
    rules = [rule for group in release.get("prometheusrule apexkv")["spec"]["groups"] for rule in group["rules"]]
    shipped = (DEPLOY / "alerts.yaml").read_text() + (DEPLOY / "proxy-alerts.yaml").read_text()
    alerts = re.findall(r"- alert: (\w+)", shipped)
    release.expect("all alerts are installed", [rule["alert"] for rule in rules if "alert" in rule], alerts)


def check_rights(release: Release) -> None:
    def can(job: str, action: str) -> bool:
        account = f"system:serviceaccount:{release.namespace}:apexkv-{job}"
        return release.sh(f"kubectl auth can-i {action} --as {account} || true").strip() == "yes"

    jobs = ["setup", "founding", "users", "rollout", "renewal"]
    actions = ["get secret/apexkv", "get secret/other", "list secrets", "create secrets", "create pods", "delete pvc/data-apexkv-0"]
    allowed = [(job, action) for job in jobs for action in actions if can(job, action)]
    release.expect("no account keeps a wide right", allowed, [("renewal", "get secret/apexkv")])
    release.expect("no node mounts the CA's key", "ca.key" in json.dumps(release.pods()), False)


def check_renewal(release: Release) -> None:
    def serials() -> set[str]:
        return {release.certificate(f"{pod['status']['podIP']}:9001") for pod in release.pods()}

    before = release.uids()
    old_serials = serials()
    old_secret = release.get("secret apexkv")["data"]
    release.upgrade("tls.extraHosts={kv.example,192.0.2.1}")
    release.expect("an upgrade keeps the Secret", release.get("secret apexkv")["data"] == old_secret)
    release.sh(readme_block("--from=cronjob"))
    release.wait("the nodes to load new certificates", lambda: not serials() & old_serials)
    kept = [key for key, value in release.get("secret apexkv")["data"].items() if old_secret[key] == value]
    release.expect("a renewal keeps only the CA and the root secret", kept, ["ca.key", "ca.pem", "root.secret"])
    release.expect("it adds new hosts", bool(release.certificate(f"{release.host}:6379", "-verify_ip 192.0.2.1")))
    release.expect("it restarts no node", release.uids(), before)
    release.expect_intact("the cluster serves with the new certificates")


def generated(release: Release) -> None:
    features = "etcd.enabled=true,archiver.enabled=true,monitor.enabled=true,alerts.enabled=true,settings.browse=true"
    release.install(f"{GENERATE},{SHOP},{features}", WAIT)
    release.expect("one command gives three ready nodes", sum(map(is_ready, release.pods())), 3)
    check_users(release)
    release.expect_service_names()
    health = release.sh(f"curl -fsS --cacert ca.pem https://{release.host}:2379/health")
    release.expect("the etcd port serves", json.loads(health)["health"], "true")
    check_monitor(release)
    check_rights(release)
    check_renewal(release)


def plain(release: Release) -> None:
    """The default values, on a machine that lacks the image of the Jobs."""
    values = "rollout.image=localhost/missing:1"
    release.install_by_hand(values)
    release.wait_for_voters()
    release.fill()
    specs = [pod["spec"] for pod in release.get("pods")["items"]]
    images = {container["image"] for spec in specs for container in spec["containers"] + spec.get("initContainers", [])}
    release.expect("an install needs only our image", {name.split(":")[0] for name in images}, {"apexkv"})

    release.uninstall()
    release.install(values, WAIT)
    release.expect("Helm can wait until the Service leads to a node", any(map(is_ready, release.pods())))
    release.expect_intact("a reinstall keeps the data")

    release.expect_refusal("another name", lambda: release.install("fullnameOverride=other"), "set fullnameOverride=apexkv")
    release.expect_refusal("another size", lambda: release.install("replicas=1"), "set replicas=3")


def single(release: Release) -> None:
    release.has_tls = False
    release.install(f"{GENERATE},{SHOP},replicas=1,tls.source=none,podLabels.team=a,tolerations[0].operator=Exists", WAIT)
    release.expect("the first command works at once", bool(release.client("user add till")))
    release.fill("shop")
    release.upgrade("archiver.enabled=true,podAnnotations.restart=once")
    release.expect_intact("a single node without TLS survives an upgrade")
    release.wait("the archive", lambda: "key:199" in release.sh("kubectl exec deploy/apexkv-archiver -- apexkv export /archive"))
    release.lose_volumes(0)
    release.expect_waiting_nodes("a single node that has lost its volume waits", 1)


def issue_certificates(release: Release) -> None:
    """Stands in for cert-manager."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    release.sh(f"{request} -subj /CN=CA -addext keyUsage=keyCertSign -keyout ca.key -out ca.crt")
    for certificate in release.get("certificates")["items"]:
        spec = certificate["spec"]
        if spec.get("isCA"):
            continue
        names = [f"{kind}:{name}" for kind, key in {"DNS": "dnsNames", "IP": "ipAddresses", "URI": "uris"}.items() for name in spec[key]]
        usages = [usage.replace(" auth", "Auth") for usage in spec["usages"] if usage.endswith(" auth")]
        release.sh(
            f"{request} -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt -subj /O={spec['subject']['organizations'][0]} "
            f"-addext basicConstraints=CA:FALSE -addext subjectAltName={','.join(names)} -addext extendedKeyUsage={','.join(usages)}"
        )
        release.sh(f"kubectl create secret generic {spec['secretName']} --from-file=ca.crt,tls.crt,tls.key")


def cert_manager(release: Release) -> None:
    release.install(f"{GENERATE},{SHOP},tls.source=cert-manager")
    issue_certificates(release)
    release.wait_ready()
    release.fill("shop")
    release.expect_refusal("another issuer", lambda: release.upgrade("tls.certManager.issuerRef.name=other"), "keep the issuer apexkv-ca:")
    release.upgrade("service.annotations.team=a")
    release.expect_intact("a user's Secret has the issuer's CA", "shop")


def manifests(release: Release) -> None:
    def apply(name: str) -> None:
        text = (DEPLOY / name).read_text().replace("image: apexkv\n", "image: apexkv:test\n").replace('cpu: "1"', "cpu: 10m")
        release.sh("kubectl apply -f -", text.replace("kubernetes.io/hostname", "no-such-label"))

    def follow(name: str, phrase: str, prefix: str = "") -> None:
        blocks = re.findall(r"(?m)(?:^#   .*\n)+", (DEPLOY / name).read_text())
        commands = next(block for block in blocks if phrase in block).replace("#", "")
        release.sh(prefix + commands.replace("namespace=default", f"namespace={release.namespace}"))

    release.host = f"apexkv-clients.{release.namespace}.svc"
    follow("kubernetes.yaml", "apexkv certs")
    apply("kubernetes.yaml")
    release.wait_ready()
    follow("kubernetes.yaml", "configmap")
    release.fill()
    release.expect_service_names()

    secret = release.secret("apexkv", "0.node.pem")
    for state, prepare in {"an empty folder": "true", "another cluster's folder": "apexkv certs nodes other:8001"}.items():
        renew = partial(follow, "kubernetes.yaml", "--dry-run", f"cd $(mktemp -d); {prepare}; set +e +o pipefail\n")
        release.expect_refusal(f"a renewal in {state}", renew, "root.secret")
    release.expect("the Secret is unchanged", release.secret("apexkv", "0.node.pem") == secret)
    follow("kubernetes.yaml", "--dry-run")
    release.expect("a renewal beside the CA changes the Secret", release.secret("apexkv", "0.node.pem") != secret)

    before = release.uids()
    follow("kubernetes.yaml", "eviction")
    release.wait_ready()
    release.expect("the loop replaces all pods", release.uids() & before, set())

    login = "--tls-dir /tls/apexkv-0 --user root --secret-file /tls/apexkv-0/root.secret --timeout 1m"
    password = release.client(f"{login} user add archive --backup")
    release.sh("kubectl create secret generic apexkv-archive --from-file=archive.secret=/dev/stdin", password)
    apply("kubernetes-archive.yaml")
    apply("kubernetes-backup.yaml")
    release.sh("kubectl create job --from=cronjob/apexkv-backup first && kubectl wait --for condition=Complete --timeout 5m job/first")
    release.expect("the daily backup has the keys", "key:199" in release.sh(f"apexkv export {release.volume('apexkv-backup')}/*.backup"))
    release.wait("the archive", lambda: "key:199" in release.sh("kubectl exec deploy/apexkv-archive -- apexkv export /archive"))

    release.lose_volumes(0, 1, 2)
    release.expect_waiting_nodes("nodes that have all lost their volumes wait")
