"""Moves from and to a real Redis, with faults."""

import signal
import time

from moves import RunningMove, expect_move
from processes import HOST
from resp import ask, command, exchange, script, strings
from stage import Application, Stage, require, run_redis
from switchboard import Switchboard

RAISES_FENCE = b"SET\r\n$21\r\nmin-replicas-to-write"


def is_fenced(port: int) -> bool:
    return exchange(port, command("DEL absent")).startswith((b"-NOREPLICAS", b"-READONLY"))


def fill(port: int, keys: int, name_bytes: int = 0) -> None:
    ask(port, script(f"for n = 1, {keys} do redis.call('SET', string.rep('k', {name_bytes}) .. 'key:' .. n, n) end"))


def redis_kills(stage: Stage) -> None:
    """The tool is killed in each phase, and is stuck and interrupted while Redis is fenced."""
    port, _ = stage.start_redis()
    fill(port, 10_000)
    board = Switchboard(stage.scratch, port)
    side = f"--from redis://{HOST}:{board.port}"
    application = Application(stage.scratch, lambda number: run_redis(port, f"SET write:{number} 1"))

    def hold_last_round(flags: str) -> RunningMove:
        move = RunningMove(stage.cluster, f"{side} --replace {flags}").following()
        application.wait_for_writes()
        board.hold_at(RAISES_FENCE, b"commandstats")
        move.file.touch()
        board.wait_holding()
        return move

    board.hold_at(b"STRLEN", b"STRLEN", b"STRLEN")
    move = RunningMove(stage.cluster, side)
    board.wait_holding()
    move.process.kill()
    expect_move(stage.cluster, f"copy {side}", 1, "is still in charge")
    RunningMove(stage.cluster, f"{side} --replace").following().process.kill()
    run_redis(port, "DEL key:1")

    hold_last_round("--max-pause 10m").process.kill()
    require(is_fenced(port), "the fence outlasts the tool")
    expect_move(stage.cluster, f"copy {side}", 1, "move unfence --from")
    move = hold_last_round("--max-pause 10m")
    move.process.child.send_signal(signal.SIGINT)
    application.wait_for_writes()
    board.is_released.set()
    move.expect_end(130, "is still in charge")

    move = hold_last_round("--max-pause 1s")
    application.wait_for_writes()
    board.is_released.set()
    move.expect_end(0, "the source takes writes again")
    application.stop()
    copied = {int(name[6:]) for name in strings(run_redis(stage.port, "KEYS write:*"))}
    require(copied == set(application.acknowledged), "the cluster has exactly the acknowledged writes")
    expect_move(stage.cluster, f"verify {side}")


def redis_suspended_tool(stage: Stage) -> None:
    """A tool that wakes up after another has finished the move neither writes nor lifts the fence."""
    port, _ = stage.start_redis()
    run_redis(port, "SET key old")
    board = Switchboard(stage.scratch, port)
    suspended = RunningMove(stage.cluster, f"--from redis://{HOST}:{board.port}").following()
    board.hold_at(RAISES_FENCE, b"commandstats")
    suspended.file.touch()
    board.wait_holding()
    suspended.process.child.send_signal(signal.SIGSTOP)
    RunningMove(stage.cluster, f"--from redis://{HOST}:{port} --replace").following().cut_over()
    run_redis(stage.port, "SET key new")
    # The suspension must outlast the default of --max-pause.
    time.sleep(5)
    board.is_released.set()
    suspended.process.child.send_signal(signal.SIGTERM)
    suspended.process.child.send_signal(signal.SIGCONT)
    suspended.expect_end(1, "which marks this move")
    require(is_fenced(port) and strings(run_redis(stage.port, "GET key")) == [b"new"], "the finished move stands")


def redis_silent_changes(stage: Stage) -> None:
    """What Redis 8 does not announce by name arrives all the same, and so do the TTLs of hash fields."""
    port, _ = stage.start_redis(program=stage.options.redis_8)
    url = f"redis://{HOST}:{port}"
    run_redis(port, "SET flushed 1")
    move = RunningMove(stage.cluster, f"--from {url}").following()
    fill(port, 2_500, name_bytes=30_000)
    move.wait_printed("copying all keys again")
    run_redis(port, "FLUSHALL; SET swapped 1; SELECT 1; HSET hash a 1 b 2; XADD jobs 1-1 a 1; XADD jobs 2-1 a 1; XGROUP CREATE jobs old 0")
    stage.scratch.wait_for("the flush", lambda: run_redis(stage.port, "DBSIZE; EXISTS swapped") == b":2\r\n:1\r\n")
    run_redis(port, "SWAPDB 0 1")
    stage.scratch.wait_for("the swap", lambda: run_redis(stage.port, "EXISTS jobs; EXISTS swapped") == b":1\r\n:0\r\n")
    run_redis(port, "XGROUP DESTROY jobs old; XGROUP CREATE jobs new 0; XREADGROUP GROUP new ann STREAMS jobs >; XACK jobs new 1-1")
    run_redis(port, "XSETID jobs 9-9; XGROUP CREATE empty new 0 MKSTREAM; HEXPIRE hash 9000 FIELDS 1 a")
    ask(port, command("FUNCTION LOAD", "#!lua name=shop\nredis.register_function('price', function() return 7 end)"))
    move.cut_over()
    expect_move(stage.cluster, f"verify --from {url}")
    require(strings(run_redis(stage.port, "XPENDING jobs new - + 9")) == [b"2-1", b"ann"], "the pending entry has moved")
    require(run_redis(stage.port, "FCALL price 0; HPERSIST hash FIELDS 1 a") == b":7\r\n*1\r\n:1\r\n", "the function and TTL have moved")
    expect_move(stage.cluster, f"verify --from {url}", 1, '"difference":"ttl"')

    move = RunningMove(stage.cluster, f"--to {url} --replace").following()
    run_redis(stage.port, "XACK jobs new 2-1; XGROUP CREATECONSUMER jobs new bob; HEXPIRE hash 9000 FIELDS 1 b; FUNCTION DELETE shop")
    move.cut_over()
    expect_move(stage.cluster, f"verify --to {url}")
    require(run_redis(port, "FUNCTION LIST; HPERSIST hash FIELDS 2 a b") == b"*0\r\n*2\r\n:-1\r\n:1\r\n", "the changes have moved back")


def redis_lost_source(stage: Stage) -> None:
    """A source that becomes a replica, restarts empty or stays away ends the move, and no copied key is deleted."""
    empty, _ = stage.start_redis("--repl-diskless-sync-delay", 0)
    for fault, code, text in (("replica", 1, "is a replica"), ("restart", 1, "has restarted"), ("away", 4, "is still in charge")):
        port, redis = stage.start_redis()
        fill(port, 100)
        move = RunningMove(stage.cluster, f"--from redis://{HOST}:{port} --replace --timeout 1s").following()
        if fault == "replica":
            run_redis(port, f"REPLICAOF {HOST} {empty}")
        else:
            redis.kill()
        if fault == "restart":
            redis.start()
        move.expect_end(code, text)
        require(len(strings(run_redis(stage.port, "KEYS key:*"))) == 100, f"the keys outlast the fault {fault}")
        if fault == "restart":
            run_redis(port, "SET heartbeat 1")
            expect_move(stage.cluster, f"copy --from redis://{HOST}:{port} --replace", 1, "may be the only copy")


def redis_managed(stage: Stage) -> None:
    """A service that refuses CONFIG and PSYNC is followed, and cut over once its writers have stopped."""
    port, _ = stage.start_redis("--rename-command", "CONFIG", "", "--rename-command", "PSYNC", "", "--databases", 32)
    run_redis(port, "ACL SETUSER mover on >password ~* &* +@read +@connection +info +subscribe; SELECT 20; SET far 1")
    side = f"--from redis://mover:password@{HOST}:{port}"
    expect_move(stage.cluster, f"check {side}", 1, "no database 20")
    expect_move(stage.cluster, f"copy {side}", 1, "no database 20")
    run_redis(port, "FLUSHALL")
    expect_move(stage.cluster, f"check {side}", 0, "--no-fence")
    expect_move(stage.cluster, f"copy {side} --cut-over-on {stage.scratch.folder}/now", 1, "--no-fence")
    application = Application(stage.scratch, lambda _: run_redis(port, "INCR counter"))
    move = RunningMove(stage.cluster, f"{side} --no-fence").following()
    move.file.touch()
    move.wait_printed("something still writes the key 'counter'")
    application.stop()
    move.cut_over()
    require(strings(run_redis(stage.port, "GET counter")) == [b"%d" % len(application.acknowledged)], "no increment is lost")


def redis_slow_and_full(stage: Stage) -> None:
    """A long busy list puts the cut-over off, and a target that evicts fails the move."""
    port, _ = stage.start_redis()
    url = f"redis://{HOST}:{port}"
    ask(port, command("RPUSH backlog", *range(50_000)))
    application = Application(stage.scratch, lambda number: run_redis(port, f"RPUSH backlog {number}"))
    move = RunningMove(stage.cluster, f"--from {url} --max-pause 20ms").following()
    move.file.touch()
    move.wait_printed("the key 'backlog'")
    require(not is_fenced(port), "the source takes writes while rounds are too slow")
    move.process.kill()
    application.stop()
    expect_move(stage.cluster, f"copy --from {url} --replace")

    cache, _ = stage.start_redis("--maxmemory", "4mb", "--maxmemory-policy", "volatile-lru")
    ask(stage.port, script("redis.call('DEL', 'backlog') for n = 1, 20000 do redis.call('SETEX', n, 9000, string.rep('v', 200)) end"))
    expect_move(stage.cluster, f"copy --to redis://{HOST}:{cache}", 1, "has evicted keys")


CASES = [redis_kills, redis_suspended_tool, redis_silent_changes, redis_lost_source, redis_managed, redis_slow_and_full]
