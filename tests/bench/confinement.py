"""Real limits on the memory of a node: a cgroup, `ulimit -d` or `ulimit -v`."""

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from processes import Failure

# For each kind of limit: the field of /proc/PID/status that counts against it.
LIMITED_FIELDS = {"cgroup": "RssAnon", "ulimit-d": "VmData", "ulimit-v": "VmSize"}
CGROUPS = Path("/sys/fs/cgroup")
GROUP_PREFIX = "apexkv-"


def memory_group(pid: int) -> Path:
    group = CGROUPS
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if "memory" in controllers.split(","):
            return CGROUPS / "memory" / path.lstrip("/")
        if not controllers:
            group = CGROUPS / path.lstrip("/")
    return group


def default_parent() -> Path:
    """With cgroups v1, the group of this process. With v2 the root, since no other group can have processes and limited children."""
    group = memory_group(os.getpid())
    return group if (group / "memory.limit_in_bytes").exists() else CGROUPS


def limit_cgroup(group: Path, limit_bytes: int) -> None:
    """Swap would hide a node that is too large."""
    if (group / "memory.max").exists():
        (group / "memory.max").write_text(str(limit_bytes))
        if (group / "memory.swap.max").exists():
            (group / "memory.swap.max").write_text("0")
    else:
        (group / "memory.limit_in_bytes").write_text(str(limit_bytes))
        (group / "memory.swappiness").write_text("0")
        # Version 1 counts the memory of sockets apart, and only if that has a limit.
        if (group / "memory.kmem.tcp.limit_in_bytes").exists():
            (group / "memory.kmem.tcp.limit_in_bytes").write_text(str(1 << 40))


def socket_bytes(pid: int) -> int:
    """Returns the kernel's memory for the sockets of a process that `confinement` has put into a cgroup, and otherwise 0."""
    with contextlib.suppress(OSError):
        group = memory_group(pid)
        if group.name.startswith(GROUP_PREFIX):
            of_version_2 = re.search(r"^sock (\d+)$", (group / "memory.stat").read_text(), re.MULTILINE)
            return int(of_version_2[1] if of_version_2 else (group / "memory.kmem.tcp.usage_in_bytes").read_text())
    return 0


@contextlib.contextmanager
def confinement(limit: str, mib: int, parent: Path, node: int) -> Iterator[str]:
    """Yields the shell command that puts its shell under the limit."""
    if limit != "cgroup":
        yield f"ulimit -{limit[-1]} {mib << 10}"
        return
    group = parent / f"{GROUP_PREFIX}{os.getpid()}-{node}"
    with contextlib.ExitStack() as cleanup:
        try:
            group.mkdir()
            cleanup.callback(group.rmdir)
            limit_cgroup(group, mib << 20)
        except OSError as error:
            raise Failure(f"no memory cgroup can be made: {error}; run as root, or name a delegated group with --cgroup") from None
        yield f"echo $$ >'{group}/cgroup.procs'"
