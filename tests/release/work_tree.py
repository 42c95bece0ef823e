"""The release check's own checkout of a commit, in which it runs one command at a time."""

import fcntl
import functools
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from rows import git

SUPERVISOR = Path(__file__).resolve().with_name("supervisor.py")
# The Makefile's variables that only say where a tool is. Its others, such as ONLY, would change what a row checks.
TOOLS = """ADVISORIES ARM_CARGO BIOME CARGO CARGO_AUDIT ETCD ETCDCTL ETCD_GOPATH HELM KUBERNETES_TOOLS KUBE_APISERVER MACHINES PROFDATA
REDIS_8_SERVER REDIS_SERVER SCRATCH VALKEY_SERVER""".split()


@functools.cache
def succeeds(probe: str) -> bool:
    return subprocess.run(probe, shell=True, stdin=subprocess.DEVNULL, capture_output=True).returncode == 0


class WorkTree:
    def __init__(self, root: Path, commit: str, state: Path) -> None:
        self.commit = commit
        self.folder = state / "tree"
        (self.folder / "target").mkdir(parents=True, exist_ok=True)
        self.lock = os.open(state / "lock", os.O_CREAT | os.O_RDWR, 0o644)
        try:
            fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"Waiting for the other release check in {state}", flush=True)
            fcntl.flock(self.lock, fcntl.LOCK_EX)
        git(self.folder, "init", "--quiet")
        git(self.folder, "fetch", "--quiet", "--no-auto-gc", "--update-shallow", str(root), commit)

    def environment(self) -> dict[str, str]:
        settings = set(re.findall(r"\$\((\w+)", (self.folder / "Makefile").read_text())) - set(TOOLS)
        prefixes = ("APEXKV_", "MAKE", "MFLAGS", "CARGO_PROFILE_", "CARGO_TARGET_DIR")
        return {name: value for name, value in os.environ.items() if name not in settings and not name.startswith(prefixes)}

    def run(self, command: str, variables: dict[str, str], minutes: float, log: Path) -> str | None:
        """Appends the command's output to the log. Returns how the command has failed, or None."""
        git(self.folder, "checkout", "--quiet", "--force", "--detach", self.commit)
        git(self.folder, "clean", "--quiet", "--force", "-d", "--exclude=/target")
        # Mounts end with their namespace. Without the right to make one, a command can mount only in a namespace of its own.
        unshare = ["unshare", "--mount"] if succeeds("unshare --mount true") else []
        with log.open("a") as output:
            print(f"$ {command}", file=output, flush=True)
            # The supervisor shares the lock, so the next check waits until the processes of a killed check have ended.
            supervisor = subprocess.Popen(
                [*unshare, sys.executable, "-S", SUPERVISOR, command], cwd=self.folder, env=self.environment() | variables,
                stdin=subprocess.PIPE, stdout=output, stderr=output, pass_fds=[self.lock], start_new_session=True,
            )
        try:
            code = supervisor.wait(minutes * 60)
            return f"exit code {code}" if code else None
        except subprocess.TimeoutExpired:
            return f"over the limit of {minutes:g} min"
        finally:
            # Closes the supervisor's input, and waits.
            supervisor.communicate()

    def save_programs(self, folder: Path) -> None:
        """Copies the programs, because later builds may replace them. Deletes the copies of earlier builds."""
        shutil.rmtree(folder.parent, ignore_errors=True)
        draft = folder.with_suffix(".new")
        draft.mkdir(parents=True)
        for path in (self.folder / "target/release").iterdir():
            if path.is_file() and os.access(path, os.X_OK):
                shutil.copy(path, draft)
        draft.rename(folder)
