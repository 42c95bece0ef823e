"""Mistyped commands, and servers as people have them."""

import json
import signal
import stat
import urllib.request
from pathlib import Path

from keyspaces import RedisKeys
from moves import RunningMove, expect_move, run_printed, undo_commands
from processes import HOST, output
from resp import call
from stage import Application, Stage, require, run_redis
from stores import ApexKV, info, version
from switchboard import Switchboard
from terminal import copy_on_terminal

LIBRARY = "#!lua name=shop\nredis.register_function('price', function() return 7 end)"


def questions(stage: Stage) -> None:
    """A terminal is asked about each sign of a mistake. A script that has a terminal goes on."""
    port, _ = stage.start_redis()
    side = f"--from redis://{HOST}:{port}"
    run_redis(port, "SELECT 1; SET job 1")

    def expect(result: tuple[int, str], code: int, text: str) -> None:
        require(result[0] == code and text in result[1], f"the exit code is {code}, with {text!r}: {result}")

    expect(copy_on_terminal(stage.cluster, f"{side}/0", ["n"]), 1, "has keys in database 1")
    run_redis(port, "CONFIG SET maxmemory 5mb maxmemory-policy allkeys-lru")
    expect(copy_on_terminal(stage.cluster, side, [""]), 1, "may make it evict")
    run_redis(port, "CONFIG SET maxmemory 0")
    run_redis(stage.port, "SET order paid")
    expect(copy_on_terminal(stage.cluster, f"{side} --replace", ["n"]), 1, "deletes 1 key of database 0, such as the key 'order'")
    no_folder = dict.fromkeys(["XDG_STATE_HOME", "TMPDIR"], __file__)
    expect(copy_on_terminal(stage.cluster, f"{side} --replace", ["y", "n"], variables=no_folder), 1, "could not save the key 'order'")
    require(call(stage.port, [["KEYS", "*"]]) == "order", "a declined move leaves the keys, and no marker")
    expect(copy_on_terminal(stage.cluster, f"{side} --replace", ["y", "y"], variables=no_folder), 0, '"caveats":["--replace cannot')
    expect(copy_on_terminal(stage.cluster, f"{side} --replace --timeout 1s", []), 0, "in 12s without an answer")
    expect(copy_on_terminal(stage.cluster, f"{side} --replace --timeout 1s", [], typed_ahead="exit\n"), 0, "unless you press Ctrl-C")


def undo_with_login(stage: Stage) -> None:
    """The printed command brings back a database above 15, and a library. What cannot be saved is a caveat."""
    port, _ = stage.start_redis("--databases", 32, "--save", "3600 1")
    rights = "~* &* +@read +@connection +info +subscribe +eval_ro +function +config +del +@write +@transaction"
    run_redis(port, f"ACL SETUSER mover on >hidden {rights}; SELECT 20; SET far 1; SELECT 0; SET near 1")
    call(port, [["FUNCTION", "LOAD", LIBRARY], ["SET", "", "nameless"]])
    call(port, [["FUNCTION", "LOAD", LIBRARY.replace("shop", "huge").replace("price", "cost") + " " * 300_000]])
    run_redis(stage.port, "SET new 1")
    for scope, caveat in (("/20 --into-db 0", "it refuses BGSAVE"), ("", "could not save the key ''")):
        printed = expect_move(stage.cluster, f"copy --to redis://mover:hidden@{HOST}:{port}{scope} --replace")
        done = json.loads(next(line for line in printed.splitlines() if '"done"' in line))
        require(caveat in str(done["caveats"]) and "hidden" not in printed, f"there is a caveat, and no password: {printed}")
        require(stat.S_IMODE(Path(done["undo_file"]).stat().st_mode) == 0o600, "only its owner reads the file")
        (command,) = done["undo_commands"]
        run_printed(stage.cluster, f"APEXKV_FROM_PASSWORD=hidden {command}")
    require(run_redis(port, "EXISTS near; FCALL price 0; SELECT 20; EXISTS far") == b":1\r\n:7\r\n+OK\r\n:1\r\n", "all has come back")


def racing_cache_entry(stage: Stage) -> None:
    """ApexKV gets a string with a TTL without a WATCH. A write just before that transaction stands all the same."""
    other = ApexKV(stage.scratch, stage.options.new, 1)
    other.wait_ready()
    board = Switchboard(stage.scratch, other.ports[0])
    run_redis(stage.port, "SET session old EX 9000")
    move = RunningMove(stage.cluster, f"--to redis://{HOST}:{board.port} --replace").following()
    board.hold_at(b"racing")
    run_redis(stage.port, "SET session racing EX 9000")
    board.wait_holding()
    run_redis(other.ports[0], "SET session early")
    board.is_released.set()
    move.file.touch()
    move.expect_end(1, "too early")
    require(call(other.ports[0], [["GET", "session"]]) == "early", "the early write stands")


def running_save(stage: Stage) -> None:
    """A save that has begun before the move does not count, and an AOF that is never synced is rewritten."""
    run_redis(stage.port, "SET order paid")
    port, redis = stage.start_redis("--save", "3600 1", "--rdb-key-save-delay", 3_000_000)
    run_redis(port, "SET old 1; BGSAVE; CONFIG SET rdb-key-save-delay 0")
    expect_move(stage.cluster, f"copy --to redis://{HOST}:{port} --replace", 0, '"caveats":[]')
    redis.kill()
    redis.start()
    require(stage.scratch.wait_for("Redis", lambda: call(port, [["KEYS", "*"]])) == "order", "the file has the moved key")
    port, _ = stage.start_redis("--appendonly", "yes", "--appendfsync", "no")
    expect_move(stage.cluster, f"copy --to redis://{HOST}:{port}", 0, '"caveats":[]')
    require(info(port)["aof_rewrites"] == "1", "the AOF is rewritten")


def saved_source(stage: Stage) -> None:
    """A save resets the count of changes by which a copy without --cut-over-on notices writes."""
    port, _ = stage.start_redis()
    run_redis(port, "RPUSH jobs a; SAVE")
    board = Switchboard(stage.scratch, port)
    board.hold_at(b"LRANGE")
    tool = stage.scratch.start([*stage.cluster.client, "move", "copy", "--from", f"redis://{HOST}:{board.port}"])
    board.wait_holding()
    run_redis(port, "SET late 1; SAVE")
    board.is_released.set()
    stage.scratch.wait_for("the end", tool.has_finished)
    done = tool.log.read_text().splitlines()[-1]
    require("has saved during the copy" in done, f"the save is a caveat: {done}")


def replica_fences(stage: Stage) -> None:
    """A replica's address that leads to another server is a caveat. The way back unfences the replica of a restarted primary."""
    port, primary = stage.start_redis("--repl-diskless-sync-delay", 0)
    stranger, _ = stage.start_redis()
    replica, _ = stage.start_redis("--replicaof", HOST, port)
    hidden, _ = stage.start_redis("--replicaof", HOST, port, "--replica-announce-port", stranger)
    chained, _ = stage.start_redis("--replicaof", HOST, replica)

    def wait_linked() -> None:
        stage.scratch.wait_for("the replicas", lambda: len({info(server)["master_replid"] for server in (port, replica, hidden)}) == 1)

    def fences() -> list[str]:
        return [call(server, [["CONFIG", "GET", "min-replicas-to-write"]]).split()[1] for server in (replica, stranger)]

    wait_linked()
    stage.scratch.wait_for("the chain", lambda: info(replica)["connected_slaves"] == "1")
    move = RunningMove(stage.cluster, f"--from redis://{HOST}:{port}").following()
    move.file.touch()
    caveats = str(move.expect_end(0, '"done"')["caveats"])
    require(all(f"{other} is not fenced" in caveats for other in (stranger, chained)), f"unfenced replicas are caveats: {caveats}")
    require(fences() == ["99", "0"], "only the replica is fenced")
    primary.kill()
    primary.start()
    wait_linked()
    check = expect_move(stage.cluster, f"check --from redis://{HOST}:{port}")
    require(f"the replica {HOST}:{replica} is still fenced" in check, f"the check names the fenced replica: {check}")
    expect_move(stage.cluster, f"copy --to redis://{HOST}:{port}")
    require(fences() == ["0", "0"], "the replica is unfenced")


def traces_of_other_tools(stage: Stage) -> None:
    """`move check` announces the wait after `redis-cli --rdb`. Lifting a fence names the settings file that may have it."""
    settings = stage.scratch.new_folder("settings") / "redis.conf"
    settings.write_text("min-replicas-to-write 99\nrepl-diskless-sync-delay 0\n")
    port = stage.scratch.port()
    stage.scratch.start([stage.options.redis_8, settings, "--port", port, "--bind", HOST, "--dir", settings.parent])
    stage.scratch.wait_for("Redis", lambda: info(port))
    source = f"--from redis://{HOST}:{port}"
    require(f"its settings file {settings}" in expect_move(stage.cluster, f"unfence {source}"), "the settings file is named")
    require("--rdb" not in expect_move(stage.cluster, f"check {source}"), "no wait is announced without a backlog")
    output([Path(stage.options.redis_8).with_name("redis-cli"), "-p", port, "--rdb", settings.with_name("copy.rdb")])
    require("cuts over no sooner than" in expect_move(stage.cluster, f"check {source}"), "the wait is announced")


def misleading_addresses(stage: Stage) -> None:
    """Behind a tunnel or NAT, a replica may be listed with the address of its primary, or of another replica. Both are caveats."""
    port, _ = stage.start_redis("--repl-diskless-sync-delay", 0)
    replica, _ = stage.start_redis("--replicaof", HOST, port)
    for announced in (port, replica):
        stage.start_redis("--replicaof", HOST, port, "--replica-announce-port", announced)
    stage.scratch.wait_for("the replicas", lambda: str(info(port)).count("state=online") == 3)
    move = RunningMove(stage.cluster, f"--from redis://{HOST}:{port}").following()
    move.file.touch()
    caveats = str(move.expect_end(0, '"done"')["caveats"])
    require(f"{port} is not fenced" in caveats, f"the primary does not pass for its replica: {caveats}")
    require(f"several replicas as {HOST}:{replica}" in caveats, f"a shared address is a caveat: {caveats}")


def silent_replica(stage: Stage) -> None:
    """A listed replica that acknowledges nothing may have been promoted. A write while the tool waits for it is a caveat too."""
    port, _ = stage.start_redis("--repl-diskless-sync-delay", 0)
    _, replica = stage.start_redis("--replicaof", HOST, port)
    stage.scratch.wait_for("the replica", lambda: "online" in info(port).get("slave0", ""))
    replica.child.send_signal(signal.SIGSTOP)
    stage.scratch.wait_for("its silence", lambda: int(info(port)["slave0"].split("lag=")[1]) > 3)
    tool = stage.scratch.start([*stage.cluster.client, "move", "copy", "--from", f"redis://{HOST}:{port}", "--timeout", "1s"])
    stage.scratch.wait_for("the tool to wait", lambda: "for its return" in tool.log.read_text())
    run_redis(port, "SET late 1")
    stage.scratch.wait_for("the end", tool.has_finished)
    done = tool.log.read_text().splitlines()[-1]
    require("has lost its replica" in done and "after the last round" in done, f"both are caveats: {done}")


def overlapping_moves(stage: Stage) -> None:
    """A move takes over from a narrower one that is busy. A write during the save of an unfenced move is a caveat."""
    port, _ = stage.start_redis("--save", "3600 1")
    board = Switchboard(stage.scratch, port)
    url = f"redis://{HOST}:{board.port}"
    application = Application(stage.scratch, lambda _: run_redis(port, "INCR app:counter"))
    narrow = RunningMove(stage.cluster, f"--from {url} --prefix app:").following()
    for server in (port, stage.port):
        call(server, [["SELECT", 1], ["MSET", *range(6_000)]])
    expect_move(stage.cluster, f"copy --from {url} --replace")
    narrow.expect_end(1, "which marks this move")
    application.stop()
    move = RunningMove(stage.cluster, f"--to {url} --replace --no-fence").following()
    board.hold_at(b"BGSAVE")
    move.file.touch()
    board.wait_holding()
    run_redis(stage.port, "SET late 1")
    board.is_released.set()
    move.expect_end(0, "after the last round")


def self_signed_certificate(stage: Stage) -> None:
    """A self-signed certificate works if --from-cacert names that very certificate, until it expires."""
    folder = stage.scratch.new_folder("certificates")
    for name in ("own", "other"):
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=redis".split()
        output([*request, "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.pem"])
    output(["openssl", "x509", "-in", folder / "own.pem", "-signkey", folder / "own.key", "-days", 0, "-out", folder / "expired.pem"])
    tls_port = stage.scratch.port()
    files = ["--tls-cert-file", folder / "own.pem", "--tls-key-file", folder / "own.key"]
    port, _ = stage.start_redis("--tls-port", tls_port, "--tls-auth-clients", "no", *files)
    side = f"--from rediss://{HOST}:{tls_port} --from-cacert"
    expect_move(stage.cluster, f"copy {side} {folder}/own.pem")
    expect_move(stage.cluster, f"check {side} {folder}/other.pem", 4, "name a self-signed one in --from-cacert")
    leaf = ["openssl", "req", "-x509", "-key", folder / "own.key", "-subj", "/CN=leaf", "-addext", "basicConstraints=CA:FALSE"]
    for issuer, code in (([], 0), (["-CA", folder / "other.pem", "-CAkey", folder / "other.key"], 4)):
        bundle = folder / f"bundle-{code}.pem"
        bundle.write_text(output([*leaf, *issuer]) + (folder / "other.pem").read_text())
        run_redis(port, f"CONFIG SET tls-cert-file {bundle}")
        expect_move(stage.cluster, f"check {side} {bundle}", code, "one of the names" if code else "")
    run_redis(port, f"CONFIG SET tls-cert-file {folder}/expired.pem")
    stage.scratch.wait_for("the expiry", lambda: expect_move(stage.cluster, f"check {side} {folder}/expired.pem", 4, "certificate expired"))


def released_entries(stage: Stage) -> None:
    """An entry that XNACK has released can be claimed at once, and is a caveat. A Redis Cluster is no target."""
    port, _ = stage.start_redis(program=stage.options.redis_8)
    run_redis(port, "XADD jobs 1-1 a 1; XADD jobs 2-1 a 1; XGROUP CREATE jobs all 0; XREADGROUP GROUP all ann STREAMS jobs >")
    move = RunningMove(stage.cluster, f"--from redis://{HOST}:{port}").following()
    run_redis(port, "XNACK jobs all FAIL IDS 1 1-1; XNACK jobs all FATAL IDS 1 2-1")
    move.file.touch()
    move.expect_end(0, '"caveats":["consumer groups differ')
    require(call(stage.port, [["XAUTOCLAIM", "jobs", "all", "bob", 3_600_000, 0]]) == "0-0 1-1 a 1 2-1 a 1", "the entries can be claimed")
    shard, _ = stage.start_redis("--cluster-enabled", "yes", "--cluster-port", stage.scratch.port())
    expect_move(stage.cluster, f"copy --to redis://{HOST}:{shard}", 1, "name a Redis without cluster mode")


def etcd_v2_keys(stage: Stage) -> None:
    """`check` warns of v2 keys. A move of etcd's keys saves the collections and TTLs that it deletes in the cluster."""
    etcd = stage.start_etcd(1)
    etcd.nodes[0].kill()
    etcd.nodes[0].environment["ETCD_ENABLE_V2"] = "true"
    etcd.nodes[0].start()
    etcd.wait_ready()
    address = f"{HOST}:{etcd.etcd_ports[0]}"
    require("v2" not in expect_move(stage.cluster, f"check --from etcd://{address}"), "an empty v2 store is no warning")
    # Later releases have no v2 API.
    if version(stage.options.etcd).startswith(("3.4.", "3.5.")):
        request = urllib.request.Request(f"http://{address}/v2/keys/service/leader", b"value=a", method="PUT")
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
        expect_move(stage.cluster, f"check --from etcd://{address}", 0, "has keys of etcd's v2 API")

    stage.etcdctl(etcd.etcd_ports[0], "put pod 1")
    run_redis(stage.port, "RPUSH jobs a b; SET session a EX 9000")
    before = RedisKeys(stage.port).contents()
    (command,) = undo_commands(expect_move(stage.cluster, f"copy --from etcd://{address} --replace"))
    require(run_redis(stage.port, "DEL pod; DBSIZE") == b":1\r\n:0\r\n", "the move has replaced the keys")
    run_printed(stage.cluster, command)
    require(RedisKeys(stage.port).contents() == before, "the keys have come back")


CASES = [questions, undo_with_login, racing_cache_entry, running_save, replica_fences, silent_replica, overlapping_moves]
CASES += [traces_of_other_tools, saved_source, misleading_addresses, self_signed_certificate, released_entries, etcd_v2_keys]
