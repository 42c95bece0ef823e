"""Follows the manual under a real systemd and a real Docker engine. Needs root, on Debian for x86-64."""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
PARTS = ["production", "package", "limits", "docker", "compose"]
PACKAGE_OF_PROGRAM = {
    "mmdebstrap": "mmdebstrap",
    "mke2fs": "e2fsprogs",
    "xz": "xz-utils",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "npm": "npm",
}


def debian_mirror() -> str:
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian"]
    mirrors = subprocess.check_output(query, text=True).split()
    if not mirrors:
        sys.exit("apt knows no Debian mirror: run apt-get update")
    return mirrors[0]


def build_once(name: str, machines: Path) -> Path:
    """Runs build_NAME.sh, unless the same script has already built its folder."""
    script = HERE / f"build_{name}.sh"
    folder = machines / f"apexkv-{name}"
    stamp = folder / script.name
    if stamp.exists() and stamp.read_text() == script.read_text():
        return folder
    subprocess.run(["rm", "-rf", "--one-file-system", folder], check=True)
    folder.mkdir(parents=True)
    subprocess.run(["unshare", "--mount", script, folder, debian_mirror()], check=True)
    shutil.copy(script, stamp)
    return folder


def run_part(part: str, arguments: argparse.Namespace) -> Iterator[str]:
    """Yields one line for each point."""
    logs = arguments.machines / "logs" / part
    logs.mkdir(parents=True, exist_ok=True)
    has_ended = False
    with tempfile.TemporaryDirectory(dir=arguments.machines) as work:
        if part == "production":
            command = [HERE / "isolate.sh", build_once("root", arguments.machines), work, logs, arguments.deb]
        else:
            command = [HERE / "emulate.sh", build_once("disk", arguments.machines), work, logs, arguments.bin, arguments.deb, part]
        limited = ["timeout", "--foreground", arguments.timeout, *command]
        with subprocess.Popen(limited, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            for line in process.stdout:
                if line == "end\n":
                    has_ended = True
                else:
                    yield line.rstrip()
    if not has_ended:
        yield f"WRONG the part runs to its end (see {logs})"


def absolute(path: str) -> Path:
    return Path(path).resolve()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=absolute, required=True, help="the folder with apexkv and apexkv-client")
    parser.add_argument("--deb", type=absolute, required=True, help="the Debian package, for the parts production and package")
    parser.add_argument("--machines", type=absolute, required=True, help="the folder for the machines' disks and logs")
    parser.add_argument("--part", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--timeout", default="1h", help="for each part")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("this test needs root, to build and boot its machines")
    missing = [package for program, package in PACKAGE_OF_PROGRAM.items() if not shutil.which(program)]
    if missing:
        sys.exit(f"this test needs more programs: apt-get install {' '.join(missing)}")
    os.umask(0o022)
    points = []
    for part in arguments.part:
        began = time.monotonic()
        for line in run_part(part, arguments):
            print(f"{part}: {line}", flush=True)
            points.append(line.startswith("right "))
        print(f"{part} took {time.monotonic() - began:.0f} s", flush=True)
    print(f"{sum(points)} of {len(points)} right")
    sys.exit(0 if all(points) else 1)


if __name__ == "__main__":
    main()
