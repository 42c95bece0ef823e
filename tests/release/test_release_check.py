"""Runs the project's `make release-check` on toy rows, in a toy repository."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from results import find_replays
from rows import TABLE, Row, git
from work_tree import succeeds

HERE = Path(__file__).resolve().parent
# The toy server is a copy of its source.
BUILD = "mkdir -p target/release && install src/server target/release"
TOY_TARGET = "\ntoy:\n\t@echo toy-$(FIRST)$(ONLY)$(MINUTES)$(ARGS) >>$$TOYS/ran; test -e $$TOYS/repaired\n"


def row(name: str, run: str = "true", minutes: int = 1, **fields: object) -> str:
    """Returns a row that notes its start in the file `ran`."""
    lines = [f"[{name}]", f"run = '''echo {name.split('.')[1]} >>$TOYS/ran; {run}'''", f"minutes = {minutes}"]
    return "\n".join([*lines, *(f"{key} = {value!r}" for key, value in fields.items()), ""])


class Replays(unittest.TestCase):
    def test_each_failed_test_and_each_saved_input_gets_a_replay(self) -> None:
        log = "---- a stdout ----\nAPEXKV_SEED=1\n---- b stdout ----\nfailed with APEXKV_SEED=2\nAPEXKV_SEED=3\n"
        log += "Test unit written to /tree/target/fuzz/found/slots/crash-1f\n"
        fuzz = "make fuzz TARGET=slots INPUT=target/fuzz/found/slots/crash-1f"
        replays = find_replays(Row("toy", "test", "true", 1), log)
        self.assertEqual(replays, [fuzz, "export APEXKV_SEED=1; {run}", "export APEXKV_SEED=2; {run}"])


class ReleaseCheck(unittest.TestCase):
    def setUp(self) -> None:
        self.toys = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.root = self.toys / "project"
        shutil.copytree(HERE, self.root / "tests/release")
        for program, target in {"python3": sys.executable, "rustc": "/bin/echo", "cargo": "/bin/echo", "cc": "/bin/echo"}.items():
            (self.toys / program).symlink_to(target)
        self.environment = {"PATH": f"{self.toys}:{os.environ['PATH']}", "TOYS": str(self.toys)}
        git(self.root, "init", "--quiet")
        makefile = (HERE.parents[1] / "Makefile").read_text() + TOY_TARGET
        self.commit({"Makefile": makefile, ".gitignore": "/target", "src/server": "true", "docs/page.md": "", "tests/script": ""})

    def commit(self, files: dict[str, str]) -> None:
        for name, text in files.items():
            (self.root / name).parent.mkdir(exist_ok=True)
            (self.root / name).write_text(text)
        command = "git add . && git -c user.name=Toy -c user.email=toy@example.org commit --quiet --message Change"
        subprocess.run(command, shell=True, cwd=self.root, env=self.environment, check=True)

    def table(self, *rows: str, build: str = BUILD) -> None:
        self.commit({TABLE: "".join([row("slice.programs", build, inputs=["src"]), *rows])})

    def check(self, *variables: str, passes: bool) -> str:
        """Returns the names of the rows that have started."""
        (self.toys / "ran").write_text("")
        command = ["make", "release-check", *variables]
        done = subprocess.run(command, cwd=self.root, env=self.environment, capture_output=True, text=True, timeout=300)
        self.output = done.stdout + done.stderr
        self.assertNotIn("Traceback", self.output)
        self.assertEqual(done.returncode == 0, passes, self.output)
        return " ".join((self.toys / "ran").read_text().split())

    def reported(self, state: str) -> str:
        return " ".join(re.findall(rf"^(\S+)  +{state}  ", self.output, re.MULTILINE))

    def test_a_change_outdates_only_the_rows_that_read_it(self) -> None:
        rows = [row("test.unit"), row("test.drive", "$NEW/server", inputs=["programs"]), row("test.read", inputs=["manual"])]
        rows.append(row("test.seeds", inputs=["crates"]))
        self.table(*rows)
        self.assertEqual(self.check(passes=True), "programs unit drive read seeds")
        for path, outdated in {"docs/page.md": "read", "tests/script": "unit", "src/server": "programs unit drive seeds"}.items():
            self.commit({path: "true # changed"})
            self.assertEqual(self.check("ARGS=--list", passes=False), "")
            self.assertEqual(self.reported("outdated"), outdated)
            self.assertEqual(self.check(passes=True), outdated)
        self.table(*rows[:2], row("test.read", "true again", inputs=["manual"]), rows[3])
        self.assertEqual(self.check(passes=True), "read")
        (self.toys / "rustc").unlink()
        (self.toys / "rustc").symlink_to("/bin/true")
        self.assertEqual(self.check(passes=True), "programs unit drive read seeds")

    def test_a_daemon_that_has_ended_leaves_no_zombie(self) -> None:
        wait = "for _ in $(seq 200); do test -e /proc/$daemon || exit 0; sleep 0.1; done; false"
        self.table(row("test.daemon", f"daemon=$(sleep 0.1 & echo $!); {wait}"))
        self.assertEqual(self.check("ARGS=daemon", passes=False), "daemon")
        self.assertEqual(self.reported("passed"), "daemon")

    def test_a_row_sees_only_the_commit(self) -> None:
        spoil = row("test.spoil", "echo false | tee src/server target/release/server")
        self.table(spoil, row("test.drive", "sh src/server && $NEW/server && make toy FIRST=1", inputs=["programs"]))
        (self.root / "src/server").write_text("false")
        (self.toys / "repaired").touch()
        self.assertEqual(self.check("ONLY=word", "MINUTES=99", "ARGS=--commit HEAD", passes=True), "programs spoil drive toy-1")

    def interrupt_and_resume(self, number: signal.Signals) -> None:
        disk = self.toys / "disk"
        disk.mkdir()
        os.mkfifo(self.toys / "started")
        can_mount = succeeds(f"unshare --mount mount -t tmpfs toy {disk}")
        daemon = "setsid --fork sh -c 'echo $$ >$TOYS/started; exec sleep 600'"
        hang = f"{'mount -t tmpfs toy $TOYS/disk;' if can_mount else ''} {daemon}; exec sleep 600"
        self.table(row("test.first"), row("test.hang", f"test -e $TOYS/repaired || {{ {hang}; }}"), row("test.last"))
        command = ["make", "release-check"]
        with subprocess.Popen(
            command, cwd=self.root, env=self.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
        ) as check:
            try:
                process = Path("/proc", subprocess.check_output(["cat", self.toys / "started"], text=True, timeout=300).strip())
                self.assertEqual(str(disk) in (process / "mounts").read_text(), can_mount)
            finally:
                os.killpg(check.pid, number)
        # This call waits for the lock.
        self.assertEqual(self.check("MINUTES=0", passes=False), "")
        self.assertEqual(self.reported("not run"), "hang last")
        self.assertFalse(process.exists())
        self.assertFalse(disk.is_mount())
        (self.toys / "repaired").touch()
        self.assertEqual(self.check(passes=True), "hang last")

    def test_a_killed_check_leaves_nothing_and_resumes(self) -> None:
        self.interrupt_and_resume(signal.SIGKILL)

    def test_a_terminated_check_leaves_nothing_and_resumes(self) -> None:
        self.interrupt_and_resume(signal.SIGTERM)

    def test_a_row_fails_at_its_time_limit(self) -> None:
        self.table(row("test.hang", "exec sleep 600", limit=0.002))
        self.check(passes=False)
        self.assertEqual(self.reported("failed"), "hang")
        self.assertIn("over the limit", self.output)

    def test_a_failure_holds_back_only_the_figures_and_stays_listed(self) -> None:
        self.table(row("figures.speed"), row("soak.hour"), row("slice.quick", "echo reason-$((6*7)); test -e $TOYS/repaired"))
        self.assertEqual(self.check(passes=False), "programs quick hour")
        (self.toys / "repaired").touch()
        self.assertEqual(self.check(passes=True), "quick speed")
        self.assertRegex(self.output, r"speed +passed .* load \d")
        (log,) = re.findall(r"quick +passed .*\n +failed at .* see (\S+)", self.output)
        self.assertIn("reason-42", (self.root / log).read_text())

    def test_a_failed_build_is_tried_once_and_starts_no_row_that_needs_it(self) -> None:
        self.table(row("test.one", inputs=["programs"]), row("test.two", inputs=["programs"]), row("test.unit"), build="false")
        self.assertEqual(self.check("ARGS=one two unit", passes=False), "programs unit")

    def test_failing_seeds_come_first_and_cannot_be_waived(self) -> None:
        self.table(row("search.sim", "printf 'replay: make toy FIRST=%s\\n' 7 9; test -e $TOYS/repaired"))
        self.check(passes=False)
        self.commit({"tests/script": "no repair"})
        self.check("ARGS=--list", passes=False)
        self.assertEqual(self.reported("failed"), "sim")
        self.assertEqual(self.check("ARGS=--waive sim rare", passes=False), "toy-7")
        (self.toys / "repaired").touch()
        self.assertEqual(self.check(passes=True), "toy-7 toy-9 sim")

    def test_given_and_printed_seeds_are_replayed(self) -> None:
        printed = "echo ${APEXKV_SEED:-fresh} >>$TOYS/ran; printf 'APEXKV_SEED=%s\\n' 4 5; test -e $TOYS/repaired"
        self.table(row("test.printed", printed), row("test.given", "make toy FIRST={seed}"))
        seed = self.check(passes=False).split()[-1]
        (self.toys / "repaired").touch()
        self.assertRegex(self.check(passes=True), rf"^printed 5 printed fresh given {seed} given (?!{seed}$)toy-\d+$")

    def test_a_waiver_needs_a_name_and_a_reason(self) -> None:
        self.table(row("test.wrong", "false"), row("test.arm", needs=["sh", "no-such-program"]))
        self.assertEqual(self.check(passes=False), "programs wrong")
        self.assertRegex(self.output, "arm +impossible here +needs no-such-program\n")
        for waiver, complaint in {"": "1 impossible here", "--waive arm ''": "needs a reason", "--waive ram why": "no row ram"}.items():
            self.check(f"ARGS=--list --waive wrong why {waiver}", passes=False)
            self.assertIn(complaint, self.output)
        self.assertEqual(self.check("ARGS=--waive wrong why --waive arm 'no emulator'", passes=True), "")
        self.assertRegex(self.output, "arm +waived +no emulator")

    def test_minutes_start_no_row_that_would_end_later(self) -> None:
        self.table(row("test.bad", "false"), row("test.long", minutes=60), row("test.short"))
        self.assertEqual(self.check("MINUTES=30", passes=False), "programs bad short")
        self.assertEqual(self.check("MINUTES=90", passes=False), "long bad")

    def test_extra_rows_depend_on_files_outside_the_project(self) -> None:
        self.table(row("test.wrong", "false"))
        extra = row("test.case", "$NEW/server && sh {here}/case {each}", each=["a", "b"], inputs=["programs", "{here}/case"])
        (self.toys / "extra.toml").write_text(f"{extra}[waive]\nwrong = 'why'")
        (self.toys / "case").write_text("true")
        self.assertEqual(self.check("EXTRA=../extra.toml", passes=True), "programs case case")
        (self.toys / "case").write_text("test $1 = a")
        self.check("EXTRA=../extra.toml", passes=False)
        self.assertEqual(self.reported("failed"), "case/b")
        (self.toys / "case").unlink()
        self.check("EXTRA=../extra.toml", passes=False)
        self.assertIn("has no file", self.output)
