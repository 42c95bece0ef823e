"""Times a lone upload of 64 MiB over a link with a long round trip, on two builds in turn: `make bench-upload`.

A relay of TCP would hide the receive window, so the delay is in a TUN device. This needs a network namespace of its own.
"""

import argparse
import fcntl
import os
import queue
import socket
import statistics
import struct
import threading
import time
from pathlib import Path

from processes import Failure, Scratch, output, run_main, scratch_in
from resp import command

# A packet to the far address returns from there, with both addresses swapped. That changes no checksum.
NEAR, FAR = "192.0.2.1", "192.0.2.2"
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
MTU = 9000
VALUE_BYTES = 64 << 20
ROUNDS = 5


def open_link(delay_seconds: float) -> None:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"slow", IFF_TUN | IFF_NO_PI))
    output(["ip", "address", "add", f"{NEAR}/24", "dev", "slow"])
    output(["ip", "link", "set", "slow", "mtu", MTU, "txqueuelen", 10_000, "up"])
    under_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def take() -> None:
        while packet := os.read(device, MTU):
            under_way.put((time.monotonic() + delay_seconds, packet[:12] + packet[16:20] + packet[12:16] + packet[20:]))

    def deliver() -> None:
        while True:
            due, packet = under_way.get()
            time.sleep(max(due - time.monotonic(), 0))
            os.write(device, packet)

    for work in (take, deliver):
        threading.Thread(target=work, daemon=True).start()


def start_node(scratch: Scratch, programs: Path) -> int:
    peer, port, admin = (scratch.port() for _ in range(3))
    addresses = ["--id", f"127.0.0.1:{peer}", "--listen-client", f"0.0.0.0:{port}", "--listen-admin", f"127.0.0.1:{admin}"]
    scratch.start([programs / "apexkv", *addresses, "--insecure", "--max-value-bytes", "64MiB", "--data-dir", scratch.new_folder("node")])
    output([programs / "apexkv-client", "--endpoints", f"127.0.0.1:{port}", "--timeout", "1m", "set", "ready", "yes"])
    return port


def time_upload(port: int, request: bytes) -> float:
    with socket.create_connection((FAR, port)) as client:
        began = time.monotonic()
        client.sendall(request)
        if (reply := client.recv(200)) != b"+OK\r\n":
            raise Failure(f"the upload has failed: {reply!r}")
        return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", type=Path, required=True, metavar="DIR", help="folder of the programs to compare with")
    parser.add_argument("--new", type=Path, required=True, metavar="DIR", help="folder of the programs to measure")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR", help="for the nodes' data")
    parser.add_argument("--round-trip-ms", type=int, default=40)
    options = parser.parse_args()
    open_link(options.round_trip_ms / 2000)
    request = command("SET upload", b"v" * VALUE_BYTES)
    with scratch_in(options.scratch_in) as scratch:
        ports = [start_node(scratch, programs) for programs in (options.old, options.new)]
        rounds = [[time_upload(port, request) for port in ports] for _ in range(ROUNDS)]
    for name, times in zip(("old", "new"), zip(*rounds, strict=True), strict=True):
        print(f"{name}: {statistics.median(times):.2f} s, from {min(times):.2f} to {max(times):.2f}")


if __name__ == "__main__":
    run_main(main)
