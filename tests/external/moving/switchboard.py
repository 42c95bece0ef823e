"""An address that leads to a server, and that a test can switch to another or make hang."""

import contextlib
import socket
import threading

from processes import HOST, TIMEOUT_SECONDS, Failure, Scratch

# A switchboard counts the bytes of values that consist of this text.
METERED = "metered."


def shut_down(*connections: socket.socket) -> None:
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)


class Switchboard:
    def __init__(self, scratch: Scratch, server: int) -> None:
        self.port = scratch.port()
        self.server = server
        self.lock = threading.Lock()
        self.connections: list[socket.socket] = []
        self.triggers: list[bytes] = []
        self.metered_bytes = 0
        self.is_holding = threading.Event()
        self.is_released = threading.Event()
        threading.Thread(target=self.accept, args=[socket.create_server((HOST, self.port))], daemon=True).start()
        # Otherwise the sockets of all cases pile up.
        scratch.port_claims.callback(self.switch, server)

    def switch(self, server: int) -> None:
        """Closes all connections, and leads new ones to `server`."""
        with self.lock:
            self.server = server
            shut_down(*self.connections)
            self.connections.clear()

    def hold_at(self, *triggers: bytes) -> None:
        """Once requests have contained these bytes in turn, holds back the last of those requests until `is_released`."""
        self.is_holding = threading.Event()
        self.is_released = threading.Event()
        self.triggers = list(triggers)

    def wait_holding(self) -> None:
        if not self.is_holding.wait(TIMEOUT_SECONDS):
            raise Failure(f"no request has contained {self.triggers}")

    def lose_reply(self) -> None:
        """Sends the request that is held back, after its client has been cut off."""
        with self.lock:
            shut_down(*self.connections[::2])
        self.is_released.set()

    def accept(self, listener: socket.socket) -> None:
        while True:
            client, _ = listener.accept()
            with self.lock:
                try:
                    server = socket.create_connection((HOST, self.server))
                except OSError:
                    client.close()
                    continue
                self.connections += [client, server]
            for sender, receiver in ((client, server), (server, client)):
                receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.carry, args=[sender, receiver, sender is client], daemon=True).start()

    def is_last_trigger(self, request: bytes) -> bool:
        with self.lock:
            if not self.triggers or self.triggers[0] not in request:
                return False
            del self.triggers[0]
            return not self.triggers

    def carry(self, sender: socket.socket, receiver: socket.socket, are_requests: bool) -> None:
        with contextlib.suppress(OSError):
            while data := sender.recv(1 << 20):
                if are_requests and self.is_last_trigger(data):
                    is_released = self.is_released
                    self.is_holding.set()
                    is_released.wait()
                self.metered_bytes += data.count(METERED.encode()) * len(METERED)
                receiver.sendall(data)
        shut_down(sender, receiver)
