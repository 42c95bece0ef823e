"""Relays between the nodes of a cluster, which can cut one node off from the others."""

import contextlib
import socket
import threading
from collections.abc import Collection

from processes import HOST


class Network:
    def __init__(self) -> None:
        self.healed = threading.Condition()
        self.isolated: int | None = None
        self.breaks_connections = False
        self.isolated_next: int | None = None
        self.bytes_left = 0

    def isolate(self, node: int) -> None:
        """Nothing reaches or leaves the node any more, and nobody is told."""
        with self.healed:
            self.isolated = node

    def isolate_after(self, node: int, relayed_bytes: int) -> None:
        """Isolates the node before more than this has passed, on all connections together."""
        with self.healed:
            self.isolated_next = node
            self.bytes_left = relayed_bytes

    def count(self, relayed_bytes: int) -> None:
        with self.healed:
            self.bytes_left -= relayed_bytes
            if self.isolated_next is not None and self.bytes_left < 0:
                self.isolated = self.isolated_next
                self.isolated_next = None

    def heal(self, breaks_connections: bool) -> None:
        """What was sent meanwhile arrives late, or is lost together with its connection."""
        with self.healed:
            self.isolated = None
            self.breaks_connections = breaks_connections
            self.healed.notify_all()

    def relay(self, port: int, target: int, nodes: Collection[int]) -> None:
        """Passes connections from `port` to the port `target`. They link `nodes`."""
        listener = socket.create_server((HOST, port))

        def accept() -> None:
            while True:
                caller, _ = listener.accept()
                threading.Thread(target=self.serve, args=(caller, target, nodes), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()

    def serve(self, caller: socket.socket, target: int, nodes: Collection[int]) -> None:
        with caller, contextlib.suppress(OSError), socket.create_connection((HOST, target)) as callee:
            replies = threading.Thread(target=self.copy, args=(callee, caller, nodes), daemon=True)
            replies.start()
            self.copy(caller, callee, nodes)
            replies.join()

    def copy(self, source: socket.socket, sink: socket.socket, nodes: Collection[int]) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                data = source.recv(1 << 16)
                self.count(len(data))
                survives = self.wait_for_passage(nodes)
                if not data or not survives:
                    break
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def wait_for_passage(self, nodes: Collection[int]) -> bool:
        """Waits while one of the nodes is cut off. Returns whether their connection has survived."""
        with self.healed:
            if self.isolated not in nodes:
                return True
            self.healed.wait()
            return not self.breaks_connections
