"""A cluster whose syncs can be held, and whose power can be cut."""

import random
import signal
from pathlib import Path

from observed import build_library
from processes import Scratch
from servers import VOTERS, Cluster

PAGE_BYTES = 4096
# They hold no data, and have no copies.
UNSYNCED_FILES = ("lock", "reserve")


class PoweredCluster(Cluster):
    def __init__(self, scratch: Scratch, programs: Path) -> None:
        self.library = build_library(scratch, "synced_copies")
        self.copies = [scratch.new_folder("synced") for _ in range(VOTERS)]
        super().__init__(scratch, programs / "apexkv")

    def node_environment(self, node: int) -> dict[str, str]:
        return {"LD_PRELOAD": self.library, "SYNCED_COPIES": str(self.copies[node])}

    def hold_large_syncs(self) -> None:
        for folder in self.copies:
            (folder / "hold").touch()

    def all_syncs_are_held(self) -> bool:
        return all((folder / "held").exists() for folder in self.copies)

    def release_syncs(self) -> None:
        for folder in self.copies:
            (folder / "hold").unlink(missing_ok=True)

    def cut_power(self, chance: random.Random) -> int:
        """Each node loses none, a few or half of its unsynced pages; file names stay. Returns the pages lost."""
        for node in self.nodes:
            node.child.send_signal(signal.SIGSTOP)
        for node in self.nodes:
            node.kill()
        lost = 0
        for folder, copies, share in zip(self.folders, self.copies, chance.sample([0, 0.01, 0.5], VOTERS), strict=True):
            for file in sorted(folder.iterdir()):
                if file.name not in UNSYNCED_FILES and file.suffix != ".tmp":
                    lost += lose_pages(file, copies / file.name, share, chance)
        return lost


def lose_pages(file: Path, copy: Path, share: float, chance: random.Random) -> int:
    lost = 0
    copy.touch()
    with file.open("r+b") as written, copy.open("rb") as synced:
        while page := written.read(PAGE_BYTES):
            before = synced.read(len(page)).ljust(len(page), b"\0")
            if page != before and chance.random() < share:
                written.seek(written.tell() - len(page))
                written.write(before)
                lost += 1
    return lost
