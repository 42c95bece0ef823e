"""Real limits on the memory of a node: a cgroup, `ulimit -d` or `ulimit -v`."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from processes import Failure

# For each kind of limit: the field of /proc/PID/status that counts against it.
LIMITED_FIELDS = {"cgroup": "RssAnon", "ulimit-d": "VmData", "ulimit-v": "VmSize"}
CGROUPS = Path("/sys/fs/cgroup")


def default_parent() -> Path:
    """With cgroups v1, the group of this process. With v2 the root, since no other group can have processes and limited children."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "memory" in controllers.split(","):
            return CGROUPS / "memory" / path.lstrip("/")
    return CGROUPS


def limit_cgroup(group: Path, limit_bytes: int) -> None:
    """Swap would hide a node that is too large."""
    if (group / "memory.max").exists():
        (group / "memory.max").write_text(str(limit_bytes))
        if (group / "memory.swap.max").exists():
            (group / "memory.swap.max").write_text("0")
    else:
        (group / "memory.limit_in_bytes").write_text(str(limit_bytes))
        (group / "memory.swappiness").write_text("0")


@contextlib.contextmanager
def confinement(limit: str, mib: int, parent: Path, node: int) -> Iterator[str]:
    """Yields the shell command that puts its shell under the limit."""
    if limit != "cgroup":
        yield f"ulimit -{limit[-1]} {mib << 10}"
        return
    group = parent / f"apexkv-{os.getpid()}-{node}"
    with contextlib.ExitStack() as cleanup:
        try:
            group.mkdir()
            cleanup.callback(group.rmdir)
            limit_cgroup(group, mib << 20)
        except OSError as error:
            raise Failure(f"no memory cgroup can be made: {error}; run as root, or name a delegated group with --cgroup") from None
        yield f"echo $$ >'{group}/cgroup.procs'"
