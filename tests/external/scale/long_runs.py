"""Lua's speed beside Redis's, and scripts that never end."""

import select
import time

from against_redis import beside_redis
from families import Step
from observed import ObservedCluster, executor_seconds, poll
from resp import Connection, ask, bulk, command, exchange, expect_equal, first_error, script
from suite import Suite, expect

COMMAND_SECONDS = 30
ENDLESS = script("redis.call('SET', 'effect', 1) while true do pcall(function() while true do end end) end")
LOOP = "local sum = 0 for i = 1, 100 * ARGV[1] do sum = sum + i % 7 end return sum"
LOOPS = {
    "a plain loop": LOOP,
    "the same with a large heap": "local heap = {} for i = 1, 1e6 do heap[i] = i end " + LOOP,
    "strings and tables": "local t = {} for i = 1, ARGV[1] do t[i] = {id = 'job:' .. i} end return #t",
}


def start_endless(cluster: ObservedCluster, connection: Connection) -> None:
    leader = cluster.nodes[cluster.leader()]
    before = executor_seconds(leader)
    connection.send(ENDLESS)
    poll("the script to run", lambda: executor_seconds(leader) > before + 0.05)


def has_reply(connection: Connection, seconds: float) -> bool:
    return bool(select.select([connection.socket], [], [], seconds)[0])


def set_and_get(cluster: ObservedCluster, value: int) -> None:
    for port in cluster.ports:
        ask(port, command("SET plain", f"{port}:{value}"))
        expect_equal(ask(port, command("GET plain")), bulk(f"{port}:{value}"), "GET")


def expect_stopped(port: int, connection: Connection, cause: str) -> None:
    reply = connection.replies()
    expect(cause in (first_error(reply) or ""), f"the reply does not name {cause}: {reply!r}")
    expect_equal(ask(port, command("EXISTS effect")), b":0\r\n", "the script's write")


def ends_at_its_time(cluster: ObservedCluster) -> str:
    port = cluster.follower_port()
    rounds: list[float] = []
    with Connection(port) as endless, Connection(port) as behind:
        started = time.monotonic()
        start_endless(cluster, endless)
        behind.send(command("INCR behind"))
        while not has_reply(endless, 0.05):
            sent = time.monotonic()
            expect(sent < started + 3 * COMMAND_SECONDS, "the script does not end")
            set_and_get(cluster, len(rounds))
            rounds.append(time.monotonic() - sent)
        seconds = time.monotonic() - started
        expect_stopped(port, endless, "--command-time")
        expect(seconds >= COMMAND_SECONDS, f"it ended after {seconds:.1f} s")
        expect_equal(behind.replies(), b":1\r\n", "the INCR that waited")
    expect(max(rounds) < seconds / 2, "plain requests waited for the script")
    return f"{len(rounds)} rounds of SET and GET at all nodes meanwhile, the slowest in {max(rounds) * 1000:.0f} ms"


def is_killed(cluster: ObservedCluster, killer_port: int) -> None:
    port = cluster.follower_port()
    with Connection(port) as endless:
        start_endless(cluster, endless)
        set_and_get(cluster, 0)
        ask(killer_port, command("SCRIPT KILL"))
        expect_stopped(port, endless, "SCRIPT KILL")
    reply = exchange(killer_port, command("SCRIPT KILL"))
    expect(reply.startswith(b"-NOTBUSY"), f"a second SCRIPT KILL got {reply!r}")


def long_runs(suite: Suite) -> None:
    with beside_redis(suite) as both:
        cluster = both.cluster
        for name, source in LOOPS.items():
            with suite.case(name) as case:
                runs = [both.compare(Step(name, script(source, suite.size))) for _ in range(3)]
                ours = min(run.seconds for run in runs)
                theirs = min(run.reference_seconds for run in runs)
                case.note = f"{ours * 1000:.0f} ms, {ours / theirs:.2f} times Redis's {theirs * 1000:.0f} ms"
        with suite.case("an endless script") as case, cluster.undisturbed():
            case.note = ends_at_its_time(cluster)
        for node, port in enumerate(cluster.ports):
            with suite.case(f"SCRIPT KILL at node {node + 1}"), cluster.undisturbed():
                is_killed(cluster, port)
