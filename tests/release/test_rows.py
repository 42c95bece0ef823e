"""Compares the table with the Makefile and the scripts, and the Makefile with those of the releases."""

import ast
import re
import unittest
from pathlib import Path

from rows import TABLE, Table, git

ROOT = Path(__file__).resolve().parents[2]
NO_TESTS = """help help-all cargo python cargo-deb x86-host bullmq build build-guided build-fastest build-arm packed-manuals deb install
uninstall clean cluster kill-leader chaos bless record release-check""".split()
# These targets only run other targets.
ALIASES = ["check", "compose-test", "bench-peers", "bench-redis"]
# These parts demand nothing, except for `soak`, whose demands `proxy-soak` includes.
OMITTED_QUEUE_PARTS = {"stalls", "kills", "redis-restarts", "redis-kills", "soak"}


def read(path: str) -> str:
    return (ROOT / path).read_text()


def targets(makefile: str) -> set[str]:
    return set(" ".join(re.findall(r"^([a-z][a-z0-9 -]*):(?!.*=)", makefile, re.MULTILINE)).split())


def parts_in(script: str, variable: str) -> set[str]:
    """Returns the elements or keys of a variable, without importing the script."""
    for node in ast.walk(ast.parse(read(script))):
        match node:
            case ast.Assign(targets=[ast.Name(name)], value=value) | ast.AnnAssign(target=ast.Name(name), value=ast.expr() as value):
                if name == variable:
                    keys = [key or value for key in value.keys] if isinstance(value, ast.Dict) else None
                    return set(map(ast.literal_eval, keys) if keys else ast.literal_eval(value))
    raise AssertionError(f"{script} has no variable {variable}")


class Rows(unittest.TestCase):
    def setUp(self) -> None:
        self.table = Table()
        self.table.add(read(TABLE))
        self.targets = targets(read("Makefile"))

    def in_rows(self, pattern: str) -> set[str]:
        """Returns the matches in the commands of all rows but the slices."""
        return {found for row in self.table.rows.values() if row.stage != "slice" for found in re.findall(pattern, row.run)}

    def test_each_test_target_has_a_row_or_runs_in_ci(self) -> None:
        in_rows = {row.run.removeprefix("make ").split()[0] for row in self.table.rows.values()}
        in_ci = re.findall(r"^ *step make (\S+)", read(".ci/run"), re.MULTILINE)
        self.assertEqual(self.targets, {*in_rows, *in_ci, *NO_TESTS, *ALIASES}, f"the Makefile differs from {TABLE}")

    def test_each_released_target_exists(self) -> None:
        released = set(re.sub("#.*", "", read("tests/compatibility/interface/make-targets.txt")).split())
        self.assertIn("check", released)
        self.assertEqual(released - self.targets, set(), "keep a released target, if only as an alias")

    def test_each_input_exists(self) -> None:
        tracked = dict.fromkeys(git(ROOT, "ls-files").splitlines(), "")
        inputs = {name for row in self.table.rows.values() for name in row.inputs}
        self.assertEqual([name for name in inputs if not self.table.files(name, tracked)], [])

    def test_each_row_that_may_run_the_server_depends_on_its_source(self) -> None:
        others = {row.name for row in self.table.rows.values() if not {"code", "crates", "programs", "src"} & set(row.inputs)}
        self.assertEqual(others, {"alerts-test", "chart-test", "lua-test"})

    def test_no_part_of_a_script_is_omitted(self) -> None:
        for target, parts in {
            "queue-tests|restart-test": parts_in("tests/external/queues/run.py", "PARTS") - OMITTED_QUEUE_PARTS,
            "memory-test": parts_in("tests/external/scale/fillings.py", "FILLINGS"),
            "memory-crowd": parts_in("tests/memory/crowd.py", "PARTS"),
            "machine-test": parts_in("tests/external/machine/machine_test.py", "PARTS"),
            "kubernetes-test": parts_in("tests/external/kubernetes/scenarios.py", "parts"),
        }.items():
            lists = self.in_rows(rf"make (?:{target}) .*--(?:part|kind) (.*?)(?: --|')")
            self.assertEqual(parts, set(" ".join(lists).split()), target)

    def test_no_large_set_of_the_model_is_omitted(self) -> None:
        source = re.sub(r"fn small\(.*?\n}", "", read("tests/model/bounds.rs"), flags=re.DOTALL)
        self.assertEqual(set(re.findall(r'name: "([^"]+)"', source)), self.in_rows("APEXKV_MODEL_SETS='(.*)'"))

    def test_no_share_of_the_bugs_is_omitted(self) -> None:
        count = len(self.table.named("bugbank"))
        self.assertEqual(self.in_rows("bugbank .*--share (.*)'"), {f"{index + 1} {count}" for index in range(count)})
