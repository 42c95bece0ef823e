"""Runs the image, the Helm chart and the manifests on a real kubelet: `make kubernetes-test`.

It runs inside isolate.sh, with tests/bench in PYTHONPATH. Each part has a namespace with the pod security level `restricted`.
cert-manager and Prometheus do not run: openssl and curl do what their objects ask for.
"""

import argparse
import json
import os
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import control_plane
import disasters
import images
import installs
import sidecar
import upgrades
from processes import Failure, output, run_main
from release import Release

CUSTOM_KINDS = {"cert-manager.io": ["Certificate", "Issuer"], "monitoring.coreos.com": ["PodMonitor", "PrometheusRule"]}
Part = Callable[[Release], None]


def define_custom_kinds() -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    for group, kinds in CUSTOM_KINDS.items():
        for kind in kinds:
            plural = f"{kind.lower()}s"
            output(["kubectl", "create", "-f", "-"], json.dumps({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{group}"},
                "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions},
            }))


def run_part(name: str, part: Part) -> bool:
    began = time.monotonic()
    release = Release(name)
    release.sh(f"kubectl create namespace {name} && kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted")
    try:
        release.wait("the namespace", lambda: release.get("serviceaccount default"))
        part(release)
    except Exception:
        print(f"FAILED: {name}: {traceback.format_exc()}", flush=True)
        return False
    finally:
        logs = "kubectl get pods -o name | xargs -n 1 kubectl logs --prefix --all-containers --ignore-errors --tail 300"
        Path(os.environ["RIG"], "log", f"{name}.log").write_text(release.sh(f"kubectl get pods,jobs,pvc,events; {logs} || true"))
        release.sh(f"kubectl delete namespace {name} --wait=false")
    print(f"passed: {name}, in {time.monotonic() - began:.0f} s", flush=True)
    return True


def main() -> None:
    old_deploy = Path(tempfile.mkdtemp())
    parts: dict[str, Part] = {
        "released": lambda release: upgrades.released(release, old_deploy / "helm/apexkv"),
        "rolling": upgrades.rolling,
        "resize": upgrades.resize,
        "lost-volumes": disasters.lost_volumes,
        "lost-secret": disasters.lost_secret,
        "small-pods": disasters.small_pods,
        "generated": installs.generated,
        "point-in-time": disasters.point_in_time,
        "manifests": installs.manifests,
        "sidecar": sidecar.sidecar,
        "repair": upgrades.repair,
        "dead-node": upgrades.dead_node,
        "gitops": upgrades.gitops,
        "plain": installs.plain,
        "plain-gitops": upgrades.plain_gitops,
        "plain-rollback": upgrades.plain_rollback,
        "single": installs.single,
        "cert-manager": installs.cert_manager,
        "image": installs.image,
        "control-plane": control_plane.failovers,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, metavar="DIR", help="folder of apexkv and apexkv-client")
    parser.add_argument("--old", type=Path, required=True, metavar="DIR", help="the same for the last release")
    parser.add_argument("--released", required=True, metavar="COMMIT", help="the commit of that release")
    parser.add_argument("--part", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--jobs", type=int, default=3, help="parts that run at once")
    options = parser.parse_args()

    define_custom_kinds()
    images.build_all(options.bin)
    if "sidecar" in options.part:
        sidecar.build_images()
    if "released" in options.part:
        archive = old_deploy / "deploy.tar"
        output(["git", "-c", f"safe.directory={Path.cwd()}", "archive", "--output", archive, f"{options.released}:src/deploy"])
        output(["tar", "--extract", "--file", archive, "--directory", old_deploy])
        images.build_apexkv(options.old, old_deploy, images.version_of(options.old))
    with ThreadPoolExecutor(options.jobs) as threads:
        results = {name: threads.submit(run_part, name, parts[name]) for name in options.part if name != "control-plane"}
    failed = [name for name, result in results.items() if not result.result()]
    # Last and alone, because a killed node fails the requests that the API server has sent to it.
    if "control-plane" in options.part and not run_part("control-plane", parts["control-plane"]):
        failed.append("control-plane")
    if failed:
        raise Failure(f"these parts have failed: {' '.join(failed)}")
    print("All parts have passed.")


if __name__ == "__main__":
    run_main(main)
