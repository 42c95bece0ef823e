"""Runs commands and reports points. The points go to standard output, and the commands with their output to standard error."""

import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass


@dataclass
class Outcome:
    """The result of a command. It is true if the command has succeeded."""

    code: int
    text: str

    def __bool__(self) -> bool:
        return self.code == 0


def log(text: str) -> None:
    print(f"[{time.monotonic():.0f} s] {text}", file=sys.stderr)


def sh(script: str, seconds: int = 300) -> Outcome:
    log(f"$ {script}")
    command = ["timeout", str(seconds), "bash", "-eo", "pipefail", "-c", script]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
    log(f"{done.stdout}[exit {done.returncode}]")
    return Outcome(done.returncode, done.stdout.strip())


def must(script: str) -> str:
    outcome = sh(script)
    if not outcome:
        raise RuntimeError(f"{script}: {outcome.text}")
    return outcome.text


def point(claim: str, holds: object, seen: str = "") -> None:
    line = f"{'right' if holds else 'WRONG'} {claim}"
    if isinstance(holds, Outcome) and not holds:
        seen = f"exit {holds.code}: {holds.text[-200:]}"
    if seen:
        line += f" ({' '.join(seen.split())})"
    print(line)
    log(line)


def eventually(condition: Callable[[], object], seconds: float = 120) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(2)
    return True


def succeeds(script: str) -> bool:
    """Repeats the script until it succeeds."""
    return eventually(lambda: sh(script, 60))


def prints(script: str, expected: str, seconds: float = 120) -> bool:
    """Repeats the script until it prints `expected`."""
    return eventually(lambda: sh(script, 60).text == expected, seconds)
