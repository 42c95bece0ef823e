"""The drill of docs/backup.md: BullMQ under load, FLUSHALL, find the moment, undo it."""

import re
import shlex
from argparse import Namespace
from collections.abc import Sequence
from pathlib import Path

from processes import Failure, Scratch, output
from resp import call
from stores import ApexKV

HERE = Path(__file__).resolve().parent
BACKLOG = 3000


def commands_of_manual() -> list[str]:
    section = (HERE.parents[2] / "docs" / "backup.md").read_text().split("\n## Undo an accident\n")[1].split("\n## ")[0]
    return re.findall(r"^ *\$ (.*)", section, re.M)


def undo_flush(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    cluster = ApexKV(scratch, options.server.parent, server=options.server)
    cluster.wait_ready()
    port = cluster.ports[cluster.follower()]
    archive = scratch.folder / "archive"
    archiver = scratch.start([*cluster.client, "backup", "--follow", archive])
    scratch.wait_for("a base", lambda: "is complete" in archiver.log.read_text())

    def shell(command: str) -> str:
        settings = f"PATH={shlex.quote(str(options.server.parent))}:$PATH APEXKV_ENDPOINTS={cluster.address(0)}"
        command = command.replace("/var/lib/apexkv-archive", shlex.quote(str(archive))).replace("--database 3", "--database 0")
        return output(["bash", "-o", "pipefail", "-c", f"export {settings}; {command}"])

    def jobs(event: str) -> set[str]:
        return set(re.findall(rf"^{event} (\d+)\n", application.log.read_text(), re.M))

    application = scratch.start(["node", HERE / "bullmq_undo.js", port, "load"])
    scratch.wait_for("a backlog", lambda: jobs("done") and len(jobs("added") - jobs("done")) > BACKLOG)
    queued = jobs("added")
    call(port, [["FLUSHALL"]])
    scratch.wait_for("later jobs", lambda: len(jobs("added")) > len(queued) + 100)
    application.kill()
    lost = len(queued - jobs("done"))

    find, undo = commands_of_manual()
    burst = scratch.wait_for("the burst", lambda: re.search(r"before it: (--until \d+)", shell(find)))
    print(f"\n$ {find}\n{burst.string}{shell(re.sub(r'--until [0-9]+', burst[1], undo))}")
    application.command[-1] = "drain"
    application.start()
    scratch.wait_for("all jobs that were queued", lambda: queued <= jobs("done"), options.patience)
    if lost < BACKLOG // 2:
        raise Failure(f"the flush has cost only {lost} jobs")
    print(f"bullmq: FLUSHALL took {lost} of {len(queued)} jobs, and all of them ran after the undo")
    return True
