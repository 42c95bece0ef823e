"""The servers of run.py, and the faults that they suffer."""

import random
import signal
import time
from collections.abc import Sequence
from pathlib import Path

from network import Network
from processes import HOST, Failure, Scratch, output
from resp import call
from stores import ApexKV, Redis, info, slow_syncs

FAULTS = ("kill", "freeze", "partition")
VOTERS = 3
# A fault lasts until another node leads, and then up to this much longer.
LINGER_SECONDS = 0.3
# On a faster disk, few writes of a paced load would be in flight when a fault begins.
EXTRA_SYNC_MICROSECONDS = 2000


class Disks:
    """Slow disks that can stall, through a preloaded library."""

    def __init__(self, scratch: Scratch) -> None:
        self.folder = scratch.new_folder("disks")
        self.slow = slow_syncs(scratch, EXTRA_SYNC_MICROSECONDS)

    def stall_file(self, disk: int) -> Path:
        return self.folder / f"stall-{disk}"

    def environment(self, disk: int) -> dict[str, str]:
        return {**self.slow, "SYNC_STALL_FILE": str(self.stall_file(disk))}

    def stall(self, disks: Sequence[int], seconds: float) -> None:
        for disk in disks:
            self.stall_file(disk).touch()
        time.sleep(seconds)
        for disk in disks:
            self.stall_file(disk).unlink()


class Cluster(ApexKV):
    """Three voters, and perhaps a learner. Clients without Sentinel connect to the last node, `home`."""

    def __init__(self, scratch: Scratch, server: Path, learners: int = 0, flags: Sequence[str] = ()) -> None:
        self.network = Network()
        self.disks = Disks(scratch)
        nodes = VOTERS + learners
        self.home = nodes - 1
        super().__init__(scratch, server.parent, nodes, server=server, flags=flags, etcd_api=True, sentinels=True)
        self.wait_ready()

    def peer_flags(self, node: int) -> list[str]:
        flags = ["--peers", ",".join(self.peers[:VOTERS])]
        if node >= VOTERS:
            flags.append("--join=learner")
        for other, peer in enumerate(self.peers):
            if other != node:
                port = self.scratch.port()
                self.network.relay(port, int(peer.split(":")[1]), (node, other))
                flags += ["--dial", f"{peer}={HOST}:{port}"]
        return flags

    def node_environment(self, node: int) -> dict[str, str]:
        return self.disks.environment(node)

    def wait_ready(self) -> None:
        def all_serve() -> bool:
            return all(call(port, [["SET", "ready", ""]]) for port in self.ports)

        def all_have_caught_up() -> bool:
            return sum(status["applied_index"] >= newest for status in self.statuses()) == len(self.nodes)

        self.scratch.wait_for("all nodes to serve writes", all_serve)
        newest = max(status["applied_index"] for status in self.statuses())
        self.scratch.wait_for("all nodes to catch up", all_have_caught_up)

    def make_leader(self, node: int) -> None:
        if not self.leads(node):
            self.scratch.wait_for("a transfer", lambda: output([*self.client, "transfer", self.peers[node]]))

    def fail(self, node: int, fault: str, chance: random.Random) -> float:
        """Takes a voter out until another leads, and brings it back. Returns the seconds for which it was out."""
        process = self.nodes[node]
        started = time.monotonic()
        if fault == "kill":
            process.kill()
        elif fault == "freeze":
            process.child.send_signal(signal.SIGSTOP)
        else:
            self.network.isolate(node)
        others = [other for other in range(VOTERS) if other != node]
        self.scratch.wait_for("another leader", lambda: any(map(self.leads, others)))
        time.sleep(chance.uniform(0, LINGER_SECONDS))
        if fault == "kill":
            process.start()
        elif fault == "freeze":
            process.child.send_signal(signal.SIGCONT)
        else:
            self.network.heal(breaks_connections=chance.random() < 0.5)
        seconds = time.monotonic() - started
        self.wait_ready()
        return seconds


class RedisWithSentinel(Redis):
    """A primary, two replicas and three Sentinels, which give a primary up after 2 s instead of 30.

    With 0.5 s, two Sentinels sometimes promote a replica each, which loses seconds of writes.
    """

    def __init__(self, scratch: Scratch, dials_from: str = HOST) -> None:
        flags = ["--bind-source-addr", dials_from, "--replica-announce-ip", HOST]
        super().__init__(scratch, replicas=2, environment=Disks(scratch).environment(0), more_flags=flags)
        super().wait_ready()
        self.sentinel_ports = [scratch.port() for _ in range(3)]
        for port in self.sentinel_ports:
            settings = scratch.new_folder("sentinel") / "sentinel.conf"
            settings.write_text(
                f"bind {HOST}\n"
                f"port {port}\n"
                f"bind-source-addr {dials_from}\n"
                f"sentinel announce-ip {HOST}\n"
                f"sentinel monitor apexkv {HOST} {self.ports[0]} 2\n"
                "sentinel down-after-milliseconds apexkv 2000\n"
                "sentinel failover-timeout apexkv 5000\n"
            )
            scratch.start(["redis-server", settings, "--sentinel"])
        self.wait_ready()

    def sentinels_agree(self) -> bool:
        view = f"name=apexkv,status=ok,address={self.address(self.leader())},slaves=2,sentinels=3"
        return all(info(port)["master0"] == view for port in self.sentinel_ports)

    def wait_ready(self) -> None:
        commands = [["SET", "ready", ""], ["WAIT", "2", "100"]]
        self.scratch.wait_for("the replicas", lambda: int(call(self.ports[self.leader()], commands)) == 2)
        self.scratch.wait_for("the Sentinels", self.sentinels_agree)

    def hand_over(self, primary: int) -> None:
        """Pauses writes first. Otherwise the old primary would acknowledge writes that its successor never gets."""

        def begin_failover() -> str:
            call(self.ports[primary], [["CLIENT", "PAUSE", "60000", "WRITE"]])
            try:
                return call(self.sentinel_ports[0], [["SENTINEL", "FAILOVER", "apexkv"]])
            except Failure:
                call(self.ports[primary], [["CLIENT", "UNPAUSE"]])
                raise

        def all_name_successor() -> bool:
            return all(self.address(primary) not in info(port)["master0"] for port in self.sentinel_ports)

        self.scratch.wait_for("a failover", begin_failover)
        self.scratch.wait_for("the Sentinels to name the successor", all_name_successor)

    def restart(self, node: int, kills: bool) -> None:
        """The node returns as a replica. The Sentinels keep running."""
        process = self.nodes[node]
        if kills:
            process.kill()
        else:
            if self.leads(node):
                self.hand_over(node)
            process.stop()
        self.scratch.wait_for("the end of the failover", self.sentinels_agree)
        if "--replicaof" in process.command:
            del process.command[process.command.index("--replicaof") :]
        process.command += ["--replicaof", HOST, str(self.ports[self.leader()])]
        process.start()
        self.wait_ready()
