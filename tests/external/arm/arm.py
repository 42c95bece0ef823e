"""Runs the programs for aarch64 in an emulator: `make arm-test`.

It runs inside emulate.sh, with tests/bench, tests/client_port and tests/external/etcd in PYTHONPATH.
"""

import argparse
import time
from collections.abc import Callable
from pathlib import Path

import lua_replies
import mixed_cluster
from check import expect
from processes import Scratch, output, run_main, scratch_in
from rounds import folder


def expect_processor(programs: Path, processor: str) -> None:
    for name in ("apexkv", "apexkv-client", "apexkv-chaos"):
        expect(f"{name} is for {processor}", processor in output(["readelf", "--file-header", programs / name]), True)


def demo(scratch: Scratch, programs: Path) -> None:
    for flags in ([], ["--tls"]):
        print(output([programs / "apexkv-chaos", "demo", "--scratch-in", scratch.folder, *flags], timeout=600), flush=True)


def main() -> None:
    parts: dict[str, Callable[[Scratch], None]] = {
        "demo": lambda scratch: demo(scratch, options.arm),
        "lua": lambda scratch: lua_replies.run(scratch, options.arm),
        "mixed": lambda scratch: mixed_cluster.run(scratch, options.new, options.arm),
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="the programs for x86-64")
    parser.add_argument("--arm", type=folder, required=True, metavar="DIR", help="the programs for aarch64")
    parser.add_argument("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    parser.add_argument("--part", nargs="+", choices=parts, default=list(parts))
    options: argparse.Namespace = parser.parse_args()
    expect_processor(options.new, "X86-64")
    expect_processor(options.arm, "AArch64")
    for name in options.part:
        began = time.monotonic()
        with scratch_in(options.scratch_in) as scratch:
            parts[name](scratch)
        print(f"passed: {name}, in {time.monotonic() - began:.0f} s", flush=True)
    print("All parts have passed.")


if __name__ == "__main__":
    run_main(main)
