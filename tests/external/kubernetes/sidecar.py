"""Runs the manifest of docs/proxy.md unchanged. Its application is shop.sh."""

import shutil
import tempfile
from pathlib import Path

import images
from installs import SHOP
from measuring import Object
from release import DEPLOY, GENERATE, WAIT, Release, is_ready, restarts

MANUAL = DEPLOY.parents[1] / "docs/proxy.md"


def build_images() -> None:
    """Gives the images the names that the manifest has as placeholders."""
    root = Path(tempfile.mkdtemp())
    (root / "bin").mkdir()
    images.add_program(root, Path("/bin/bash"))
    shutil.copy(Path(__file__).with_name("shop.sh"), root / "bin")
    images.build("localhost/shop", root, f'FROM {images.SHELL}\nCOPY . /\nUSER 1000\nCMD ["/bin/shop.sh"]\n')
    images.load("localhost/shop", "registry.example/shop:VERSION")
    images.load("localhost/apexkv", "registry.example/apexkv:VERSION")


def containers(pod: Object) -> list[Object]:
    return [*pod["status"]["initContainerStatuses"], *pod["status"]["containerStatuses"]]


def read(release: Release, key: str) -> int:
    return int(release.wait("a read", lambda: [release.connect("shop").get(key)])[0] or 0)


def expect_counting(release: Release, pod: str, what: str) -> None:
    def exits() -> int:
        return sum(container["restartCount"] or "running" not in container["state"] for container in containers(release.get(pod)))

    before = read(release, "key:count")
    release.wait("the application to count", lambda: exits() or read(release, "key:count") > before + 1)
    release.expect(what, exits(), 0)


def kill(release: Release, node: str) -> None:
    pod = release.get(f"pod {node}")
    container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    release.sh(f"ctr --namespace=k8s.io tasks kill --signal SIGKILL {container}")
    release.wait(f"{node} to restart", lambda: restarts(release.get(f"pod {node}")) > restarts(pod))


def sidecar(release: Release) -> None:
    release.install(f"{GENERATE},{SHOP}", WAIT)
    release.sh("kubectl apply -f -", MANUAL.read_text().split("```yaml\n")[1].split("```")[0])
    pod = release.wait("the pod", lambda: release.sh("kubectl get pods -l app=shop -o name").strip())
    release.wait("the application", lambda: is_ready(release.get(pod)))
    expect_counting(release, pod, "the proxy starts first, so the application's first connection works")

    # One of them leads when its turn comes.
    for node in ("apexkv-0", "apexkv-1", "apexkv-2"):
        kill(release, node)
        release.wait_for_voters()
        expect_counting(release, pod, f"the connection outlives a kill of {node}")
    for node in ("apexkv-0", "apexkv-1", "apexkv-2"):
        release.sh(f"kubectl delete pod {node}")
        release.wait_for_voters()
        expect_counting(release, pod, f"the connection outlives a move of {node} to a new address")

    release.sh("kubectl delete deployment shop --cascade=foreground")
    release.expect("the proxy stops last, so the application's last write works", read(release, "key:last"), read(release, "key:count"))
