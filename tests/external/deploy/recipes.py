"""Runs the manual's recipes that delete or overwrite, with good, empty, stale and missing sources: `make recipes-test`.

The commands come from the text of the manual and the systemd units. An empty folder stands for a disk that is not mounted, and days pass
by making files older. It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
import json
import os
import re
import shutil
import sys
import time
from pathlib import Path

from processes import HOST, Failure, Process, Scratch, output, require_programs, run_main, scratch_in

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
        self.data, self.archive = self.folder / "var/lib/apexkv/data", self.folder / "srv/archive"
        self.run("mkdir -p /etc/apexkv /srv/archive /srv/backup /var/lib/apexkv-backup remote")
        settings = {"id": self.id, "listen-client": self.address, "listen-admin": admin, "data-dir": self.data, "segment-bytes": "1MiB"}
        (self.folder / "etc/apexkv/apexkv.toml").write_text("".join(f'{name} = "{value}"\n' for name, value in settings.items()))
        (self.folder / "rclone.conf").write_text(f"[remote]\ntype = alias\nremote = {self.folder}/remote\n")
        self.start_node()
        self.store(GOOD)

    def command(self, script: str) -> list[object]:
        """Keeps the script's paths inside the folder, and the caller's logins and remotes away from the script."""
        script = re.sub(r"(?<= )/(?=(srv|etc|var)/)", "./", script).replace("sudo -u apexkv ", "")
        variables = [f"PATH={self.programs}:{os.environ['PATH']}", f"HOME={self.folder}", f"TMPDIR={self.folder}"]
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
        archiver = self.start(unit_command("apexkv-archive.service").replace("/var/lib/apexkv-archive", "/srv/archive"))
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


def archive_and_copy(machine: Machine, rounds: int) -> None:
    """Adds a full backup every eight days."""
    for _ in range(rounds):
        machine.let_days_pass(8)
        machine.add_base()
        machine.run(recipe("backup.md", "rclone copy"))


def healthy_archive(machine: Machine) -> None:
    archive_and_copy(machine, 5)
    machine.store(NEWER)
    archive_and_copy(machine, 1)
    expect(len(contents(machine.archive, "*.backup")), 2, "local full backups, of 0 and 8 days")
    expect(len(contents(machine.folder / "remote", "*.backup")), 4, "remote full backups, of 0 to 24 days")
    expect(machine.keys("apexkv export remote/apexkv"), NEWER, "the remote copy")
    machine.run("apexkv check remote/apexkv")


def stopped_archiver(machine: Machine) -> None:
    archive_and_copy(machine, 2)
    remote = contents(machine.folder / "remote")
    states = {"stale": "true", "truncated": "truncate -s 0 /srv/archive/*/*", "empty": "rm -r /srv/archive/*"}
    for state, cause in {**states, "missing": "rmdir /srv/archive"}.items():
        machine.run(cause)
        machine.let_days_pass(31)
        machine.succeeds(recipe("backup.md", "rclone copy"))
        expect_unchanged(remote, f"the archive is {state}")


def archive_starts_again(machine: Machine) -> None:
    """After a long pause, in an empty mount point, and just after an accident."""
    archive_and_copy(machine, 1)
    remote = contents(machine.folder / "remote")
    machine.let_days_pass(40)
    wipe(machine.archive)
    machine.run("apexkv-client del bull:1")
    archive_and_copy(machine, 1)
    expect_unchanged(remote, "the only recent backup is from after the accident")


def archiver_follows_empty_cluster(machine: Machine) -> None:
    archive_and_copy(machine, 1)
    (series,) = machine.archive.iterdir()
    local, remote = contents(series), contents(machine.folder / "remote")
    machine.replace_cluster()
    archive_and_copy(machine, 3)
    expect_unchanged(local, "--retain")
    wipe(machine.archive)
    archive_and_copy(machine, 3)
    expect_unchanged(remote, "only the remote copy has the old cluster")
    expect(machine.keys(f"apexkv export remote/apexkv/{series.name}"), GOOD, "the remote copy")


def archiver_follows_stale_cluster(machine: Machine) -> None:
    machine.node.stop()
    machine.run("cp -a /var/lib/apexkv/data snapshot")
    machine.start_node()
    machine.store(NEWER)
    archive_and_copy(machine, 3)
    machine.node.stop()
    machine.run("rm -r /var/lib/apexkv/data && mv snapshot /var/lib/apexkv/data")
    machine.start_node()
    for _ in range(5):
        machine.let_days_pass(8)
        machine.add_base()
        # The copy fails if both histories have a file with the same name.
        machine.succeeds(recipe("backup.md", "rclone copy"))
    expect(machine.keys("apexkv export remote/apexkv/*.diverged-*"), NEWER, "the history before the rollback")


def backup_to_files(machine: Machine) -> None:
    commands = [recipe_line("backup.md", "backup state.backup"), recipe_line("backup.md", "--keep"), unit_command("apexkv-backup.service")]

    def run_eight_times() -> list[int]:
        return [sum(machine.succeeds(command) for _ in range(8)) for command in commands]

    expect(run_eight_times(), [1, 8, 8], "successful runs")
    backups = contents(machine.folder, "*.backup")
    expect(len(backups), 1 + 7 + 7, "backups that are kept")
    expect(machine.keys("apexkv export state.backup"), GOOD, "the backup")
    machine.node.kill()
    for command in commands:
        expect(machine.succeeds(f"APEXKV_TIMEOUT=200ms {command}"), False, "success without a cluster")
    machine.replace_cluster()
    expect(run_eight_times(), [0, 8, 8], "successful runs")
    expect_unchanged(backups, "the cluster was down, then empty")


def repeat_without_data(machine: Machine, script: str) -> None:
    """Expects that the script keeps its earlier compressed files."""
    files = contents(machine.folder, "*.gz")
    machine.node.kill()
    machine.wait_for_next_second()
    expect(machine.succeeds(f"export APEXKV_TIMEOUT=200ms\n{script}"), False, "success without a cluster")
    expect_unchanged(files, "the cluster is down")
    machine.replace_cluster()
    machine.run(script)
    expect_unchanged(files, "the cluster is empty")


def backup_to_pipe(machine: Machine) -> None:
    script = recipe("backup.md", "| gzip")
    machine.run(script)
    expect(machine.keys("gzip -dc state*.gz > unpacked && apexkv export unpacked"), GOOD, "the backup")
    repeat_without_data(machine, script)


def export_and_import(machine: Machine) -> None:
    other = Machine(machine.scratch, machine.programs)
    script = recipe("command-line.md", "| gzip").replace("other.example:9001", other.address)
    script = re.sub(r".*\| jq .*", "", script)
    machine.store(NEWER)
    machine.run(script)
    expect(other.keys(), NEWER, "the imported keys")
    other.store(GOOD)
    repeat_without_data(machine, script)
    expect(other.keys(), GOOD, "the target after a failed and an empty export")


def undo_accident(machine: Machine) -> None:
    undo = recipe_line("backup.md", "apexkv export /srv/archive")
    expect(machine.succeeds(undo), False, "success with an empty archive")
    machine.add_base()
    (base,) = machine.archive.rglob("*.backup")
    machine.store(NEWER)
    expect(machine.succeeds(undo), False, "success with an archive that ends before the revision")
    expect(machine.keys(), NEWER, "the keys after the refusals")
    machine.run(recipe("backup.md", "before-undo"))
    machine.run(re.sub(r"--until \d+", f"--until {int(base.stem)}", undo))
    expect(machine.keys(), GOOD, "the keys after the undo")
    expect(machine.keys("apexkv export before-undo.backup"), NEWER, "the values that the undo has replaced")


def restore_cluster(machine: Machine) -> None:
    check, approval = recipe_line("backup.md", "apexkv check"), recipe("backup.md", "would work")
    restore = re.sub(r"--now \S+", "--now $(date -Iseconds)", recipe("backup.md", "apexkv restore"))
    machine.run("apexkv-client backup state.backup && touch empty && head -c 200 state.backup > truncated")
    machine.store(NEWER)
    machine.node.stop()
    data = contents(machine.data)
    del data[machine.data / "lock"]
    expect(machine.succeeds(restore), False, "success over a data directory")
    expect_unchanged(data, "the data directory was not moved away")
    machine.data.rename(machine.folder / "data.old")
    for source in ("missing", "empty", "truncated", "/srv/archive", "state.backup"):
        is_good = source == "state.backup"
        expect(approval in machine.run(check.replace("state.backup", source) + "\ntrue"), is_good, f"the check of {source}")
        expect(machine.succeeds(restore.replace("state.backup", source)), is_good, f"success with {source}")
    machine.start_node()
    expect(machine.keys(), GOOD, "the restored keys")


def back_up_survivor(machine: Machine) -> None:
    script = recipe("backup.md", "apexkv backup /var")
    machine.node.stop()
    machine.run(script)
    machine.replace_cluster()
    machine.node.stop()
    expect(machine.succeeds(script), False, "success over an earlier backup")
    expect(machine.keys("apexkv export a.backup"), GOOD, "the backup")
    wipe(machine.data)
    expect(machine.succeeds(f"rm a.backup\n{script}"), False, "success with an empty directory")


def move_to_and_from_redis(machine: Machine) -> None:
    port = machine.scratch.port()
    redis = f"redis-cli -h {HOST} -p {port}"
    move = recipe("moving-from-redis.md", "import --from").replace("old.example:6379", f"{HOST}:{port}")
    move_back = re.sub(r"redis-cli -h \S+", redis, recipe("moving-from-redis.md", "--pipe"))
    (machine.folder / "tests").symlink_to(ROOT / "tests")
    machine.start(f"redis-server --bind {HOST} --port {port} --save ''")
    machine.scratch.wait_for("Redis", lambda: "PONG" in machine.run(f"{redis} ping"))
    machine.run(move)
    expect(machine.keys(), GOOD, "the keys after an import from an empty Redis")
    machine.run(move_back)
    machine.node.kill()
    expect(machine.succeeds(f"export APEXKV_TIMEOUT=200ms\n{move_back}"), False, "success without a cluster")
    machine.replace_cluster()
    machine.run(move_back)
    machine.run(move)
    expect(machine.keys(), GOOD, "the keys that Redis has kept through a failed and an empty export")


def watch_into_file(machine: Machine) -> None:
    file = machine.folder / "web.conf"
    file.write_text("good")
    watch = machine.start(recipe("coordination.md", "web.conf"))
    machine.scratch.wait_for("a complaint about the missing key", watch.log.read_text)
    expect(file.read_text(), "good", "the file while its key is missing")
    machine.store({"config/web": "newer"})
    machine.scratch.wait_for("the new value", lambda: file.read_text().strip() == "newer")


def repeat_setup(machine: Machine) -> None:
    shutil.rmtree(machine.folder / "etc/apexkv")
    commands = [recipe_line("deploying.md", "deploy config"), recipe_line("scaling.md", "openssl rand")]
    for command in commands:
        machine.run(command)
    machine.run("echo 'browse = true' >> /etc/apexkv/apexkv.toml")
    commands.append(recipe_line("backup.md", "--secret-to"))
    (machine.folder / "archive.secret").write_text("the secret for an earlier cluster")
    files = contents(machine.folder, "*.secret") | contents(machine.folder, "*.toml")
    for command in commands:
        machine.succeeds(command)
    expect_unchanged(files, "the second run")


def renew_certificates(machine: Machine) -> None:
    create, install = recipe_line("deploying.md", "certs nodes a.example"), recipe("security.md", "cp -rT")
    renew = f"{create}\ncp -r certs/a.example-8001 .\n{install}"
    tls = machine.folder / "etc/apexkv/tls"
    machine.run(f"{create}\nmv certs stale\n{create}\ncp -r certs/a.example-8001 /etc/apexkv/tls")
    certificate = (tls / "node.pem").read_text()
    machine.run(renew)
    expect((tls / "node.pem").read_text() != certificate, True, "the certificate is renewed")
    files = contents(tls)
    for cause in ("rm certs/root.secret", "rm -r certs", "rm -r certs && mv stale certs"):
        machine.run(cause)
        expect(machine.succeeds(renew), False, f"success after {cause}")
        expect_unchanged(files, cause)


def replace_ca(machine: Machine) -> None:
    trust_both, swap = recipe("security.md", ">> new/ca.pem"), recipe("security.md", "certs.old")
    machine.node.stop()
    machine.run(f"apexkv certs --dir current nodes {machine.id}")
    machine.start(f"{unit_command('apexkv.service')} --tls-dir current/{HOST}-*")
    machine.scratch.wait_for("TLS", lambda: machine.succeeds("apexkv-client --tls-dir current ping"))
    expect(machine.succeeds(trust_both), False, "success without the current CA")
    machine.run(f"cp -r current certs\n{trust_both}")
    machine.run(swap)
    keys = contents(machine.folder, "ca.key")
    machine.succeeds(swap)
    expect_unchanged(keys, "the last step is repeated")


def sign_with_own_ca(machine: Machine) -> None:
    script = recipe("security.md", "openssl req")
    machine.run(f"apexkv certs --dir . user shop && mv ca.pem ca.crt\n{script}")
    machine.run("openssl verify -CAfile ca.crt tls.crt && rm ca.key")
    files = contents(machine.folder, "tls.*")
    expect(machine.succeeds(script), False, "success without the CA's key")
    expect_unchanged(files, "the CA's key is missing")


CASES = [
    healthy_archive, stopped_archiver, archive_starts_again, archiver_follows_empty_cluster, archiver_follows_stale_cluster,
    backup_to_files, backup_to_pipe, export_and_import, undo_accident, restore_cluster, back_up_survivor, move_to_and_from_redis,
    watch_into_file, repeat_setup, renew_certificates, replace_ca, sign_with_own_ca,
]


def main() -> None:
    cases = {case.__name__: case for case in CASES}
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="directory of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default="target", help="directory for the data and the logs")
    parser.add_argument("--only", nargs="+", choices=cases, default=list(cases), metavar="CASE", help="the cases to run")
    options = parser.parse_args()
    programs = options.bin.resolve()
    tools = {name: f"apt-get install {name}" for name in ("rclone", "openssl", "redis-server")}
    require_programs({str(programs / "apexkv"): "make build", "redis-cli": "apt-get install redis-tools", **tools})
    failed = []
    for name in options.only:
        try:
            with scratch_in(options.scratch_in) as scratch:
                cases[name](Machine(scratch, programs))
            print(f"ok      {name}", flush=True)
        except Failure as failure:
            print(f"FAILED  {name}: {failure}", file=sys.stderr)
            failed.append(name)
    if failed:
        raise Failure(f"these cases have failed: {' '.join(failed)}")
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
