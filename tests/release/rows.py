"""Reads a table of rows, and hashes each row with its inputs and the toolchain. rows.toml describes the fields."""

import hashlib
import os
import subprocess
import sys
import tomllib
from dataclasses import dataclass, field, replace
from pathlib import Path

TABLE = "tests/release/rows.toml"
STAGES = ["slice", "test", "search", "install", "soak", "figures"]
MANUAL = ["docs", "README.md", "CHANGELOG.md"]
# The row that builds the programs, and the input of the rows that get them as NEW.
PROGRAMS = "programs"
# The same files, for rows that build them in their own way.
CRATES = "crates"


@dataclass(frozen=True)
class Row:
    name: str
    stage: str
    run: str
    minutes: float
    limit: float | None = None
    needs: list[str] = field(default_factory=list)
    inputs: list[str] = field(default_factory=lambda: ["code"])


def is_within(path: str, parents: list[str]) -> bool:
    return any(path == parent or path.startswith(f"{parent}/") for parent in parents)


def git(folder: Path, *arguments: str) -> str:
    return subprocess.check_output(["git", "-C", folder, *arguments], text=True).strip()


class Table:
    def __init__(self) -> None:
        self.rows: dict[str, Row] = {}
        self.probes: dict[str, str] = {}
        self.waivers: dict[str, str] = {}

    def add(self, text: str) -> None:
        sections = tomllib.loads(text)
        self.probes |= sections.pop("needs", {})
        self.waivers |= sections.pop("waive", {})
        for stage, rows in sections.items():
            if stage not in STAGES:
                raise ValueError(f"there is no stage {stage}; the stages are {' '.join(STAGES)}")
            for name, fields in rows.items():
                if any(is_within(known, [name]) for known in self.rows):
                    raise ValueError(f"two rows have the name {name}; rename one")
                parts = fields.pop("each", None)
                try:
                    self.add_parts(Row(name, stage, **fields), parts)
                except TypeError as error:
                    raise ValueError(f"the row {name} has wrong fields ({error}); see {TABLE}") from None

    def add_parts(self, row: Row, parts: list[str] | dict[str, str] | None) -> None:
        if bool(parts) != ("{each}" in row.run):
            raise ValueError(f"the row {row.name} needs both `each` and {{each}}, or neither")
        if not parts:
            self.rows[row.name] = row
            return
        if isinstance(parts, list):
            parts = {part.replace(" ", "-"): part for part in parts}
        for label, part in parts.items():
            name = f"{row.name}/{label}"
            self.rows[name] = replace(row, name=name, run=row.run.replace("{each}", part))

    def named(self, name: str) -> list[str]:
        """Returns the row with this name, or all its parts."""
        found = [known for known in self.rows if is_within(known, [name])]
        if not found:
            raise ValueError(f"there is no row {name}; ARGS=--list shows the rows")
        return found

    def files(self, name: str, tracked: dict[str, str]) -> dict[str, str]:
        """Returns the files of one input, each with its version."""
        if name in (PROGRAMS, CRATES):
            return {path: version for source in self.rows[PROGRAMS].inputs for path, version in self.files(source, tracked).items()}
        if name == "code":
            # Without the table, because a change of one row must not outdate the others.
            return {path: version for path, version in tracked.items() if not is_within(path, [*MANUAL, TABLE])}
        if name.startswith("/"):
            paths = [path for path in [Path(name), *Path(name).rglob("*")] if path.is_file() and "__pycache__" not in path.parts]
            return {str(path): f"{os.access(path, os.X_OK)} {hashlib.sha256(path.read_bytes()).hexdigest()}" for path in paths}
        return {path: version for path, version in tracked.items() if is_within(path, MANUAL if name == "manual" else [name])}

    def hashes(self, tracked: dict[str, str], toolchain: str) -> dict[str, str]:
        versions = {}
        for name in {"Makefile"}.union(*(row.inputs for row in self.rows.values())):
            files = self.files(name, tracked)
            if not files:
                raise ValueError(f"the input {name} has no file; correct the rows that name it")
            versions[name] = digest(sorted(files.items()))
        return {row.name: digest([row.run, toolchain, *map(versions.get, ["Makefile", *row.inputs])]) for row in self.rows.values()}


def digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def tracked_files(root: Path, commit: str) -> dict[str, str]:
    entries = (entry.split("\t", 1) for entry in git(root, "ls-tree", "-rz", commit).split("\0") if entry)
    return {path: version for version, path in entries}


def toolchain() -> str:
    versions = 'rustc -vV && ${CARGO:-cargo} -V && ${CC:-cc} --version && echo "$RUSTFLAGS;$CFLAGS"'
    return subprocess.check_output(versions, shell=True, text=True) + sys.version
