"""The cluster of run.py."""

from pathlib import Path

from processes import Scratch
from stores import ApexKV, call


class Cluster(ApexKV):
    """Three nodes with default settings, a Sentinel port each, and redelivery of pops."""

    def __init__(self, scratch: Scratch, server: Path) -> None:
        super().__init__(scratch, server.parent, server=server, sentinels=True)
        self.wait_ready()
        scratch.wait_for("pop-redelivery", lambda: call(self.ports[0], [["CONFIG", "SET", "pop-redelivery", "yes"]]))

    def wait_ready(self) -> None:
        self.scratch.wait_for("all nodes to serve writes", lambda: all(call(port, [["SET", "ready", ""]]) for port in self.ports))

    def kill_leader(self) -> None:
        """Kills the leader, and restarts it once another node has taken over."""
        node = self.nodes[self.leader()]
        node.kill()
        self.leader()
        node.start()
        self.wait_ready()
