#!/usr/bin/env python3
"""Moves a real Redis and a real etcd into three nodes and back, under applications and with faults. Run by `make move-test`."""

import argparse
import time
from collections.abc import Callable
from pathlib import Path

import etcd_moves
import mistakes
import queue_moves
import redis_moves
from generated import GeneratedMove
from plans import make_plan
from processes import Failure, require_programs, run_main, scratch_in
from stage import Stage

CASES = [*redis_moves.CASES, *queue_moves.CASES, *etcd_moves.CASES, *mistakes.CASES]
PARTS = {case.__name__.replace("_", "-"): case for case in CASES}
SEEDS = 88


def passes(options: argparse.Namespace, title: str, case: Callable[[Stage], None], nodes: int = 3) -> bool:
    print(title, flush=True)
    began = time.monotonic()
    try:
        with scratch_in(options.scratch_in) as scratch:
            case(Stage(scratch, options, nodes))
    except Failure as failure:
        print(f"  FAILED: {failure}", flush=True)
        return False
    print(f"  passed in {time.monotonic() - began:.0f} s", flush=True)
    return True


def seed_passes(options: argparse.Namespace, seed: int) -> bool:
    plan = make_plan(seed)
    return passes(options, f"generated: {plan}", lambda stage: GeneratedMove(stage, plan).run(), 3 if "kill_leader" in plan.events else 1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--part", nargs="+", choices=[*PARTS, "generated"], default=[*PARTS, "generated"])
    parser.add_argument("--seeds", type=int, nargs="+", default=range(SEEDS), help=f"of the generated moves; by default the first {SEEDS}")
    for program in ("redis-8", "valkey", "etcd", "etcdctl", "kube-apiserver"):
        parser.add_argument(f"--{program}", required=True, metavar="PROGRAM")
    options = parser.parse_args()
    require_programs({options.etcd: "apt-get install etcd-server, or set ETCD"})
    failed = []
    for name in options.part:
        if name == "generated":
            failed += [f"generated --seeds {seed}" for seed in options.seeds if not seed_passes(options, seed)]
        elif not passes(options, f"{name}: {PARTS[name].__doc__}", PARTS[name]):
            failed.append(name)
    if failed:
        raise Failure(f"these parts have failed: {', '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
