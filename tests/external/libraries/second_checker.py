"""Has Porcupine judge a history of the chaos tool, and the same history with one stale read."""

import json
from argparse import Namespace
from pathlib import Path

from measuring import Object
from processes import Failure, Scratch, output


def with_stale_read(history: list[Object]) -> list[Object]:
    """Lets an early read return a value that was replaced before the read began."""
    writes: dict[str, list[Object]] = {}
    for operation in sorted(history, key=lambda operation: operation["invoked"]):
        answer = operation["answer"] if isinstance(operation["answer"], dict) else {}
        earlier = writes.setdefault(operation["key"], [])
        if "written" in answer:
            earlier.append(operation)
        elif "found" in answer and len(earlier) > 1:
            old, new = earlier[0], earlier[-1]
            if old["returned"] < new["invoked"] and new["returned"] < operation["invoked"]:
                stale = {**operation, "answer": {"found": old["parameters"]["value"], "version": old["answer"]["written"]}}
                return [stale if other is operation else other for other in history]
    raise Failure("the history has no read after two writes")


def judge(scratch: Scratch, porcupine: Path, options: Namespace) -> bool:
    recorded = scratch.folder / "history.jsonl"
    flags = ["--duration", f"{30 * options.cycles}s", "--tls", "--scratch-in", scratch.folder, "--history", recorded]
    summary = output([options.bin / "apexkv-chaos", "run", *flags], timeout=None)
    print(*(line for line in summary.splitlines() if "seed" in line), sep="\n")
    history = [json.loads(line) for line in recorded.read_text().splitlines()]
    doctored = scratch.folder / "doctored.jsonl"
    doctored.write_text("".join(json.dumps(operation) + "\n" for operation in with_stale_read(history)))
    count, verdict = output([porcupine, recorded], timeout=None).split()
    _, doctored_verdict = output([porcupine, doctored], timeout=None).split()
    unanswered = sum(operation["answer"] is None for operation in history)
    print(f"Porcupine, on {int(count):,} operations with {unanswered} unanswered: {verdict}; with one stale read: {doctored_verdict}")
    return (verdict, doctored_verdict) == ("Ok", "Illegal")
