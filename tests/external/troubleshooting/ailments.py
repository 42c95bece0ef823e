"""Produces the lasting failures of docs/troubleshooting.md. Each function starts from a healthy cluster."""

import shutil
import struct
import threading
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from ailing import MIB, AilingCluster
from processes import HOST, Failure, Process, output
from replay import ROOT
from resp import Client, Connection

Producer = Callable[[AilingCluster], None]
WALL_CLOCK = "tests/cluster/harness/wall_clock.c"
SLOW_SYNC = "tests/bench/slow_sync.c"
DAY = 86_400


@dataclass(frozen=True)
class Ailment:
    produce: Producer
    # The problem that some node must report, if any, and a pattern for the output of `status`.
    cause: str
    words: str
    # The alert that must fire after `seconds`, without its prefix.
    alert: str
    seconds: int
    nodes: int


AILMENTS: dict[str, Ailment] = {}


def ailment(cause: str, words: str, alert: str, nodes: int = 1, seconds: int = 600) -> Callable[[Producer], Producer]:
    def register(produce: Producer) -> Producer:
        AILMENTS[produce.__name__] = Ailment(produce, cause, words, alert, seconds, nodes)
        return produce

    return register


def write_mib(cluster: AilingCluster, mib: int) -> None:
    for key in range(4 * mib):
        cluster.write(["SET", key, b"v" * (MIB // 4)])


# ---- limits ----


@ailment("disk", "disk is almost full", "NeedsAttention")
def filling_disk(cluster: AilingCluster) -> None:
    cluster.leave_free(0, 11)
    cluster.restart(0)


@ailment("disk", "disk is full, so it cannot accept writes", "NoRoom")
def full_disk(cluster: AilingCluster) -> None:
    cluster.leave_free(0, 0)
    cluster.restart(0, "--headroom-bytes", 0)
    cluster.load = lambda: cluster.attempt(0, ["RPUSH", "jobs", bytes(MIB // 2)])


@ailment("overload", "too few voters have disk space", "RefusesRequests", nodes=3)
def followers_in_headroom(cluster: AilingCluster) -> None:
    leader = cluster.leader()
    for node in {0, 1, 2} - {leader}:
        cluster.leave_free(node, 2)
        cluster.restart(node)
        cluster.scratch.wait_for("the follower", partial(cluster.fetch, node, "/readyz"))
    cluster.load = lambda: cluster.attempt(leader, ["SET", "key", "value"])


@ailment("index", "index of keys is full", "RefusesRequests")
def full_index(cluster: AilingCluster) -> None:
    cluster.write(*(["SET", f"{key:020000}", ""] for key in range(60)))
    cluster.restart(0, "--max-index-bytes", "1MiB")


@ailment("eviction", "evicts every cache entry at once", "NeedsAttention")
def crowded_cache(cluster: AilingCluster) -> None:
    cluster.write(["CONFIG", "SET", "maxmemory-policy", "volatile-ttl"], *(["SET", f"{key:020000}", ""] for key in range(60)))
    cluster.restart(0, "--max-index-bytes", cluster.statuses()[0]["index_bytes"] * 100 // 93)
    cluster.load = lambda: cluster.attempt(0, ["SETEX", "cached", 600, ""])


@ailment("memory", "of memory, above which", "NeedsAttention")
def short_memory(cluster: AilingCluster) -> None:
    cluster.write(*(["SET", f"{key:060000}", ""] for key in range(1000)))
    meminfo = cluster.scratch.folder / "meminfo"
    meminfo.write_text("".join(f"Mem{name}: {72 << 10} kB\n" for name in ("Total", "Free", "Available")))
    cluster.restart(0, LD_PRELOAD=cluster.library("tests/external/scale/small_memory.c"), MEMINFO_FILE=str(meminfo))


@ailment("leases", "leases and sessions", "NeedsAttention")
def many_leases(cluster: AilingCluster) -> None:
    # LEASE of the native protocol, and the length of its reply.
    grant = struct.pack("<BIIBQ", 0x0c, 0, 9, 1, 1000 * DAY)
    reply_bytes = 13
    # A connection gets one lease for each sync.
    connections = [cluster.cleanup.enter_context(Connection(cluster.ports[0])) for _ in range(200)]
    for _ in range(40):
        for connection in connections:
            connection.send(grant * 100)
        for connection in connections:
            if any(connection.read(100 * reply_bytes)[::reply_bytes]):
                raise Failure("a lease was refused")


@ailment("connections", "of at most 20 client connections", "ConnectionsNearlyUsedUp")
def many_clients(cluster: AilingCluster) -> None:
    cluster.restart(0, "--max-connections", 20)
    cluster.wait_healthy()
    for _ in range(16):
        cluster.cleanup.enter_context(Client(cluster.ports[0])).pipeline([["PING"]])


@ailment("read_only", "the cluster is read-only", "ReadOnly")
def fence(cluster: AilingCluster) -> None:
    cluster.write(["CONFIG", "SET", "read-only", "yes"])


@ailment("long_command", "EVAL of the user .* other clients up", "LongCommand")
def endless_script(cluster: AilingCluster) -> None:
    def run_script_beside_counter() -> None:
        script = threading.Thread(target=cluster.attempt, args=(0, ["EVAL", "while true do end", 0]))
        script.start()
        while script.is_alive():
            cluster.attempt(0, ["INCR", "counter"])

    cluster.restart(0, "--command-time", "4s")
    cluster.load = run_script_beside_counter


# ---- disks and data ----


@ailment("overload", "keep being refused, or time out", "RefusesRequests")
def timeouts(cluster: AilingCluster) -> None:
    cluster.restart(0, "--redis-timeout", "200ms", LD_PRELOAD=cluster.library(SLOW_SYNC), SYNC_US="500000")
    cluster.load = lambda: cluster.attempt(0, ["SET", "key", "value"])


@ailment("disk_stall", "writes need a voter that is stuck.*disk has not responded", "DiskHangs")
def hung_disk(cluster: AilingCluster) -> None:
    stall = cluster.scratch.folder / "stall"
    cluster.restart(0, LD_PRELOAD=cluster.library(SLOW_SYNC), SYNC_STALL_FILE=str(stall))
    cluster.wait_healthy()
    stall.touch()
    cluster.attempt(0, ["SET", "key", "value"])


@ailment("behind", "none may fail.*for the leader's snapshot", "NodeBehind", nodes=3)
def no_room_for_snapshot(cluster: AilingCluster) -> None:
    node = cluster.follower()
    cluster.leave_free(node, 8)
    write_mib(cluster, 24)
    cluster.scratch.wait_for("a short log", lambda: all(status["live_bytes"] > 17 * MIB for status in cluster.statuses()))
    cluster.restart(node)


@ailment("corruption", "found corrupt data", "Damage")
def corrupt_value(cluster: AilingCluster) -> None:
    value = b"a value that will rot"
    cluster.write(["SET", "key", value])
    for path in cluster.folders[0].iterdir():
        if (offset := path.read_bytes().find(value)) >= 0:
            with path.open("r+b") as file:
                file.seek(offset)
                file.write(b"A")
    cluster.load = lambda: cluster.attempt(0, ["GET", "key"])


@ailment("divergence", "hold different data", "Diverged", nodes=2)
def different_data(cluster: AilingCluster) -> None:
    """Removes a key from a hint file of node 0, as tests/cluster/disks/divergence.rs does."""
    cluster.write(["SET", "key", bytes(600 << 10)])
    written = max(status["last_index"] for status in cluster.statuses())
    cluster.write(["SET", "another key", bytes(600 << 10)])
    cluster.scratch.wait_for("a hint", lambda: cluster.statuses()[0]["hinted_index"] >= written)
    cluster.nodes[0].kill()
    for path in cluster.folders[0].glob("*.hint"):
        hint = bytearray(path.read_bytes())
        if hint.endswith(b"key"):
            del hint[-len("key") - 24 :]
            struct.pack_into("<Q", hint, 96, struct.unpack_from("<Q", hint, 96)[0] - 1)
            struct.pack_into("<I", hint, 12, zlib.crc32(hint[:12] + hint[16:]))
            path.write_bytes(hint)
    cluster.restart(0)
    cluster.expect_exit(0)
    cluster.load = lambda: cluster.attempt(1, *[["SET", "key", "value"]] * 200)


@ailment("link", "unreachable.*none may fail", "NodeDown", nodes=3)
def exit_for_different_data(cluster: AilingCluster) -> None:
    different_data(cluster)


@ailment("divergence", "none may fail.*log contradicts the leader's", "Diverged", nodes=3)
def restored_volumes(cluster: AilingCluster) -> None:
    """The node with the newest snapshot of its volume starts last."""
    last = cluster.leader()
    others = {0, 1, 2} - {last}
    copies = {node: cluster.copy_running(node) for node in others}
    for key in range(10):
        cluster.write(["SET", key, "value"])
    for process in cluster.nodes:
        process.kill()
    for node, copy in copies.items():
        cluster.restore_directory(node, copy)
        cluster.restart(node)
    cluster.write(["SET", "key", "value"])
    cluster.restart(last)


@ailment("link", "unreachable.*none may fail", "NodeDown", nodes=3)
def exit_for_failed_restart(cluster: AilingCluster) -> None:
    """A node must restart itself for a snapshot, but its program is no longer executable."""
    node = cluster.follower()
    process = cluster.nodes[node]
    process.kill()
    write_mib(cluster, 8)
    cluster.scratch.wait_for("a short log", lambda: all(status["live_bytes"] > 4 * MIB for status in cluster.statuses()))
    program = cluster.scratch.folder / "apexkv"
    shutil.copy(cluster.server, program)
    process.command[0] = str(program)
    process.start()
    program.chmod(0o600)
    cluster.expect_exit(node)
    cluster.scratch.wait_for("exit code 75", lambda: process.child.poll() == 75)


# ---- members and links ----


@ailment("link", "unreachable.*none may fail.*no link with", "NodeDown", nodes=3)
def exit_for_wrong_setting(cluster: AilingCluster) -> None:
    cluster.restart(0, "--max-connections", "many")
    cluster.expect_exit(0)


@ailment("majority", "nothing can be written.*Missing: ", "NoMajority", nodes=3)
def lost_majority(cluster: AilingCluster) -> None:
    cluster.nodes[0].kill()
    cluster.nodes[1].kill()


@ailment("leader", "knows no leader", "NoLeader", nodes=3)
def ring_of_one_way_links(cluster: AilingCluster) -> None:
    # The links break only after the restarts, because a node admits a restarted peer only if it can dial that peer.
    is_broken = False
    for node in range(3):
        cluster.filter_links(node, [(node + 1) % 3], lambda _: is_broken)
    cluster.wait_healthy()
    is_broken = True


@ailment("link", "none may fail.*no link to", "LinkMissing", nodes=3)
def one_way_link(cluster: AilingCluster) -> None:
    leader = cluster.leader()
    cluster.filter_links((leader + 1) % 3, [(leader + 2) % 3], lambda _: True)


@ailment("forwarding", "none may fail.*no forwarding link", "ForwardingBroken", nodes=3)
def blocked_forwarding(cluster: AilingCluster) -> None:
    # The feature bit of a forwarding link, in src/peers/wire/handshake.rs.
    cluster.filter_links(cluster.follower(), [cluster.leader()], lambda hello: any(byte & 2 for byte in hello[25:]))


@ailment("elections", "leader has changed", "LeaderChangesOften", nodes=3)
def frequent_elections(cluster: AilingCluster) -> None:
    for _ in range(5):
        cluster.run_client("--timeout", "30s", "transfer")
        cluster.wait_healthy()


@ailment("startup", "waiting", "NeedsAttention")
def absent_founder(cluster: AilingCluster) -> None:
    process = cluster.nodes[0]
    process.kill()
    shutil.rmtree(cluster.folders[0])
    process.command[process.command.index("--peers") + 1] += f",{HOST}:{cluster.scratch.port()}"
    process.start()


@ailment("link", "none may fail.*no link with", "MemberDisconnected", nodes=3)
def stale_directory(cluster: AilingCluster) -> None:
    node = cluster.follower()
    copy = cluster.copy_directory(node)
    cluster.restart(node)
    cluster.wait_healthy()
    cluster.restore_directory(node, copy)
    cluster.restart(node)
    cluster.expect_exit(node)


@ailment("two_clusters", "It waits, because another cluster", "TwoClusters", nodes=3)
def restored_member(cluster: AilingCluster) -> None:
    """One member of a healthy cluster is restored by mistake."""
    node = cluster.follower()
    restored = cluster.scratch.new_folder("restored")
    output([cluster.server, "restore", cluster.copy_directory(node), "--id", cluster.peers[node], "--data-dir", restored])
    cluster.restore_directory(node, restored)
    cluster.restart(node)


@ailment("clone", "refuses a clone of", "NeedsAttention", nodes=3)
def cloned_machine(cluster: AilingCluster) -> None:
    node = cluster.follower()
    cluster.start_clone(node, cluster.copy_running(node))


@ailment("link", "none may fail.*no link with", "MemberDisconnected", nodes=3)
def impersonated_peer(cluster: AilingCluster) -> None:
    """A clone takes the place of a stopped node, which then returns."""
    node = cluster.follower()
    clone = cluster.start_clone(node, cluster.copy_directory(node))
    cluster.scratch.wait_for("the clone's admission", lambda: cluster.fetch((node + 1) % 3, "/readyz?failure-tolerance=1"))
    clone.kill()
    cluster.restart(node)
    cluster.expect_exit(node)
    cluster.wait_logged((node + 1) % 3, "copy of")


@ailment("link", "none may fail.*no link", "MemberDisconnected", nodes=3)
def too_high_term(cluster: AilingCluster) -> None:
    """Raises the term in each slot of a node's hard state; see src/storage/files/slots.rs."""
    node = cluster.follower()
    cluster.nodes[node].kill()
    path = cluster.folders[node] / "hardstate"
    slots = bytearray(path.read_bytes())
    for at in range(0, len(slots), len(slots) // 4):
        struct.pack_into("<Q", slots, at + 48, 1 << 40)
        struct.pack_into("<I", slots, at + 36, zlib.crc32(slots[at : at + 36] + slots[at + 40 : at + 512]))
    path.write_bytes(slots)
    cluster.restart(node)
    cluster.wait_logged((node + 1) % 3, "cannot be beyond")


@ailment("banned_request", "a request that has crashed", "NeedsAttention", nodes=3)
def crashing_request(cluster: AilingCluster) -> None:
    node = cluster.follower()
    cluster.restart(node, APEXKV_TEST_CRASHES="1")
    cluster.wait_healthy()
    cluster.expect_exit(node)
    cluster.attempt(node, ["ECHO", "crash-by-panic"])


@ailment("feature_level", "lacks newer features", "FeatureLevelOld", seconds=DAY + 3600)
def unfinished_upgrade(cluster: AilingCluster) -> None:
    cluster.nodes[0].kill()
    shutil.rmtree(cluster.folders[0])
    output([cluster.server, "restore", ROOT / "tests/fixtures/0.1.0/backup", *cluster.nodes[0].command[1:]])
    cluster.restart(0)


# ---- clocks and certificates ----


@ailment("clock", "ahead of the majority", "NeedsAttention", nodes=3)
def wrong_clock(cluster: AilingCluster) -> None:
    cluster.restart(cluster.follower(), LD_PRELOAD=cluster.library(WALL_CLOCK), WALL_CLOCK_SECONDS="60")


@ailment("paused_ttls", "TTLs paused", "NeedsAttention")
def long_outage(cluster: AilingCluster) -> None:
    cluster.write(["SETEX", "token", 600, ""])
    cluster.restart(0, LD_PRELOAD=cluster.library(WALL_CLOCK), WALL_CLOCK_SECONDS=str(8 * DAY))


def use_tls(cluster: AilingCluster, ca_days: int, node_days: int, age_seconds: int = 0) -> None:
    """The certificate of node 0 lasts `node_days`, of which `age_seconds` have passed."""
    certs = cluster.scratch.new_folder("certs")
    folder = certs / cluster.peers[0].replace(":", "-")
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    files: list[object] = ["-keyout", certs / "ca.key", "-out", certs / "ca.pem"]
    output([*new, "-days", ca_days, "-subj", "/CN=company", *files, "-addext", "keyUsage=keyCertSign"])
    output([cluster.server, "certs", "--dir", certs, "nodes", *cluster.peers])
    files = ["-CA", certs / "ca.pem", "-CAkey", certs / "ca.key", "-keyout", folder / "node.key", "-out", folder / "node.pem"]
    extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=IP:{HOST}"]
    earlier = ["env", f"LD_PRELOAD={cluster.library(WALL_CLOCK)}", f"WALL_CLOCK_SECONDS={-age_seconds}"]
    output([*earlier, *new, "-days", node_days, "-subj", "/CN=node", *files, *extensions])
    cluster.certs = certs
    for node, peer in enumerate(cluster.peers):
        cluster.restart(node, "--tls-dir", certs / peer.replace(":", "-"))


@ailment("certificate", "Its certificate expires", "CertificateEnds")
def expiring_certificate(cluster: AilingCluster) -> None:
    use_tls(cluster, ca_days=365, node_days=2)


@ailment("certificate", "its CA expires", "CertificateEnds")
def expiring_ca(cluster: AilingCluster) -> None:
    use_tls(cluster, ca_days=2, node_days=365)


@ailment("", "certificate is refused: it has expired", "NodeDown", nodes=3)
def expired_certificate(cluster: AilingCluster) -> None:
    """The node keeps its links, but neither clients nor Prometheus can ask it for its problems."""
    use_tls(cluster, ca_days=365, node_days=1, age_seconds=DAY - 15)


# ---- the continuous backup ----


def start_and_kill_archiver(cluster: AilingCluster) -> Process:
    folder = cluster.scratch.folder / "archive"
    cluster.write(["SET", "key", "value"])
    archiver = cluster.scratch.start([*cluster.client, "backup", "--follow", folder])
    cluster.scratch.wait_for("the archiver", lambda: "apexkv_archive_gaps" in cluster.fetch(0, "/metrics"))
    cluster.scratch.wait_for("a full backup", lambda: output([cluster.server, "export", folder]))
    archiver.kill()
    return archiver


@ailment("archive", "continuous backup is .* behind", "ArchiveLags")
def dead_archiver(cluster: AilingCluster) -> None:
    start_and_kill_archiver(cluster)


@ailment("archive", "continuous backup has a gap", "ArchiveGap")
def late_archiver(cluster: AilingCluster) -> None:
    archiver = start_and_kill_archiver(cluster)
    cluster.healthy = cluster.scrape()
    cluster.restart(0, "--history-disk-bytes", 0)
    write_mib(cluster, 6)
    cluster.scratch.wait_for("a short log", lambda: cluster.statuses()[0]["live_bytes"] > MIB)
    archiver.start()
