"""The builds of the tests. All but the release build differ only in the workspace's own crates, and share their dependencies."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
CARGO = os.environ.get("CARGO", "cargo")
PACKAGES = ["apexkv", "apexkv-client", "apexkv-chaos", "apexkv-kit", "apexkv-bench"]


class Suite(NamedTuple):
    name: str
    command: list[str]
    folder: Path

    def tests(self, words: list[str]) -> list[str]:
        """Returns the tests that have one of these words in their name."""
        listed = subprocess.run([*self.command, "--list", *words], cwd=self.folder, check=True, stdout=subprocess.PIPE, text=True)
        return re.findall(r"^(\S+): test$", listed.stdout, re.M)


class Build(NamedTuple):
    settings: list[str]
    """The settings of cargo's profile for each crate of the workspace."""
    scope: tuple[str, ...] = ("--workspace",)
    """With the whole workspace, the dependencies always have the same features."""

    def cargo(self, command: str) -> list[str]:
        flags = [f"--config=profile.dev.package.{package}.{setting}" for package in PACKAGES for setting in self.settings]
        # The variable would override the profile.
        prefix = ["env", "-u", "CARGO_INCREMENTAL"] if self.settings else []
        return [*prefix, CARGO, command, *self.scope, *flags]

    def suites(self, targets: list[str]) -> list[Suite]:
        """Returns a suite for each test program that cargo's flags in `targets` choose. Exits if they do not compile."""
        command = [*self.cargo("test"), "--no-run", "--message-format", "json-render-diagnostics", *targets]
        built = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
        if built.returncode != 0:
            sys.exit(built.returncode)
        suites = []
        for line in built.stdout.splitlines():
            message = json.loads(line)
            if message["reason"] != "compiler-artifact" or not message["profile"]["test"]:
                continue
            folder = Path(message["manifest_path"]).parent
            package = "apexkv" if folder == ROOT else folder.name
            target = message["target"]
            name = "lib" if target["kind"] == ["lib"] else target["name"]
            suites.append(Suite(f"{package} {name}", [message["executable"]], folder))
        return suites


# The quickest way to run all tests once, as CI does.
WHOLE = Build([])
# The quickest way from an edit to the verdict of a few tests.
QUICK = Build(["incremental=true", "codegen-units=256", "opt-level=0"])
# For tests that compute for long, or that measure stacks or memory.
OPTIMISED = Build(["incremental=true", "codegen-units=256"])
# For long simulations.
RELEASE = Build([], ("--release", "--package=apexkv"))
