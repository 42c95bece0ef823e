"""Recipes for moving from Redis and etcd."""

import re

from processes import HOST, Failure
from recipe_machine import GOOD, NEWER, ROOT, Machine, contents, expect, expect_unchanged, recipe


def start_redis(machine: Machine, flags: str = "") -> tuple[str, str]:
    """Returns the redis-cli command for the new server, and the manual's command that imports from that server."""
    port = machine.scratch.port()
    redis = f"redis-cli -h {HOST} -p {port}"
    machine.start(f"redis-server --bind {HOST} --port {port} --save '' {flags}")
    machine.scratch.wait_for("Redis", lambda: "PONG" in machine.run(f"{redis} ping"))
    return redis, recipe("moving-from-redis.md", "import --from").replace("old.example:6379", f"{HOST}:{port}")


def move_to_and_from_redis(machine: Machine) -> None:
    redis, move = start_redis(machine)
    move_back = re.sub(r"redis-cli -h \S+", redis, recipe("moving-from-redis.md", "--pipe"))
    (machine.folder / "tests").symlink_to(ROOT / "tests")
    machine.run(move)
    expect(machine.keys(), GOOD, "the keys after an import from an empty Redis")
    machine.run(move_back)
    machine.node.kill()
    expect(machine.succeeds(f"export APEXKV_TIMEOUT=200ms\n{move_back}"), False, "success without a cluster")
    machine.replace_cluster()
    machine.run(move_back)
    machine.run(move)
    expect(machine.keys(), GOOD, "the keys that Redis has kept through a failed and an empty export")


def flush_after_rehearsal(machine: Machine) -> None:
    redis, move = start_redis(machine)
    flush = re.sub(r"REDISCLI_AUTH=.* --user root", "redis-cli -p 9001", recipe("moving-from-redis.md", "flushall"))
    flush = flush.replace("a.example", HOST).replace("9001", machine.address.split(":")[1])
    machine.run(f"{redis} -n 3 set deleted since\n{move}\n{redis} -n 3 del deleted")
    machine.run(f"{flush}\n{move}")
    expect(machine.keys(), {}, "the keys after the flush and an import from an empty Redis")
    machine.run(f"{redis} set bull:1 newer\n{move}")
    expect(machine.succeeds(flush), False, "success with only a stale backup")
    expect(machine.succeeds(flush.replace("rehearsal.backup", "missing/rehearsal.backup")), False, "success without a backup")
    expect(machine.keys(), NEWER, "the keys after the refusals")
    expect(machine.keys("apexkv export rehearsal.backup"), {**GOOD, "deleted": "since"}, "the flushed keys")


def printed_script(machine: Machine, source: str) -> str:
    printed = machine.run(f"! apexkv-client import {source} 2>&1")
    script = re.search(r"^\($.*^\)$", printed, re.DOTALL | re.MULTILINE)
    if not script:
        raise Failure(f"the import of {source} has printed no commands: {printed}")
    return script[0]


def import_through_server(machine: Machine, source: str, data_file: str) -> None:
    """Runs the script that `import` prints. `source` has the keys NEWER, in `data_file`. Both are in the folder `source`."""
    script = printed_script(machine, source)
    machine.store({"other": "kept"})
    before = machine.keys()
    machine.run("cp -a source intact")
    for cause in (f"truncate -s -5 {data_file}", f"truncate -s 0 {data_file}", f"rm {data_file}", "rm -r source"):
        machine.run(cause)
        files = contents(machine.folder / "source")
        has_succeeded = machine.succeeds(script)
        # To Redis, an empty AOF is valid.
        expect(has_succeeded, "-s 0" in cause and data_file.endswith(".aof"), f"success after {cause}")
        expect(machine.keys(), before, f"the keys after {cause}")
        expect(contents(machine.folder / "source"), files, f"the source after {cause}")
    machine.run("cp -aT intact source")
    files = contents(machine.folder / "source")
    expect(machine.succeeds(f"export TMPDIR=missing\n{script}"), False, "success without a temporary folder")
    machine.run(script)
    expect(machine.keys(), before | NEWER, "the imported keys")

    machine.store({"bull:1": "newest"})
    machine.run(f"apexkv-client backup before.backup\n{script}")
    expect(machine.keys(), before | NEWER, "the keys after an import of a stale file")
    expect(machine.keys("apexkv export before.backup")["bull:1"], "newest", "the value that the stale file has replaced")
    expect_unchanged(files, "the source")
    expect(list(machine.folder.glob("tmp.*")), [], "temporary folders that are left")


def write_redis_files(machine: Machine) -> None:
    machine.run("mkdir source")
    redis, _ = start_redis(machine, "--dir source --appendonly yes")
    machine.run(f"{redis} set bull:1 newer && {redis} shutdown save")


def import_rdb(machine: Machine) -> None:
    write_redis_files(machine)
    import_through_server(machine, "source/dump.rdb", "source/dump.rdb")


def import_aof_directory(machine: Machine) -> None:
    write_redis_files(machine)
    import_through_server(machine, "source", "source/appendonlydir/*.incr.aof")


def import_aof_file(machine: Machine) -> None:
    write_redis_files(machine)
    machine.run("mv source/appendonlydir/*.incr.aof source/appendonly.aof && rm -r source/appendonlydir")
    import_through_server(machine, "source/appendonly.aof", "source/appendonly.aof")


def import_etcd_snapshot(machine: Machine) -> None:
    clients, peers = (f"http://{HOST}:{machine.scratch.port()}" for _ in range(2))
    etcd = machine.start(f"etcd --listen-client-urls {clients} --advertise-client-urls {clients} --listen-peer-urls {peers}")
    machine.scratch.wait_for("etcd", lambda: machine.run(f"etcdctl --endpoints {clients} put bull:1 newer"))
    machine.run(f"mkdir source && etcdctl --endpoints {clients} snapshot save source/snapshot.db")
    etcd.kill()
    import_through_server(machine, "source/snapshot.db", "source/snapshot.db")


PACKAGES = {"redis-server": "redis-server", "redis-cli": "redis-tools", "etcd": "etcd-server", "etcdctl": "etcd-client"}
PROGRAMS = {program: f"apt-get install {package}" for program, package in PACKAGES.items()}
CASES = [move_to_and_from_redis, flush_after_rehearsal, import_rdb, import_aof_directory, import_aof_file, import_etcd_snapshot]
