"""Checks README.md: runs its configuration of nutcracker and HAProxy over three clusters with TLS: `make sharding-test`.

It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
import hashlib
import json
import re
import secrets
import signal
import time
from collections.abc import Sequence
from pathlib import Path

from processes import HOST, Failure, Process, Scratch, output, require_programs, run_main, scratch_in
from resp import CLOSED, OK, Client, Reply, Status, is_error

PAGE = Path(__file__).with_name("README.md")
SECRET = secrets.token_hex(32)
KEYS = [f"key:{number}" for number in range(600)]
UNSUPPORTED = """
    MULTI | WATCH k | BLPOP k 1 | BRPOPLPUSH k l 1 | BZPOPMIN k 1 | XADD k * a 1 | XREAD STREAMS k 0 | PUBLISH c m | SUBSCRIBE c | SCAN 0
    | KEYS * | DBSIZE | FLUSHDB | RENAME k l | MSETNX k 1 | SELECT 0 | INFO | HELLO 3 | CLIENT SETNAME n | AUTH default secret
    | SCRIPT LOAD return | EVAL return 0 | EXPIRE k 1 NX | LMPOP 1 k LEFT
"""


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failure(f"{what}: expected {str(wanted)[:300]}, found {str(found)[:300]}")


def expect_error(found: Reply, code: str, what: str) -> None:
    if not is_error(found, code):
        raise Failure(f"{what}: expected the error {code}, found {found!r:.300}")


def from_page(language: str, end: str) -> str:
    """Returns the page's block of code in this language, up to the line that matches `end`."""
    found = re.search(rf"^```{language}\n(.*?)^{end}", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    if not found:
        raise Failure(f"{PAGE} has no block of {language} with a line that matches {end}")
    return found[1]


def pipeline(port: int, commands: Sequence[Sequence[str]], secret: str | None = SECRET) -> list[Reply]:
    """Logs in on a new connection, sends the commands at once, and returns their replies."""
    with Client(port) as client:
        if secret:
            expect(client.pipeline([["AUTH", secret]]), [OK], "the login")
        return client.pipeline(commands)


def call(port: int, *args: str) -> Reply:
    return pipeline(port, [args])[0]


class Shard:
    """A cluster with TLS and the user `default`, and its HAProxy, which listens on `port`."""

    def __init__(self, scratch: Scratch, programs: Path, name: str, size: int) -> None:
        self.scratch, self.name, self.port = scratch, name, scratch.port()
        folder, peers = scratch.new_folder(name), [f"localhost:{scratch.port()}" for _ in range(size)]
        certs, config = folder / "certs", from_page("haproxy", "listen") + f"listen {name}\n  bind {HOST}:{self.port}\n"
        output([programs / "apexkv", "certs", "--dir", certs, "nodes", *peers])
        self.nodes: list[Process] = []
        self.endpoints: list[str] = []
        for peer in peers:
            node, client, admin = peer.replace(":", "-"), f"{HOST}:{scratch.port()}", scratch.port()
            self.endpoints.append(client.replace(HOST, "localhost"))
            flags = ["--id", peer, "--peers", ",".join(peers), "--listen-client", client, "--advertise-client", self.endpoints[-1]]
            flags += ["--listen-admin", f"{HOST}:{admin}", "--data-dir", str(folder / node), "--tls-dir", str(certs / node)]
            self.nodes.append(scratch.start([programs / "apexkv", *flags]))
            config += f"  server {node} {client} port {admin} verifyhost localhost ca-file {certs}/ca.pem\n"
        self.client = [programs / "apexkv-client", "--endpoints", ",".join(self.endpoints), "--tls-dir", certs, "--user", "root"]
        self.client += ["--secret-file", certs / "root.secret"]
        (folder / "secret").write_text(SECRET)
        (folder / "haproxy.cfg").write_text(config)
        output([*self.client, "--timeout", "1m", "user", "add", "default", "--grant", "read-write:", "--secret-from", folder / "secret"])
        scratch.start(["haproxy", "-db", "-f", folder / "haproxy.cfg"])
        self.wait_ready()

    def wait_ready(self) -> None:
        def is_ready() -> bool:
            statuses = [json.loads(line) for line in output([*self.client, "-o", "json", "status"]).splitlines()]
            leaders = [status.get("node", {}).get("leader") for status in statuses]
            return len(leaders) == len(self.nodes) and all(leaders) and isinstance(call(self.port, "DBSIZE"), int)

        self.scratch.wait_for(f"the cluster {self.name}", is_ready)

    def leader(self) -> Process:
        return self.nodes[self.endpoints.index(json.loads(output([*self.client, "-o", "json", "set", "probe", ""]))["endpoint"])]

    def own_keys(self) -> list[str]:
        """Returns those of KEYS that this cluster has."""
        return [key for key, exists in zip(KEYS, pipeline(self.port, [["EXISTS", key] for key in KEYS]), strict=True) if exists == 1]


def start_nutcracker(scratch: Scratch, shards: Sequence[Shard]) -> int:
    """Returns its port."""
    port, file = scratch.port(), scratch.new_folder("nutcracker") / "nutcracker.yml"
    settings = from_page("yaml", "  servers:").replace("127.0.0.1:6379", f"{HOST}:{port}").replace("SECRET", SECRET)
    file.write_text(settings + "  servers:\n" + "".join(f"    - {HOST}:{shard.port}:1 {shard.name}\n" for shard in shards))
    scratch.start(["nutcracker", "--conf-file", file, "--output", "/dev/stderr", "--stats-addr", HOST, "--stats-port", scratch.port()])
    scratch.wait_for("nutcracker", lambda: call(port, "PING") == Status("PONG"))
    return port


def check_commands(port: int, a: Shard, b: Shard) -> None:
    for address in (port, a.port):
        expect_error(pipeline(address, [["GET", "k"]], secret=None)[0], "NOAUTH", "a GET without a login")
    expect(call(port, "MSET", *(word for key in KEYS for word in (key, key))), OK, "MSET over both clusters")
    expect(call(port, "MGET", *KEYS), KEYS, "MGET over both clusters")
    in_a, in_b = a.own_keys(), b.own_keys()
    expect(sorted(in_a + in_b), sorted(KEYS), "each key is in one cluster")
    print(f"{len(KEYS)} keys: {len(in_a)} in one cluster, {len(in_b)} in the other")
    tag_a, tag_b = f"{{{in_a[0]}}}", f"{{{in_b[0]}}}"
    script = "redis.call('set', KEYS[2], 'v') return redis.call('incr', KEYS[1])"
    steps: list[tuple[list[str], object]] = [
        (["SET", "ttl", "v", "EX", "1000"], OK),
        (["PERSIST", "ttl"], 1),
        (["HSET", "hash", "f", "v"], 1),
        (["ZADD", "sorted", "1", "m"], 1),
        (["RPUSH", f"{tag_a}list", "x", "y"], 2),
        (["LMOVE", f"{tag_a}list", f"{tag_a}moved", "LEFT", "LEFT"], "x"),
        (["LLEN", f"{tag_a}moved"], 1),
        (["EVAL", script, "2", f"{tag_a}n", f"{tag_a}set"], 1),
        (["GET", f"{tag_a}set"], "v"),
        (["EVALSHA", hashlib.sha1(script.encode()).hexdigest(), "2", f"{tag_a}n", f"{tag_a}set"], 2),
        (["SADD", f"{tag_a}s", "1"], 1),
        (["SADD", f"{tag_b}s", "2"], 1),
        # Without a common hash tag, the second key is missed or misplaced.
        (["SUNION", f"{tag_a}s", f"{tag_b}s"], ["1"]),
        (["EXISTS", f"{tag_a}s", f"{tag_b}s"], 1),
        (["LMOVE", f"{tag_a}list", f"{tag_b}moved", "LEFT", "LEFT"], "y"),
        (["LLEN", f"{tag_b}moved"], 0),
        (["EVAL", script, "2", f"{tag_a}n", f"{tag_b}set"], 3),
        (["GET", f"{tag_b}set"], None),
        (["COPY", f"{tag_a}set", f"{tag_b}copy"], 1),
        (["GET", f"{tag_b}copy"], None),
        (["DEL", f"{tag_a}s", f"{tag_b}s"], 2),
    ]
    for (args, wanted), found in zip(steps, pipeline(port, [args for args, _ in steps]), strict=True):
        expect(found, wanted, " ".join(args))
    for line in UNSUPPORTED.split("|"):
        expect(call(port, *line.split()), CLOSED, line.strip())
    print("the commands work, misplace keys or close the connection as documented")


def check_node_failures(port: int, shard: Shard) -> None:
    """Increments a counter in the cluster while its nodes fail. No confirmed increment may be lost, and none may count twice."""
    counter, value = f"{{{shard.own_keys()[0]}}}counter", 0
    attempts = 0

    def increment_after(what: str) -> None:
        nonlocal value, attempts
        started, errors = time.monotonic(), list[object]()

        def attempt() -> int:
            reply = call(port, "INCR", counter)
            if isinstance(reply, int):
                return reply
            errors.append(reply)
            return 0

        found = shard.scratch.wait_for(f"a write after {what}", attempt)
        # An increment that has failed at a paused node may take effect after the next one.
        attempts += 1 + len(errors)
        expect(value < found <= attempts, True, f"the counter went from {value} to {found}, after {attempts} attempts in all")
        print(f"{what}: the next write succeeded after {time.monotonic() - started:.2f} s and {len(errors)} errors", *set(errors))
        value = found

    increment_after("the start")
    # One of the three is the node that HAProxy uses.
    for what, node in [("the leader", shard.leader()), *((f"node {number}", node) for number, node in enumerate(shard.nodes))]:
        node.kill()
        increment_after(f"killing {what}")
        node.start()
        shard.wait_ready()
    for number, node in enumerate(shard.nodes):
        node.child.send_signal(signal.SIGSTOP)
        increment_after(f"pausing node {number}")
        node.child.send_signal(signal.SIGCONT)
        shard.wait_ready()


def check_outage(port: int, up: Shard, down: Shard) -> None:
    served, unserved = up.own_keys()[0], down.own_keys()[0]
    down.nodes[0].kill()
    for _ in range(5):
        expect_error(call(port, "SET", unserved, "changed"), "ERR", "a write to a cluster that is down")
    expect_error(call(port, "MSET", served, "half", unserved, "half"), "ERR", "an MSET over both clusters")
    expect(pipeline(port, [["GET", served], ["SET", served, served]]), ["half", OK], "its half in the other cluster")
    expect(call(up.port, "GET", unserved), None, "the key in the wrong cluster")
    down.nodes[0].start()
    down.scratch.wait_for("all keys after the outage", lambda: call(port, "MGET", *KEYS) == KEYS)
    print("a cluster that is down takes only its own keys with it")


def move_keys(port: int, old: Sequence[Shard]) -> int | None:
    """Follows the page's steps for a new cluster. Returns the number of moved keys, or None if an error has stopped the move."""
    moved = 0
    for shard in old:
        for key in shard.own_keys():
            exists = call(port, "EXISTS", key)
            if exists == 1:
                continue
            if exists != 0:
                return None
            value, ttl = pipeline(shard.port, [["GET", key], ["PTTL", key]])
            expiry = [] if ttl == -1 else ["PX", str(ttl)]
            if call(port, "SET", key, str(value), *expiry) != OK:
                return None
            expect(call(shard.port, "DEL", key), 1, "deleting the old copy")
            moved += 1
    return moved


def check_growth(old_port: int, old: Sequence[Shard], new: Shard) -> None:
    port = start_nutcracker(new.scratch, [*old, new])
    expect(move_keys(old_port, old), 0, "keys moved through a nutcracker with the old list")

    pipeline(new.port, [["SET", key, "stale"] for key in KEYS])
    expect(move_keys(port, old), 0, "keys moved to a cluster that has stale copies")
    expect("stale" in pipeline(port, [["GET", key] for key in KEYS]), True, "stale copies hide the current values")
    expect(call(new.port, "DEL", *KEYS), len(KEYS), "emptying the new cluster")

    new.nodes[0].kill()
    expect(move_keys(port, old), None, "a move to a cluster that is down")
    expect(call(old_port, "MGET", *KEYS), KEYS, "the old clusters after the failed moves")
    new.nodes[0].start()
    new.wait_ready()

    expiring = KEYS[::2]
    pipeline(old_port, [["EXPIRE", key, "3600"] for key in expiring])
    moved = move_keys(port, old)
    expect(move_keys(port, old), 0, "keys moved by a second run")
    expect(call(port, "MGET", *KEYS), KEYS, "the keys after the move")
    expect([key for key in KEYS if call(port, "TTL", key) != -1], expiring, "the keys with a TTL")
    expect((len(new.own_keys()), bool(moved)), (moved, True), "keys move only to the new cluster")
    expect(sum(len(shard.own_keys()) for shard in [*old, new]), len(KEYS), "each key is in one cluster")
    print(f"a third cluster: {moved} of {len(KEYS)} keys were absent until they were moved")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="directory of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default="target", help="directory for the data and the logs")
    options = parser.parse_args()
    programs = options.bin.resolve()
    proxies = {name: f"apt-get install {name}, and put /usr/sbin in PATH" for name in ("nutcracker", "haproxy")}
    require_programs({str(programs / "apexkv"): "make build", **proxies})
    with scratch_in(options.scratch_in) as scratch:
        a, b = Shard(scratch, programs, "a", 3), Shard(scratch, programs, "b", 1)
        port = start_nutcracker(scratch, [a, b])
        check_commands(port, a, b)
        check_node_failures(port, a)
        check_outage(port, a, b)
        check_growth(port, [a, b], Shard(scratch, programs, "c", 1))
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
