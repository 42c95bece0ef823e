"""Runs `apexkv-client move`."""

import json
import os
import re
import subprocess

from measuring import Object
from processes import TIMEOUT_SECONDS, Failure, output
from stores import ApexKV


def move_environment(cluster: ApexKV) -> dict[str, str]:
    """Keeps the undo files in the scratch folder."""
    return {**os.environ, "XDG_STATE_HOME": str(cluster.scratch.folder), "TMPDIR": str(cluster.scratch.folder)}


def expect_move(cluster: ApexKV, words: str, code: int = 0, text: str = "") -> str:
    """Runs `move` to its end, and returns all that it printed."""
    command = [*cluster.client, "move", *words.split()]
    done = subprocess.run(command, env=move_environment(cluster), capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    printed = done.stdout + done.stderr
    if done.returncode != code or text not in printed:
        raise Failure(f"move {words} exited with {done.returncode}, not {code} with {text!r}: {printed}")
    return printed


def undo_commands(printed: str) -> list[str]:
    """The commands with which a move has said that its saved keys come back."""
    return list(dict.fromkeys(re.findall(r"^  (\S.*/undo-.*)$", printed, re.MULTILINE)))


def run_printed(cluster: ApexKV, command: str) -> str:
    return output(["env", f"XDG_STATE_HOME={cluster.scratch.folder}", f"TMPDIR={cluster.scratch.folder}", "sh", "-c", command])


class RunningMove:
    """A `move copy` that follows."""

    def __init__(self, cluster: ApexKV, words: str) -> None:
        self.scratch = cluster.scratch
        self.file = self.scratch.new_folder("move") / "cut-over"
        command = [*cluster.client, "move", "copy", *words.split(), "--cut-over-on", self.file]
        self.process = self.scratch.start(command, move_environment(cluster))

    def wait_printed(self, text: str, times: int = 1) -> None:
        self.scratch.wait_for(f"the move to print {text}", lambda: self.process.log.read_text().count(text) >= times)

    def following(self, times: int = 1) -> RunningMove:
        self.wait_printed('"following"', times)
        return self

    def expect_end(self, code: int, text: str) -> Object:
        """Returns the last result."""
        try:
            self.process.child.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failure(f"the move does not end: {self.process.log.read_text()}") from None
        self.process.kill()
        printed = self.process.log.read_text()
        if self.process.child.returncode != code or text not in printed:
            raise Failure(f"the move exited with {self.process.child.returncode}, not {code} with {text!r}: {printed}")
        result: Object = json.loads(printed.splitlines()[-1])
        return result

    def cut_over(self) -> float:
        """Returns the seconds that the tool reports for the cut-over."""
        self.file.touch()
        return float(self.expect_end(0, '"done"')["pause_ms"]) / 1000
