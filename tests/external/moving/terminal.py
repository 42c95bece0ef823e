"""Runs `move copy` on a terminal."""

import contextlib
import os
import select
import subprocess
from collections.abc import Mapping, Sequence

from moves import move_environment
from processes import TIMEOUT_SECONDS
from stores import ApexKV


def copy_on_terminal(
    cluster: ApexKV, words: str, answers: Sequence[str], typed_ahead: str = "", variables: Mapping[str, str] | None = None
) -> tuple[int, str]:
    """Answers the first questions. Returns the exit code, and all that the terminal has shown."""
    keyboard, terminal = os.openpty()
    os.write(keyboard, typed_ahead.encode())
    command = ["setsid", "--ctty", *cluster.client, "move", "copy", *words.split()]
    environment = {**move_environment(cluster), **(variables or {})}
    shown, answered = "", 0
    with subprocess.Popen(command, env=environment, stdin=terminal, stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        # The read fails once the program has ended.
        with contextlib.suppress(OSError):
            while select.select([keyboard], [], [], TIMEOUT_SECONDS)[0]:
                shown += os.read(keyboard, 4096).decode(errors="replace")
                if answered < min(shown.count("[y/N]"), len(answers)):
                    os.write(keyboard, f"{answers[answered]}\n".encode())
                    answered += 1
            process.kill()
    os.close(keyboard)
    return process.returncode, shown
