"""What the programs that measure share: the machine in words, medians, and figures as text."""

import os
import platform
import statistics
import sys
from collections.abc import Iterable
from typing import Any, NoReturn

# A JSON object.
Object = dict[str, Any]


def fail(reason: str) -> NoReturn:
    """Ends the program with one line that starts with its name."""
    sys.exit(f"{os.path.splitext(os.path.basename(sys.argv[0]))[0]}: {reason}")


def machine(folder: str) -> list[str]:
    """The lines that say where the figures come from."""
    cores = len(os.sched_getaffinity(0))
    model = "unknown processor"
    with open("/proc/cpuinfo", encoding="utf-8") as info:
        for line in info:
            if line.startswith("model name"):
                model = line.split(":", 1)[1].strip()
                break
    load = os.getloadavg()[0]
    lines = [f"{cores} cores ({model}), {platform.system()} {platform.release()}, {file_system(folder)}"]
    if load > cores / 2:
        lines.append(f"The machine is busy: load {load:.1f} on {cores} cores before the first run. The figures are worth that much less.")
    return lines


def file_system(folder: str) -> str:
    """Type and source of the mount that the folder lies on."""
    folder, best = os.path.realpath(folder), ("", "unknown file system")
    with open("/proc/self/mounts", encoding="utf-8") as mounts:
        for line in mounts:
            source, point, kind = line.split()[:3]
            inside = point == "/" or folder == point or folder.startswith(point + "/")
            if inside and len(point) >= len(best[0]):
                best = (point, f"{kind} on {source}")
    return best[1] + (" (memory: a sync costs nothing here)" if best[1].startswith("tmpfs") else "")


def median(runs: Iterable[Object], name: str) -> float | None:
    values = [run[name] for run in runs if run.get(name) is not None]
    return statistics.median(values) if values else None


def progress(text: str) -> None:
    """Replaces the line of progress, on terminals."""
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{text}")
        sys.stderr.flush()


def number(value: float | None, digits: int = 0) -> str:
    return "-" if value is None else f"{value:,.{digits}f}"


def milliseconds(result: Object) -> str:
    return f"{result['p50_us'] / 1000:.2f} / {result['p99_us'] / 1000:.2f}"


def failures(results: Iterable[Object]) -> str:
    """The requests that failed in some runs, by kind."""
    errors: dict[str, int] = {}
    for result in results:
        for name, count in result["errors"].items():
            errors[name] = errors.get(name, 0) + count
    return ", ".join(f"{name} {count:,}" for name, count in errors.items())
