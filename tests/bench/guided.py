#!/usr/bin/env python3
"""Builds the server with profile-guided optimisation: `make build-guided`.

It builds a server that counts its branches, runs a mixed load on three such nodes, and builds the server again with the counts.
"""

import argparse
import os
import subprocess
from pathlib import Path

import command_costs
import command_rows
from processes import Failure, output, require_programs, run_main, scratch_in
from rounds import folder
from stores import ApexKV

REQUESTS = [("redis", name) for name in ("set", "get", "incr", "lpush", "rpop", "hset", "zadd", "eval-sha", "mixed")]
REQUESTS += [("native", "set"), ("native", "get")]
# Connections, the depth of their pipelines, and whether Redis clients go through a follower.
SHAPES = [(1, 1, False), (64, 1, False), (8, 64, False), (16, 4, True)]
# The other rows of `make bench-commands` show the gain of commands that the training lacks.
ROWS = command_rows.ROWS[::2]
PIPELINES_PER_ROW = 20


def build_server(flag: str) -> None:
    wrapper = Path(__file__).resolve().with_name("guided-rustc")
    environment = {**os.environ, "RUSTC_WORKSPACE_WRAPPER": str(wrapper), "APEXKV_PROFILE_FLAG": flag}
    command = [os.environ.get("CARGO", "cargo"), "build", "--release", "--workspace", "--bin", "apexkv"]
    if subprocess.run(command, env=environment).returncode != 0:
        raise Failure("the server does not compile")


def send_requests(cluster: ApexKV, load: Path) -> None:
    for protocol, request in REQUESTS:
        for connections, depth, is_forwarded in SHAPES:
            leader = cluster.address(cluster.leader())
            address = cluster.address(cluster.follower()) if is_forwarded and protocol == "redis" else leader
            flags = ["--address", address, "--leader", leader, "--pids", cluster.pids(), "--time", "0.5s"]
            flags += ["--protocol", protocol, "--request", request, "--connections", str(connections), "--depth", str(depth)]
            output([load, "throughput", *flags])


def send_rows(cluster: ApexKV) -> None:
    # The rows go to the first node.
    if cluster.leader() != 0:
        output([*cluster.client, "transfer", cluster.peers[0]])
    server = command_costs.ApexKV(cluster)
    for row in ROWS:
        server.prepare(row)
        pipelines = []
        for first in range(0, PIPELINES_PER_ROW * row.depth, row.depth):
            commands = [command for step in range(first, first + row.depth) for command in row.step(step)]
            pipelines.append(command_costs.encode(commands))
        server.run(row, pipelines)
    for link in (server.link, *server.listeners):
        link.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="the folder of apexkv-client and load")
    parser.add_argument("--server", type=Path, required=True, metavar="FILE", help="where cargo puts the server")
    parser.add_argument("--profdata", required=True, metavar="PROGRAM", help="the llvm-profdata of rustc's version of LLVM")
    parser.add_argument("--scratch-in", type=Path, required=True, metavar="DIR", help="where the nodes keep their data")
    options = parser.parse_args()
    require_programs({options.profdata: "rustup component add llvm-tools"})
    server = options.server.resolve()
    profile = server.with_suffix(".profdata")
    build_server("-Cprofile-generate")
    with scratch_in(options.scratch_in) as scratch:
        os.environ["LLVM_PROFILE_FILE"] = str(scratch.folder.resolve() / "%p.profraw")
        cluster = ApexKV(scratch, options.new, server=server, flags=["--request-timeout", "30s", "--election-timeout", "2s"])
        cluster.wait_ready()
        send_requests(cluster, options.new / "load")
        send_rows(cluster)
        # Only an orderly exit writes the counts.
        for node in cluster.nodes:
            node.stop()
        counts = [file for file in scratch.folder.glob("*.profraw") if file.stat().st_size]
        if len(counts) < len(cluster.nodes):
            raise Failure("a node has not written its counts; try again on a less busy machine")
        output([options.profdata, "merge", "-o", profile, *counts])
    build_server(f"-Cprofile-use={profile}")


if __name__ == "__main__":
    run_main(main)
