"""Upgrades, rollbacks and resizes, by Helm and in the order of Argo CD."""

import json
import shutil
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import redis  # type: ignore[import-not-found, unused-ignore]
from measuring import Object
from release import CHART, GENERATE, SMALL, WAIT, Release, is_ready, restarts

BROKEN = "settings.no-such-flag=1"
ORPHAN = "kubectl delete statefulset apexkv --cascade=orphan"


def under_load(release: Release, change: Callable[[], object]) -> list[str]:
    """Checks that the change replaces all pods and loses no write. Returns the errors that the clients saw."""
    stop = threading.Event()
    errors: list[str] = []
    latencies: list[float] = []
    clients = [release.connect() for _ in range(6)]

    def count(number: int) -> bool:
        client = clients[number]
        key = f"counter:{number}"
        value = int(client.get(key) or 0)
        unknown = 0
        while not stop.wait(0.01):
            began = time.monotonic()
            try:
                step = client.incr(key) - value
            except redis.RedisError as error:
                errors.append(f"{time.strftime('%T')} {error}")
                unknown += 1
                continue
            latencies.append(time.monotonic() - began)
            if not 1 <= step <= 1 + unknown:
                return False
            value += step
            unknown -= step - 1
        return value > 0

    before = release.uids()
    with ThreadPoolExecutor(len(clients)) as threads:
        results = threads.map(count, range(len(clients)))
        try:
            change()
        finally:
            stop.set()
    figures = f"{len(latencies)} writes, {len(errors)} errors, the slowest in {max(latencies):.2f} s"
    for error in errors[:10]:
        print(f"{release.namespace}: a client saw: {error}", flush=True)
    release.expect(f"no write is lost or repeated ({figures})", all(results))
    release.expect("all pods are replaced", release.uids() & before, set())
    return errors


def rolling(release: Release) -> None:
    release.install(f"{GENERATE},redis.advertiseBalancer={release.host}:6379", WAIT)
    release.wait_for_voters()
    release.fill()
    release.expect("a rolling restart fails no request", under_load(release, lambda: release.upgrade("podAnnotations.restart=once")), [])
    release.expect("nor does a rollback", under_load(release, lambda: release.sh("helm rollback apexkv --timeout=10m")), [])


def released(release: Release, old_chart: Path) -> None:
    release.chart = old_chart
    release.install_by_hand("image.repository=apexkv")
    release.wait_for_voters()
    release.fill()
    secret = release.get("secret apexkv")["data"]
    release.chart = CHART
    # With this flag, Helm also keeps the defaults of the old chart, which lack the new values.
    release.sh(f"helm upgrade apexkv {CHART} --reuse-values --dry-run=server")
    under_load(release, lambda: release.upgrade("image.tag=test"))
    release.expect_intact("an upgrade from the released chart keeps the data")
    release.upgrade(f"{GENERATE},existingSecret=apexkv,users.shop.admin=true", WAIT)
    release.expect_intact("the release can take on declared users", "shop")
    release.expect("and the record of its founding", "apexkv-founded" in release.names("configmaps"))
    release.expect("its Secret is unchanged", release.get("secret apexkv")["data"] == secret)
    under_load(release, lambda: release.sh("helm rollback apexkv 1 --timeout=10m"))
    release.expect_intact("it can go back")


def signal_node(release: Release, ordinal: int, signal: str) -> None:
    container = release.pods()[ordinal]["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    release.sh(f"ctr --namespace=k8s.io tasks kill --signal {signal} {container}")


def dead_node(release: Release) -> None:
    """The pod of a dead machine counts as ready for a while. Here, probes that never give up have that effect."""
    release.chart = shutil.copytree(CHART, release.folder / "chart")
    template = release.chart / "templates/statefulset.yaml"
    text = template.read_text().replace("failureThreshold: 6\n", "failureThreshold: 1000\n")
    template.write_text(text.replace("readinessProbe:\n", "readinessProbe:\n            failureThreshold: 1000\n"))
    release.install_by_hand("replicas=3")
    release.wait_for_voters()
    release.fill()
    release.expect_service_names()
    before = release.uids()
    signal_node(release, 1, "SIGSTOP")
    helm = release.start(release.upgrade_command("image.tag=test"))
    release.wait_for_log("job/apexkv-rollout", "must wait for the other nodes", 6)
    release.expect("an upgrade waits for a dead node that counts as ready", release.uids(), before)
    signal_node(release, 1, "SIGCONT")
    release.finish(helm)
    release.expect("it goes on when the node is back", release.uids() & before, set())
    before = release.uids()
    release.sh(f"helm rollback apexkv --timeout=10m {WAIT}")
    release.expect("a rollback to a plain install replaces all pods", release.uids() & before, set())


def wait_for_crashes(release: Release, count: int) -> None:
    release.wait(f"{count} crashing nodes", lambda: sum(restarts(pod) > 0 for pod in release.pods()) == count)


def crash_all_nodes(release: Release) -> None:
    release.upgrade(BROKEN, "--no-hooks")
    release.sh("kubectl delete pod --ignore-not-found apexkv-{0..2}")
    wait_for_crashes(release, 3)


def repair(release: Release) -> None:
    release.install(flags=WAIT)
    release.fill()
    before = release.uids()
    release.upgrade("resources.requests.cpu=1000", "--no-hooks")
    release.wait("a pod that fits no machine", lambda: "Unschedulable" in json.dumps(release.pods()))
    # Without a majority, no pod is ready, and the budget protects none.
    signal_node(release, 1, "SIGSTOP")
    release.wait_ready(0)
    rollouts = "-l app.kubernetes.io/component=rollout"
    release.wait_for_log(rollouts, "1 are up to date and 0 are ready", 3)
    signal_node(release, 1, "SIGCONT")
    release.expect("a wrong value reaches one node only, even if another fails", len(release.uids() & before), 2)
    release.sh("helm rollback apexkv")
    release.expect("a rollback restarts only that node", len(release.uids() & before), 2)

    crash_all_nodes(release)
    release.upgrade("settings.no-such-flag=false", WAIT)
    release.expect_intact("corrected values repair three crashing pods, with the waits of Flux")


def plain_rollback(release: Release) -> None:
    """The revision of a plain install has a Job that waits for a majority, and no ordinary Job that evicts pods."""
    release.install_by_hand("replicas=3")
    release.wait_for_voters()
    release.fill()
    crash_all_nodes(release)
    release.sh(f"helm rollback apexkv --timeout=3m {WAIT}")
    release.expect("a rollback that waits for Jobs repairs three crashing pods", sum(map(is_ready, release.pods())), 3)
    release.expect_intact("it keeps the data")
    release.expect("the right to create Jobs is gone", release.names("roles"), ["apexkv-rollout"])
    release.wait("the rollback's Jobs to go", lambda: all("-ready-" in name for name in release.names("jobs")))


def sync(release: Release, values: str) -> None:
    """Renders without a cluster, runs the pre hooks, applies and prunes. Argo CD skips the post hook."""
    render = f"helm template apexkv {CHART} --set '{SMALL},{values}'"
    rendered = release.sh(f"{render} | kubectl create --dry-run=client -o 'jsonpath={{@}}{{\"\\n\"}}' -f -")

    def objects(event: str) -> list[Object]:
        parsed = map(json.loads, rendered.splitlines())
        return [item for item in parsed if event in item["metadata"].get("annotations", {}).get("helm.sh/hook", "").split(",")]

    hooks = objects("pre-upgrade")
    release.sh("kubectl replace --force -f -", "\n".join(map(json.dumps, hooks)))
    job = next(f"job/{item['metadata']['name']}" for item in hooks if item["kind"] == "Job")
    release.wait("the setup", lambda: release.get(job)["status"].get("conditions"))
    release.sh(f"kubectl logs {job}; kubectl wait --for condition=Complete --timeout 5s {job}")
    prune = "--prune -l app.kubernetes.io/instance=apexkv --prune-allowlist batch/v1/Job"
    release.sh(f"kubectl apply {prune} -f -", "\n".join(map(json.dumps, objects(""))))


def gitops(release: Release) -> None:
    values = f"{GENERATE},users.shop.admin=true"
    sync(release, values)
    release.wait_ready()
    release.fill("shop")
    sync(release, values)
    sync(release, f"{values},{BROKEN}")
    wait_for_crashes(release, 1)
    sync(release, values)
    release.wait_ready()
    release.expect_intact("a sync back repairs the crashing pod", "shop")
    release.expect_refusal("another name", lambda: sync(release, f"{values},fullnameOverride=other"), "set fullnameOverride=apexkv")
    release.expect_refusal("another size", lambda: sync(release, f"{values},replicas=1"), "set replicas=3")


def plain_gitops(release: Release) -> None:
    """Each sync looks like an install that asks for no Job, but needs the guards and the rollout."""
    values = "replicas=1"
    release.create_secret(release.install(values, "--dry-run=client"))
    sync(release, f"{values},{BROKEN}")
    wait_for_crashes(release, 1)
    sync(release, values)
    release.wait_ready(1)
    release.fill()
    release.expect_intact("a sync repairs the crashing pod")
    release.expect_refusal("another name", lambda: sync(release, f"{values},fullnameOverride=other"), "set fullnameOverride=apexkv")


def resize(release: Release) -> None:
    release.install(flags=WAIT)
    release.fill()
    release.sh(ORPHAN)
    release.upgrade("replicas=5")
    release.wait_for_voters(5)
    release.expect_intact("the cluster grows without new certificates")
    release.expect_refusal("a rollback to another size", lambda: release.sh("helm rollback apexkv"), "Forbidden")
    for ordinal in (4, 3):
        release.client(f"--timeout 1m member remove --yes apexkv-{ordinal}.apexkv-nodes.{release.namespace}.svc:8001")
    release.sh(ORPHAN)
    release.upgrade("replicas=3")
    release.expect("the cluster shrinks", len(release.uids()), 3)
    release.expect_intact("it keeps its data")
