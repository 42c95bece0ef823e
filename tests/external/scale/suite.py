"""What all parts share: the settings, and the list of failed cases."""

import contextlib
import http.client
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from processes import Failure

FULL_SIZE = 250_000
MIB = 1 << 20


@dataclass
class Case:
    # Printed behind its name.
    note: str = ""
    has_passed: bool = False


@dataclass
class Suite:
    new: Path
    old: Path | None
    etcd: str
    scratch_in: Path
    # The number of small elements in one command. All other sizes follow it.
    size: int
    seed: int
    failures: list[str] = field(default_factory=list)
    open_cases: list[str] = field(default_factory=list)

    def scaled(self, at_full_size: int) -> int:
        return at_full_size * self.size // FULL_SIZE

    @contextlib.contextmanager
    def case(self, name: str, is_quiet: bool = False) -> Iterator[Case]:
        """A failure ends only the innermost case. A quiet case prints nothing if it passes."""
        case = Case()
        self.open_cases.append(name)
        path = " / ".join(self.open_cases)
        failures_before = len(self.failures)
        started = time.monotonic()
        try:
            yield case
        except (Failure, OSError, http.client.HTTPException) as error:
            self.failures.append(f"{path}: {error}")
            case.note = str(error)
        finally:
            self.open_cases.pop()
        case.has_passed = len(self.failures) == failures_before
        if not case.has_passed or not is_quiet:
            verdict = "ok" if case.has_passed else "FAILED"
            note = f": {case.note}" if case.note else ""
            print(f"{verdict:6} {time.monotonic() - started:5.1f} s  {path}{note}", flush=True)


def expect(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failure(otherwise)
