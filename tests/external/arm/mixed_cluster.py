"""A cluster whose nodes have different processors, and open each other's files.

A single node on x86-64 gets the same commands, and supplies the expected replies and data.
"""

import random
from pathlib import Path

from check import expect
from processes import Scratch, output
from resp import Request, array, ask, expect_equal
from stores import ApexKV

TIMEOUTS = ["--election-timeout", "3s", "--request-timeout", "1m"]
SMALL_LOG = ["--segment-bytes", "1MiB", "--retain-log-bytes", "1MiB"]
SCRIPT = "return redis.call('SET', KEYS[1], string.format('%x %.17g', -ARGV[1], ARGV[1] % 0.1) .. cmsgpack.pack(ARGV[1] / 3))"
# The entries between two state hashes.
CHECKPOINT_SPACING = 1024


def commands(step: int) -> list[Request]:
    """All types, with fractions and with bytes above 127."""
    generator = random.Random(step)
    name = generator.randbytes(8)
    number = repr(generator.uniform(0, 80))
    return [
        ["SET", name, generator.randbytes(100)],
        ["SET", f"large:{step % 10}", generator.randbytes(50_000)],
        ["INCRBYFLOAT", "sum", number],
        ["HINCRBYFLOAT", "hash", name, number],
        ["RPUSH", "list", name],
        ["SADD", "set", name],
        ["ZINCRBY", "scores", number, name[:1]],
        ["GEOADD", "places", number, number, name],
        ["XADD", "stream", f"{step}-1", name, number],
        ["PFADD", "visitors", name],
        ["PFCOUNT", "visitors"],
        ["BITFIELD", "bits", "INCRBY", "i8", step, -100],
        ["EVAL", SCRIPT, 1, f"script:{step}", number],
    ]


class MixedCluster(ApexKV):
    def __init__(self, scratch: Scratch, programs: dict[str, Path]) -> None:
        super().__init__(scratch, programs["x86-64"], flags=[*TIMEOUTS, *SMALL_LOG, "--log-format", "json"])
        self.programs = programs
        self.processors = ["x86-64"] * len(self.nodes)
        self.reference = ApexKV(scratch, programs["x86-64"], 1, flags=TIMEOUTS)
        self.steps = 0
        self.reference.wait_ready()
        self.wait_ready()

    def change_processor(self, node: int) -> None:
        """Kills the node. The server for the other processor checks its files, and starts on them."""
        self.nodes[node].kill()
        self.processors[node] = "aarch64" if self.processors[node] == "x86-64" else "x86-64"
        server = self.programs[self.processors[node]] / "apexkv"
        output([server, "check", self.folders[node]])
        self.nodes[node].command[0] = str(server)
        self.nodes[node].start()

    def lead_with(self, node: int) -> None:
        self.wait_ready()
        self.scratch.wait_for("the transfer", lambda: self.leads(node) or output([*self.client, "transfer", self.peers[node]]))
        self.scratch.wait_for("the new leader", lambda: self.leads(node))

    def write_through(self, node: int) -> None:
        """Writes until the nodes have a new state hash."""
        end = self.applied_index() + CHECKPOINT_SPACING
        while self.applied_index() < end:
            for _ in range(20):
                self.steps += 1
                for request in commands(self.steps):
                    expected = ask(self.reference.ports[0], array(request))
                    expect_equal(ask(self.ports[node], array(request)), expected, f"{request[0]!r} of step {self.steps}")

    def applied_index(self) -> int:
        return max(int(status["applied_index"]) for status in self.statuses())

    def state_hashes(self) -> list[str]:
        """Returns nothing until all nodes have a hash for the same entry."""
        newest = [status["state_hash"] for status in self.statuses() if status["state_hash"]]
        if len(newest) < len(self.nodes) or len({state["index"] for state in newest}) > 1:
            return []
        return [state["hash"] for state in newest]

    def expect_data(self, what: str, export: str) -> None:
        _header, *expected = output([*self.reference.client, "export"]).splitlines()
        _header, *found = export.splitlines()
        expect(f"{what} has the {len(expected)} expected lines", found == expected, True)


def check_each_leader(cluster: MixedCluster) -> None:
    for leader, follower in ((0, 1), (1, 0)):
        cluster.lead_with(leader)
        cluster.write_through(follower)
        hashes = cluster.scratch.wait_for("the state hashes", cluster.state_hashes)
        expect(f"nodes on {', '.join(cluster.processors)} have one state hash", len(set(hashes)), 1)
        client = cluster.programs[cluster.processors[follower]] / "apexkv-client"
        export = output([client, *cluster.client_flags, "--timeout", "1m", "export"])
        cluster.expect_data(f"the export of a leader on {cluster.processors[leader]}", export)


def check_snapshot(cluster: MixedCluster) -> None:
    """Node 1 misses more than the log that node 0 retains."""
    cluster.lead_with(0)
    receiver = cluster.nodes[1]
    receiver.kill()
    missed = cluster.applied_index() + 1

    def outgrow_log() -> bool:
        cluster.write_through(0)
        return all(status["first_index"] > missed for status in cluster.statuses())

    cluster.scratch.wait_for("a shorter log", outgrow_log, seconds=600)
    snapshots = receiver.log.read_text().count("snapshot_received")
    receiver.start()
    cluster.scratch.wait_for("the snapshot", lambda: receiver.log.read_text().count("snapshot_received") > snapshots)
    expect(f"a leader on {cluster.processors[0]} has sent a snapshot to {cluster.processors[1]}", cluster.leader(), 0)


def check_backup(cluster: MixedCluster) -> None:
    cluster.lead_with(0)
    writer, reader = cluster.processors[:2]
    backup = cluster.scratch.new_folder("backup") / "backup"
    output([cluster.programs[writer] / "apexkv-client", *cluster.client_flags, "--timeout", "1m", "backup", backup])
    cluster.expect_data(f"a backup from {writer}, read on {reader},", output([cluster.programs[reader] / "apexkv", "export", backup]))


def run(scratch: Scratch, native: Path, arm: Path) -> None:
    cluster = MixedCluster(scratch, {"x86-64": native, "aarch64": arm})
    cluster.write_through(0)
    for changing in ([0], [0, 1, 2]):
        for node in changing:
            cluster.change_processor(node)
        check_snapshot(cluster)
        check_each_leader(cluster)
        check_backup(cluster)
