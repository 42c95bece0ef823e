"""Runs the recipes for several clusters, with TLS and killed leaders: `make sharding-test`.

It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
from pathlib import Path

import divided
import nutcracker
from processes import run_main, scratch_in

PARTS = {"nutcracker": nutcracker.check, "sidekiq": divided.check_sidekiq, "kubernetes": divided.check_kubernetes}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="directory of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default="target", help="directory for the data and the logs")
    parser.add_argument("--part", nargs="+", choices=PARTS, default=list(PARTS), help="the recipes to run")
    options = parser.parse_args()
    for part in options.part:
        with scratch_in(options.scratch_in) as scratch:
            PARTS[part](scratch, options.bin.resolve())
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
