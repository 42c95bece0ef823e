"""A Redis client that never reconnects."""

import socket


class Redis:
    def __init__(self, port: int, host: str = "127.0.0.1", source: str = "") -> None:
        self.socket = socket.create_connection((host, port), 60, (source, 0))
        self.replies = self.socket.makefile("rb")

    def send(self, *words: str) -> None:
        request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        self.socket.sendall(request.encode())

    def call(self, *words: str) -> str:
        """Returns the first line of the reply, or nothing if the connection is lost."""
        try:
            self.send(*words)
            return self.replies.readline().decode().strip()
        except OSError:
            return ""


def fill(port: int) -> tuple[int, str]:
    """Writes up to 400 MiB of long keys. Returns the accepted MiB, and the first word of the last reply."""
    client = Redis(port)
    accepted = 0
    for batch in range(400):
        keys = [f"fill/{batch}/{number}/".ljust(32768, "k") for number in range(32)]
        reply = client.call("MSET", *(word for key in keys for word in (key, "v")))
        if not reply or reply.startswith("-OOM"):
            break
        if reply == "+OK":
            accepted += 1
    return accepted, reply.partition(" ")[0]
