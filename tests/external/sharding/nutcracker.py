"""Checks README.md: runs its configuration of nutcracker over three clusters, each behind `apexkv proxy`."""

import hashlib
import signal
import time
from collections.abc import Sequence
from pathlib import Path

from processes import HOST, Failure, Scratch, require_programs
from resp import CLOSED, OK, Client, Reply, Status, is_error
from shard import SECRET, Shard, call, expect, pipeline, recipe

PAGE = Path(__file__).with_name("README.md")
KEYS = [f"key:{number}" for number in range(600)]
UNSUPPORTED = """
    MULTI | WATCH k | BLPOP k 1 | BRPOPLPUSH k l 1 | BZPOPMIN k 1 | XADD k * a 1 | XREAD STREAMS k 0 | PUBLISH c m | SUBSCRIBE c | SCAN 0
    | KEYS * | DBSIZE | FLUSHDB | RENAME k l | MSETNX k 1 | SELECT 0 | INFO | HELLO 3 | CLIENT SETNAME n | AUTH default secret
    | SCRIPT LOAD return | EVAL return 0 | EXPIRE k 1 NX | LMPOP 1 k LEFT
"""


def expect_error(found: Reply, code: str, what: str) -> None:
    if not is_error(found, code):
        raise Failure(f"{what}: expected the error {code}, found {found!r:.300}")


def own_keys(shard: Shard) -> list[str]:
    """Returns those of KEYS that this cluster has."""
    return [key for key, exists in zip(KEYS, pipeline(shard.port, [["EXISTS", key] for key in KEYS]), strict=True) if exists == 1]


def start_nutcracker(scratch: Scratch, shards: Sequence[Shard]) -> int:
    """Returns its port."""
    port, file = scratch.port(), scratch.new_folder("nutcracker") / "nutcracker.yml"
    settings = recipe(PAGE, "ketama").split("  servers:")[0].replace("127.0.0.1:6379", f"{HOST}:{port}").replace("SECRET", SECRET)
    file.write_text(settings + "  servers:\n" + "".join(f"    - {HOST}:{shard.port}:1 {shard.name}\n" for shard in shards))
    scratch.start(["nutcracker", "--conf-file", file, "--output", "/dev/stderr", "--stats-addr", HOST, "--stats-port", scratch.port()])
    scratch.wait_for("nutcracker", lambda: call(port, "PING") == Status("PONG"))
    return port


def check_commands(port: int, a: Shard, b: Shard) -> None:
    for address in (port, a.port):
        expect_error(pipeline(address, [["GET", "k"]], secret=None)[0], "NOAUTH", "a GET without a login")
    expect(call(port, "MSET", *(word for key in KEYS for word in (key, key))), OK, "MSET over both clusters")
    expect(call(port, "MGET", *KEYS), KEYS, "MGET over both clusters")
    in_a, in_b = own_keys(a), own_keys(b)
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
    """Increments a counter on one connection while leaders fail. Each increment must succeed, and count once."""
    burst = [["INCR", f"{{{own_keys(shard)[0]}}}counter"]] * 200
    with Client(port) as client:
        expect(client.pipeline([["AUTH", SECRET]]), [OK], "the login")
        for number, fault in enumerate([signal.SIGKILL, signal.SIGSTOP] * 3):
            leader = shard.leader()
            client.send(*burst)
            leader.child.send_signal(fault)
            started = time.monotonic()
            client.send(*burst)
            replies = [client.receive() for _ in 2 * burst]
            expect(replies, [number * len(replies) + at + 1 for at in range(len(replies))], f"the counter after {fault.name}")
            print(f"{fault.name} to the leader: no error, and a pause of {time.monotonic() - started:.2f} s")
            if fault == signal.SIGKILL:
                leader.kill()
                leader.start()
            else:
                leader.child.send_signal(signal.SIGCONT)
            shard.wait_ready()


def check_outage(port: int, up: Shard, down: Shard) -> None:
    served, unserved = own_keys(up)[0], own_keys(down)[0]
    down.nodes[0].kill()
    for _ in range(3):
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
        for key in own_keys(shard):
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
    expect((len(own_keys(new)), bool(moved)), (moved, True), "keys move only to the new cluster")
    expect(sum(len(own_keys(shard)) for shard in [*old, new]), len(KEYS), "each key is in one cluster")
    print(f"a third cluster: {moved} of {len(KEYS)} keys were absent until they were moved")


def check(scratch: Scratch, programs: Path) -> None:
    require_programs({"nutcracker": "apt-get install nutcracker, and put /usr/sbin in PATH"})
    a, b = Shard(scratch, programs, "a", 3), Shard(scratch, programs, "b", 1)
    port = start_nutcracker(scratch, [a, b])
    check_commands(port, a, b)
    check_node_failures(port, a)
    check_outage(port, a, b)
    check_growth(port, [a, b], Shard(scratch, programs, "c", 1))
