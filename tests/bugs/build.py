"""Makes the copy of the project that holds the injected bugs, and compiles it."""

import json
import os
import shutil
import subprocess
from pathlib import Path

# Cargo names what it builds after the profile, among other things. So with a setting of its own, the copy can share the project's
# build directory and its compiled dependencies, and neither replaces the other's crates.
OWN_PROFILE = [f"--config=profile.dev.package.{name}.codegen-units=255" for name in ("apexkv", "apexkv-client", "apexkv-chaos")]


def files_in(root: Path) -> set[str]:
    """All files of a project, except hidden folders and what builds and local clusters leave behind."""
    found: set[str] = set()
    for folder, folders, names in os.walk(root):
        skipped = {"target", "__pycache__", "data"} if Path(folder) == root else {"target", "__pycache__"}
        folders[:] = [name for name in folders if name not in skipped and not name.startswith(".")]
        found.update(str(Path(folder, name).relative_to(root)) for name in names if name != ".git")
    return found


class Copy:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.target = (root / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
        self.tree = self.target / "bugbank/tree"

    def update(self, planted: dict[str, str]) -> None:
        """Writes only the files that differ, because cargo goes by their times."""
        contents = {name: (self.root / name).read_bytes() for name in files_in(self.root)}
        contents.update({name: text.encode() for name, text in planted.items()})
        for crate in ("src/lib.rs", "client/src/main.rs"):
            contents[str(Path(crate).with_name("bugbank.rs"))] = contents["tests/bugs/planted.rs"]
            # In the first line, so that the lines of errors are those of the project.
            contents[crate] = b"#![allow(warnings)] " + contents[crate] + b"mod bugbank;\n"
        for name in files_in(self.tree) - contents.keys():
            (self.tree / name).unlink()
        for name, content in contents.items():
            path = self.tree / name
            if not path.is_file() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
                if (self.root / name).exists():
                    shutil.copymode(self.root / name, path)

    def cargo(self, *arguments: str) -> str:
        """Runs cargo in the copy, and returns its output. The finished programs go to a folder of their own."""
        environment = {"CARGO_BUILD_BUILD_DIR": str(self.target), **os.environ, "CARGO_TARGET_DIR": str(self.tree.parent)}
        command = [os.environ.get("CARGO", "cargo"), *arguments, *OWN_PROFILE]
        done = subprocess.run(command, cwd=self.tree, env=environment, stdout=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise SystemExit(f"bugbank: the copy in {self.tree} does not compile")
        return done.stdout

    def check(self) -> None:
        # With the whole workspace, the dependencies have the same features as for clippy.
        self.cargo("check", "-j1", "--quiet", "--workspace", "--bin=apexkv")

    def build_tests(self, targets: set[str]) -> dict[str, Path]:
        """Builds test programs. A target is `lib`, or the name of an integration test."""
        flags = ["--lib" if target == "lib" else f"--test={target}" for target in sorted(targets)]
        if targets & {"cluster", "memory"}:
            # Their tests run the client.
            self.cargo("build", "--workspace", "--bin=apexkv-client")
        programs = {}
        for line in self.cargo("test", "--package=apexkv", "--no-run", "--message-format=json-render-diagnostics", *flags).splitlines():
            message = json.loads(line)
            if message.get("executable") and message["profile"]["test"]:
                target = message["target"]
                programs["lib" if "lib" in target["kind"] else target["name"]] = Path(message["executable"])
        return programs
