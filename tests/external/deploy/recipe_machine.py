"""Finds recipes in the manual, and runs them in a folder that stands for a machine."""

import json
import os
import re
import shutil
import time
from pathlib import Path

from processes import HOST, Failure, Process, Scratch, output

ROOT = Path(__file__).resolve().parents[3]
DAY_NS = 86_400 * 10**9
GOOD = {"bull:1": "good"}
NEWER = {"bull:1": "newer"}


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failure(f"{what}: expected {str(wanted)[:300]}, found {str(found)[:300]}")


def recipe(page: str, words: str) -> str:
    """Returns the first block or span of code on a page of the manual that contains `words`."""
    for block, span in re.findall(r"```\w*\n(.*?)```|`([^`]+)`", (ROOT / "docs" / page).read_text(), re.DOTALL):
        if words in block + span:
            return str(block + span)
    raise Failure(f"docs/{page} has no code with `{words}`")


def recipe_line(page: str, words: str) -> str:
    return next(line for line in recipe(page, words).splitlines() if words in line).strip().removeprefix("$ ")


def unit_command(name: str) -> str:
    """Returns the command of a systemd unit, with the unit's variables filled in."""
    unit = (ROOT / "src/deploy" / name).read_text()
    variables = dict(word.split("=") for line in re.findall(r"^Environment=(.*)", unit, re.MULTILINE) for word in line.split())
    command: str = re.findall(r"^ExecStart=/usr/bin/(.*)", unit, re.MULTILINE)[0]
    return re.sub(r"\$\{(\w+)\}", lambda found: variables[found[1]], command)


def contents(folder: Path, pattern: str = "*") -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob(pattern) if path.is_file()}


def expect_unchanged(files: dict[Path, bytes], what: str) -> None:
    expect(bool(files), True, f"{what}: there were files to lose")
    lost = [path.name for path, content in files.items() if not path.exists() or path.read_bytes() != content]
    expect(lost, [], f"{what}: files that were deleted or overwritten")


def wipe(folder: Path) -> None:
    shutil.rmtree(folder)
    folder.mkdir()


class Machine:
    """A folder that stands for a machine's root, and a cluster of one node that has the keys GOOD."""

    def __init__(self, scratch: Scratch, programs: Path) -> None:
        self.scratch, self.programs, self.folder = scratch, programs, scratch.new_folder("machine")
        self.id, self.address, admin = (f"{HOST}:{scratch.port()}" for _ in range(3))
        self.data, self.archive = self.folder / "var/lib/apexkv/data", self.folder / "var/lib/apexkv-archive"
        self.run("mkdir -p /etc/apexkv /var/lib/apexkv-archive /srv/backup /var/lib/apexkv-backup remote")
        settings = {"id": self.id, "listen-client": self.address, "listen-admin": admin, "data-dir": self.data, "segment-bytes": "1MiB"}
        (self.folder / "etc/apexkv/apexkv.toml").write_text("".join(f'{name} = "{value}"\n' for name, value in settings.items()))
        (self.folder / "rclone.conf").write_text(f"[remote]\ntype = alias\nremote = {self.folder}/remote\n")
        self.start_node()
        self.store(GOOD)

    def command(self, script: str) -> list[object]:
        """Keeps the script's paths inside the folder, and the caller's logins and remotes away from the script."""
        script = re.sub(r"(?<= )/(?=(srv|etc|var)/)", "./", script)
        script = re.sub(r"sudo -u apexkv |RCLONE_CONFIG=\S+ ", "", script)
        variables = [f"PATH={self.programs}:{ROOT}/src/deploy:{os.environ['PATH']}", f"HOME={self.folder}", f"TMPDIR={self.folder}"]
        variables += [f"APEXKV_ENDPOINTS={self.address}", f"RCLONE_CONFIG={self.folder}/rclone.conf"]
        return ["env", "-i", "-C", self.folder, *variables, "bash", "-c", script]

    def run(self, script: str) -> str:
        return output(self.command(script))

    def succeeds(self, script: str) -> bool:
        return self.run(f"(\n{script}\n) >&2; echo $?") == "0\n"

    def start(self, line: str) -> Process:
        return self.scratch.start(self.command(f"exec {line}"))

    def start_node(self) -> None:
        self.node = self.start(unit_command("apexkv.service"))
        self.run("apexkv-client --timeout 1m upgrade")

    def replace_cluster(self) -> None:
        """Starts a new, empty cluster at the old address."""
        self.node.kill()
        wipe(self.data)
        self.start_node()

    def store(self, keys: dict[str, str]) -> None:
        for key, value in keys.items():
            self.run(f"apexkv-client --timeout 1m set {key} {value}")

    def keys(self, export: str = "apexkv-client export") -> dict[str, str]:
        return {line["key"]: line["value"] for line in map(json.loads, self.run(export).splitlines()) if "key" in line}

    def add_base(self) -> None:
        """Runs the unit's archiver until it has written a full backup, which must be due, and has applied --retain."""
        archiver = self.start(unit_command("apexkv-archive.service"))
        self.scratch.wait_for("a base", lambda: "is complete" in archiver.log.read_text())
        archiver.stop()

    def let_days_pass(self, days: int) -> None:
        for path in [*self.archive.rglob("*"), *(self.folder / "remote").rglob("*")]:
            modified = path.stat().st_mtime_ns - days * DAY_NS
            os.utime(path, ns=(modified, modified))

    def wait_for_next_second(self) -> None:
        """For recipes that name a file by the time."""
        second = int(time.time())
        self.scratch.wait_for("the next second", lambda: int(time.time()) > second)
