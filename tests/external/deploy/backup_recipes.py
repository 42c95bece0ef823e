"""Recipes for archives, backups, exports, restores and corrupt files."""

import re

from recipe_machine import GOOD, NEWER, Machine, contents, expect, expect_unchanged, recipe, recipe_line, unit_command, wipe

COPY = "ARCHIVE_DIR=$PWD/var/lib/apexkv-archive " + unit_command("apexkv-offsite.service")


def archive_and_copy(machine: Machine, rounds: int) -> None:
    """Adds a full backup every eight days."""
    for _ in range(rounds):
        machine.let_days_pass(8)
        machine.add_base()
        machine.run(COPY)


def healthy_archive(machine: Machine) -> None:
    archive_and_copy(machine, 5)
    machine.store(NEWER)
    archive_and_copy(machine, 1)
    expect(len(contents(machine.archive, "*.backup")), 2, "local full backups, of 0 and 8 days")
    expect(len(contents(machine.folder / "remote", "*.backup")), 4, "remote full backups, of 0 to 24 days")
    expect(machine.keys("apexkv export remote/apexkv"), NEWER, "the remote copy")
    machine.run("apexkv check remote/apexkv")
    expect(f"a restore works: {len(NEWER)} keys" in machine.run(recipe("backup.md", "apexkv-offsite rehearse")), True, "the rehearsal")


def stopped_archiver(machine: Machine) -> None:
    archive_and_copy(machine, 2)
    remote = contents(machine.folder / "remote")
    states = {"stale": "true", "truncated": "truncate -s 0 /var/lib/apexkv-archive/*/*", "empty": "rm -r /var/lib/apexkv-archive/*"}
    for state, cause in {**states, "missing": "rmdir /var/lib/apexkv-archive"}.items():
        machine.run(cause)
        machine.let_days_pass(31)
        machine.succeeds(COPY)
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
        machine.succeeds(COPY)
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
    undo = recipe_line("backup.md", "apexkv export /var/lib/apexkv-archive").replace("--database 3", "--database 0")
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
    restore = re.sub(r"--now \S+", "--now $(date -Iseconds)", recipe("backup.md", "apexkv restore state.backup"))
    machine.run("apexkv-client backup state.backup && touch empty && head -c 200 state.backup > truncated")
    machine.store(NEWER)
    machine.node.stop()
    data = contents(machine.data)
    del data[machine.data / "lock"]
    expect(machine.succeeds(restore), False, "success over a data directory")
    expect_unchanged(data, "the data directory was not moved away")
    machine.data.rename(machine.folder / "data.old")
    for source in ("missing", "empty", "truncated", "/var/lib/apexkv-archive", "state.backup"):
        is_good = source == "state.backup"
        expect(approval in machine.run(check.replace("state.backup", source) + "\ntrue"), is_good, f"the check of {source}")
        expect(machine.succeeds(restore.replace("state.backup", source)), is_good, f"success with {source}")
    machine.start_node()
    expect(machine.keys(), GOOD, "the restored keys")


def restore_survivor(machine: Machine) -> None:
    script = recipe("recovery.md", "data.old").replace("c.example:8001", machine.id)
    script = script.replace("systemctl start apexkv", "true")
    machine.add_base()
    machine.store(NEWER)
    machine.node.stop()
    machine.run(script)
    survivor = contents(machine.data.with_suffix(".old"))
    expect(machine.succeeds(script), False, "success of a second run")
    expect_unchanged(survivor, "the survivor's directory")
    machine.start_node()
    expect(machine.keys(), NEWER, "the restored keys")


def replace_corrupt_file(machine: Machine) -> None:
    script = recipe("contributing/storage-format.md", "/srv/corrupt")
    segment, saved = machine.data / "00000001.log", machine.folder / "srv/corrupt/00000001.log"
    machine.run(f"mkdir missing empty stale good && touch empty/{segment.name} && cp {segment} stale")
    machine.store(NEWER)
    machine.node.stop()
    machine.run(f"cp {segment} good")
    corrupt = segment.read_bytes().replace(b"good", b"g00d")
    for source in ("missing", "empty", "stale", "good"):
        segment.write_bytes(corrupt)
        machine.run(f"rm -rf /srv/corrupt /srv/snapshot && mv {source} /srv/snapshot")
        report = machine.run(f"{script}\ntrue")
        old_end, new_end = map(int, re.findall(r"^log .* the last one \d+:(\d+)", report, re.MULTILINE))
        expect("\nOK " in report and new_end >= old_end, source == "good", f"the manual allows a start with the {source} copy")
        machine.succeeds(script)
        expect_unchanged({saved: corrupt}, f"two runs with the {source} copy")
    machine.start_node()
    expect(machine.keys(), NEWER, "the keys after the replacement")


PROGRAMS = {"rclone": "apt-get install rclone"}
CASES = [
    healthy_archive, stopped_archiver, archive_starts_again, archiver_follows_empty_cluster, archiver_follows_stale_cluster,
    backup_to_files, backup_to_pipe, export_and_import, undo_accident, restore_cluster, restore_survivor, replace_corrupt_file,
]
