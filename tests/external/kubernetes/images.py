"""Builds the images without a registry, and hands them to the kubelet. The base images are made of this machine's files."""

import os
import re
import shutil
import tempfile
from pathlib import Path

from processes import output
from release import CHART, DEPLOY

BARE = "localhost/bare:1"
SHELL = "localhost/shell:1"
FROM_SCRATCH = 'FROM scratch\nCOPY . /\nENV PATH=/usr/local/bin:/usr/bin:/bin\n'


def buildah(verb: str, *args: object) -> None:
    with tempfile.NamedTemporaryFile("w") as policy:
        policy.write('{"default": [{"type": "insecureAcceptAnything"}]}')
        policy.flush()
        output(["buildah", "--storage-driver=vfs", verb, "--signature-policy", policy.name, *args])


def build(name: str, context: Path, dockerfile: str) -> None:
    path = Path(tempfile.mkdtemp(), "Dockerfile")
    path.write_text(dockerfile)
    buildah("bud", "--isolation=chroot", "--pull-never", "--format=docker", "--tag", name, "--file", path, context)


def load(image: str, *names: str) -> None:
    for name in names:
        with tempfile.TemporaryDirectory() as folder:
            buildah("push", image, f"docker-archive:{folder}/image.tar:{name}")
            output(["ctr", "--namespace=k8s.io", "images", "import", f"{folder}/image.tar"])


def add_libraries(root: Path, program: Path) -> None:
    # A compiler's own libgcc_s may lie in a folder that the image's loader does not search.
    libraries = output(["env", "LD_LIBRARY_PATH=/lib/x86_64-linux-gnu", "ldd", program])
    output(["cp", "--dereference", "--parents", *re.findall(r"/\S+", libraries), root])


def add_program(root: Path, program: Path) -> None:
    add_libraries(root, program)
    shutil.copy(program, root / "bin")


def build_apexkv(programs: Path, deploy: Path, *tags: str) -> None:
    context = Path(tempfile.mkdtemp())
    for program in ("apexkv", "apexkv-client"):
        shutil.copy(programs / program, context)
    dockerfile = (deploy / "Dockerfile").read_text()
    dockerfile = re.sub(r"(?m)^FROM \S+", lambda line: f"FROM {BARE if 'distroless' in line[0] else SHELL}", dockerfile)
    build("localhost/apexkv", context, dockerfile)
    load("localhost/apexkv", *(f"apexkv:{tag}" for tag in tags))


def version_of(programs: Path) -> str:
    return output([programs / "apexkv", "--version"]).split()[1]


def build_all(programs: Path) -> None:
    debian = Path(os.environ["TOOLS"], "debian")
    root = Path(tempfile.mkdtemp())
    for folder in ("bin", "etc", "tmp"):
        (root / folder).mkdir()
    (root / "tmp").chmod(0o1777)
    add_libraries(root, programs / "apexkv")
    build(BARE, root, FROM_SCRATCH)

    shutil.copy(debian / "bin/busybox", root / "bin")
    for command in set(output([debian / "bin/busybox", "--list"]).split()) - {"busybox"}:
        (root / "bin" / command).symlink_to("busybox")
    add_program(root, Path("/usr/bin/curl"))
    add_program(root, debian / "usr/bin/rclone")
    build(SHELL, root, FROM_SCRATCH + 'CMD ["sleep", "1000000"]\n')
    mentions = (CHART / "values.yaml").read_text() + (CHART / "README.md").read_text()
    load(SHELL, SHELL, *re.findall(r" image: (\S+)", mentions))

    build_apexkv(programs, DEPLOY, version_of(programs), "test")
