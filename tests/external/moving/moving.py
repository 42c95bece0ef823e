#!/usr/bin/env python3
"""Moves a real Redis and a real etcd into three nodes and back, under applications and with faults. Run by `make move-test`."""

import argparse
import time
from pathlib import Path

import etcd_moves
import queue_moves
import redis_moves
from processes import Failure, require_programs, run_main, scratch_in
from stage import Stage

PARTS = {case.__name__.replace("_", "-"): case for case in [*redis_moves.CASES, *queue_moves.CASES, *etcd_moves.CASES]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=Path, required=True, help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, required=True)
    parser.add_argument("--part", nargs="+", choices=PARTS, default=list(PARTS))
    for program in ("redis-8", "etcd", "etcdctl", "kube-apiserver"):
        parser.add_argument(f"--{program}", required=True, metavar="PROGRAM")
    options = parser.parse_args()
    require_programs({options.etcd: "apt-get install etcd-server, or set ETCD"})
    failed = []
    for name in options.part:
        print(f"{name}: {PARTS[name].__doc__}", flush=True)
        began = time.monotonic()
        try:
            with scratch_in(options.scratch_in) as scratch:
                PARTS[name](Stage(scratch, options))
            print(f"  passed in {time.monotonic() - began:.0f} s", flush=True)
        except Failure as failure:
            print(f"  FAILED: {failure}", flush=True)
            failed.append(name)
    if failed:
        raise Failure(f"these parts have failed: {' '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
