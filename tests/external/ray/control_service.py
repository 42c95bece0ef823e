"""Runs Ray's control service through `apexkv proxy`, and kills each node in turn while it leads: `make ray-test`.

That target gives this script a network with only loopback, and its own process ids, so no process of Ray remains.
"""

import argparse
import os
import shutil
import socket
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest import mock

from deployment import Access, Deployment
from processes import HOST, TIMEOUT_SECONDS, Failure, output, run_main, scratch_in
from resp import call
from rounds import folder

WRITES_PER_STEP = 10
TABLE = "RAYdefault@KV"


class Counter:
    def __init__(self) -> None:
        self.value = 0

    def increment(self) -> int:
        self.value += 1
        return self.value


def start_ray(port: int, logs: str) -> Any:
    # Ray writes a token into the home folder.
    os.environ["HOME"] = logs
    os.environ["RAY_REDIS_ADDRESS"] = f"{HOST}:{port}"
    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    # Ray then takes the loopback address, instead of looking for a route to the internet.
    os.environ["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"
    ray = import_module("ray")
    # Despite include_dashboard=False, Ray would start the dashboard's process, which probes the metadata addresses of clouds.
    with mock.patch("ray._private.node.Node.start_api_server"):
        ray.init(address="local", include_dashboard=False, num_cpus=1, num_gpus=0, object_store_memory=100 << 20, _temp_dir=logs)
    return ray


def kill_each_node(ray: Any, cluster: Deployment) -> None:
    store = import_module("ray.experimental.internal_kv")
    service = ray._private.worker.global_worker.node.all_processes["gcs_server"][0].process
    written: list[str] = []
    is_done = threading.Event()

    def write() -> None:
        while not is_done.is_set():
            key = f"written:{len(written)}"
            if store._internal_kv_put(key, "value", overwrite=False):
                raise Failure(f"the write of {key} has run twice")
            written.append(key)

    def expect_writes() -> None:
        goal = len(written) + WRITES_PER_STEP
        cluster.scratch.wait_for("Ray's writes", lambda: len(written) >= goal or writer.done() or service.poll() is not None)
        if service.poll() is not None:
            raise Failure(f"the control service has exited with code {service.returncode}")
        if writer.done():
            writer.result()

    actor = ray.remote(Counter)
    first = actor.remote()
    ray.get(first.increment.remote(), timeout=TIMEOUT_SECONDS)
    writer = ThreadPoolExecutor().submit(write)
    try:
        for node, process in enumerate(cluster.nodes):
            if not cluster.leads(node):
                cluster.scratch.wait_for("a transfer", partial(output, [*cluster.client, "transfer", cluster.peers[node]]))
            expect_writes()
            process.kill()
            expect_writes()
            process.start()
            cluster.wait_ready()
            print(f"ok: the control service outlives node {node}", flush=True)
    finally:
        is_done.set()
    writer.result(TIMEOUT_SECONDS)

    second = actor.remote()
    counts = ray.get([first.increment.remote(), second.increment.remote()], timeout=TIMEOUT_SECONDS)
    if counts != [2, 1]:
        raise Failure(f"the old actor and a new one count {counts}, instead of [2, 1]")
    if lost := set(written) - set(call(cluster.ports[cluster.leader()], [["HKEYS", TABLE]]).split()):
        raise Failure(f"the cluster lacks {len(lost)} of Ray's {len(written)} writes")
    print(f"ok: the old actor and a new one run, and the cluster has all {len(written)} writes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--new", type=folder, required=True, metavar="DIR", help="folder of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the servers' data")
    parser.add_argument("--without-proxy", action="store_true", help="connect Ray to the leader, as a control that must fail")
    options = parser.parse_args()
    if os.getpid() != 1 or [name for _, name in socket.if_nameindex()] != ["lo"]:
        raise Failure("Ray must have only loopback, and its own process ids: run make ray-test")
    output(["ip", "link", "set", "lo", "up"])
    # Ray's sockets need a short path.
    logs = tempfile.mkdtemp(prefix="ray-")
    print(f"After a failure, Ray's logs remain in {logs}", flush=True)
    with scratch_in(options.scratch_in) as scratch:
        cluster = Deployment(scratch, options.new / "apexkv", Access.OPEN)
        port = scratch.port()
        cluster.start_proxy(port)
        ray = start_ray(cluster.ports[cluster.leader()] if options.without_proxy else port, logs)
        kill_each_node(ray, cluster)
        ray.shutdown()
    shutil.rmtree(logs, ignore_errors=True)


if __name__ == "__main__":
    run_main(main)
