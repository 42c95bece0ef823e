"""Produces each lasting failure of docs/troubleshooting.md on real nodes. Each must show in `status`, and fire an alert."""

import argparse
import contextlib
import re
import time
from pathlib import Path

from ailing import AilingCluster
from ailments import AILMENTS, Ailment
from processes import Failure, require_programs, run_main, scratch_in
from replay import ROOT, Scrape, expect_alert

# A failure must show in so many looks in a row. Nodes check themselves once a second.
LOOKS = 5
# A late backup takes two minutes to show.
TIMEOUT_SECONDS = 180


def observe(cluster: AilingCluster, ailment: Ailment) -> tuple[str, list[Scrape]]:
    """Waits until the failure shows steadily. Returns the last output of `status`, and the scrapes."""
    scrapes: list[Scrape] = []

    def look() -> str | None:
        time.sleep(1)
        cluster.load()
        status = cluster.run_client("--timeout", "2s", "status")
        scrapes.append(cluster.scrape())
        is_reported = any(value for series, value in scrapes[-1].values.items() if f'cause="{ailment.cause}"' in series)
        if (ailment.cause and not is_reported) or not re.search(ailment.words, status, re.DOTALL):
            scrapes.clear()
            raise Failure(f"status says\n{status}")
        return status if len(scrapes) == LOOKS else None

    return cluster.scratch.wait_for(f"the problem {ailment.cause} and `{ailment.words}`", look, TIMEOUT_SECONDS), scrapes


def check(ailment: Ailment, programs: Path, folder: Path) -> str:
    with scratch_in(folder) as scratch, contextlib.ExitStack() as cleanup:
        cluster = AilingCluster(scratch, programs, ailment.nodes, cleanup)
        ailment.produce(cluster)
        status, scrapes = observe(cluster, ailment)
        # Only the general alerts have a cause.
        selector = f'alertname="ApexKV{ailment.alert}",cause=~"{ailment.cause}|"'
        expect_alert(scratch.folder, cluster.healthy, scrapes, selector, ailment.seconds)
        return status


def check_coverage() -> None:
    manual = (ROOT / "docs/troubleshooting.md").read_text()
    table = manual.split("## Problems in the status")[1].split("\n## ")[0]
    named = set(re.findall(r"^\| `(\w+)` \|", table, re.MULTILINE) + re.findall(r"`ApexKV(\w+)`", manual))
    if missing := named - {name for ailment in AILMENTS.values() for name in (ailment.cause, ailment.alert)}:
        raise Failure(f"the manual names {', '.join(sorted(missing))}: add a function to ailments.py")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, help="the folder of a debug build; no other crashes on request")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--only", nargs="+", choices=AILMENTS, default=list(AILMENTS), metavar="NAME", help=", ".join(AILMENTS))
    parser.add_argument("--verbose", action="store_true", help="print the output of `status` for each failure")
    arguments = parser.parse_args()
    require_programs({"promtool": "apt-get install prometheus", "cc": "install GCC 16", "openssl": "apt-get install openssl"})
    check_coverage()
    failed = []
    for name in arguments.only:
        try:
            status = check(AILMENTS[name], arguments.bin.resolve(), arguments.scratch_in)
        except (Failure, OSError) as failure:
            print(f"FAILED {name}: {failure}", flush=True)
            failed.append(name)
            continue
        print(f"ok     {name}: {AILMENTS[name].cause}, {AILMENTS[name].alert}", flush=True)
        if arguments.verbose:
            print(status, flush=True)
    if failed:
        raise Failure(f"these have failed: {' '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
