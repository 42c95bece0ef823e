"""Lints and renders the Helm chart without a cluster: `make chart-test`. It needs tests/bench and tests/external/etcd in PYTHONPATH."""

import argparse
import re
from pathlib import Path

from check import expect
from processes import Command, Failure, output, run_main

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "src/deploy/helm/apexkv"
EVERYTHING = (
    "generateSecrets=true,etcd.enabled=true,archiver.enabled=true,monitor.enabled=true,alerts.enabled=true,alerts.labels.team=a,"
    "users.shop.grants={read:a},restore.existingClaim=old"
)
EXTRAS = ["initContainers", "extraContainers", "extraVolumes", "extraVolumeMounts", "extraEnv"]
REFUSALS = {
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
    "users.root.admin=true": "remove users.root",
    "users.my_app.admin=true": "users.my_app.existingSecret",
    "users.ca.admin=true": "rename the user",
    "users.shop.grants={admin}": "grants",
    "restore.until=5": "restore.existingClaim",
    "tls.extraHosts={kv.example:6379}": "extraHosts",
}


def expect_refusal(what: str, command: Command, reason: str) -> None:
    try:
        output(command)
    except Failure as failure:
        message = str(failure).partition(" exited with code ")[2]
        expect(f"{what} is refused", reason if reason in message else message, reason)
    else:
        raise Failure(f"{what} is accepted")


def check_nodes(template: Command) -> None:
    default = output(template)
    version = re.findall(r'(?m)^version = "(.*)"', (ROOT / "Cargo.toml").read_text())[0]
    expect("the image is of this release", f'"apexkv:{version}"' in default, True)
    expect("standalone mode sets nothing", "REDIS_MODE" in default, False)
    expect("cluster mode is set", "APEXKV_REDIS_MODE, value: cluster" in output([*template, "--set=redis.mode=cluster"]), True)
    expect("a pod drains", "APEXKV_DRAIN_DELAY, value: 5s" in default, True)
    expect("no balancer is advertised by default", "BALANCER" in default, False)
    advertising = output([*template, "--set=redis.advertiseBalancer=apexkv:6379"])
    expect("a balancer is advertised on request", 'APEXKV_ADVERTISE_BALANCER, value: "apexkv:6379"' in advertising, True)
    expect("a large number stays whole", "-bytes=67108864\n" in output([*template, "--set-json=settings.history-bytes=67108864"]), True)
    for database in (0, 3):
        confined = output([*template, f"--set=generateSecrets=true,users.jobs.database={database}"])
        expect("a confined user gets its database", f"database:{database}\\nread-write:" in confined, True)
    expect("Jobs can be turned off", re.findall("kind: (Job|Role)", output([*template, "--set=rollout.enabled=false"])), [])
    extras = [f"--set={prefix}{key}[0].name=my-extra" for prefix in ("", "archiver.") for key in EXTRAS]
    expect("all extras pass through", output([*template, "--set=archiver.enabled=true", *extras]).count("my-extra"), len(extras))


def check_jobs_and_alerts(template: Command) -> None:
    template = [*template, "--namespace=shop", "--set", EVERYTHING]
    rendered = output(template)
    expect("nothing is random, or depends on an upgrade", output([*template, "--is-upgrade"]) == rendered, True)
    expect("no template asks the cluster", [file.name for file in CHART.glob("templates/*") if "lookup" in file.read_text()], [])
    expect("a large revision stays whole", '"--until=67108864' in output([*template, "--set-json=restore.until=67108864"]), True)
    expect("missing targets are those of the release", 'absent(apexkv:up{namespace="shop", cluster="shop/apexkv"})' in rendered, True)
    jobs = re.findall(r"kind: (Job|CronJob)\nmetadata:\n  name: (.*)", output([*template, f"--set=fullnameOverride={'n' * 52}"]))
    expect("the longest name fits all Jobs", [len(name) <= (63 if kind == "Job" else 52) for kind, name in jobs], [True] * 6)


def images_at(event: str, command: Command) -> set[str]:
    """The repositories of the images that Helm starts at an install or an upgrade."""
    images = set()
    for document in output(command).split("\n---\n"):
        hook = re.search(r"(?m)^    helm.sh/hook: (.*)", document)
        if not hook or event in hook[1]:
            images.update(re.findall(r' image: "(.*):', document))
    return images


def check_images(template: Command) -> None:
    for values in ("replicas=3", "tls.source=none", "tls.source=cert-manager", "existingSecret=ours,archiver.enabled=true"):
        expect(f"an install with {values} needs only our image", images_at("install", [*template, "--set", values]), {"apexkv"})
    setup = [*template, "--set=rollout.image=jobs:1", "--show-only=templates/setup.yaml"]
    expect("an upgrade has the guards", images_at("upgrade", [*setup, "--is-upgrade"]), {"jobs"})
    for values in ("generateSecrets=true", "users.shop.admin=true", "restore.existingClaim=old"):
        expect(f"an install with {values} has the setup Job", "jobs" in images_at("install", [*setup, "--set", values]), True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--helm", default="helm", metavar="PROGRAM")
    helm = parser.parse_args().helm
    for source in ("secret", "cert-manager", "none"):
        for values in ("replicas=3", "replicas=1,rollout.enabled=false", EVERYTHING):
            output([helm, "lint", "--strict", "--kube-version=1.34.0", CHART, "--set", f"tls.source={source},{values}"])
    template = [helm, "template", "apexkv", "--kube-version=1.34.0", CHART]
    check_nodes(template)
    check_images(template)
    check_jobs_and_alerts(template)
    for values, reason in REFUSALS.items():
        expect_refusal(values, [*template, "--set", values], reason)
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
