"""Nodes with 1 GiB of memory refuse what exceeds a limit: without effect, and with a remedy."""

import re
from collections.abc import Iterator

from observed import observed_cluster
from resp import ask, command, exchange, expect_equal, first_error, script, transaction
from suite import MIB, Suite, expect

REMEDY = re.compile(r"--[a-z]+-|steps|smaller|batches|pages|split")
SCRIPTS = {
    "Lua's heap in strings": "local t, s = {}, ('x'):rep(1e5) for i = 1, 1e9 do t[i] = s .. i end",
    "Lua's heap in tables": "local t = {} for i = 1, 1e9 do t[i] = {i, i, i, i, i, i, i, i} end",
    "a string that doubles": "local s = 'x' while true do s = s .. s end",
    "values that are read": "local t = {} for i = 1, 1e9 do t[i] = redis.call('GETRANGE', 'long', i, -1) end",
    "keys that are read": "local s = ('k'):rep(1000) for i = 1, 1e9 do redis.call('GET', i .. s) end",
    "long values": "local s = ('x'):rep(1e6) for i = 1, 1e9 do redis.call('SET', i, s) end",
    "small keys": "for i = 1, 1e9 do redis.call('SET', i, i) end",
    "small items": "local t = {('x'):rep(1000):byte(1, -1)} while true do redis.call('RPUSH', 'new', unpack(t)) end",
    "messages": "local s = ('x'):rep(1e5) while true do redis.call('PUBLISH', 'c', s) end",
    "a result of 2^40 values": "local t = {1} for i = 1, 40 do t = {t, t} end return t",
}


def excesses() -> Iterator[tuple[str, bytes]]:
    for name, source in SCRIPTS.items():
        yield name, script(f"redis.call('INCR', 'effect') {source}")
    effect = command("INCR effect")
    yield "COPY of 96 MiB", command("COPY list copy")
    yield "a billion random members", command("SRANDMEMBER set -1000000000")
    yield "a reply of 5 GiB", transaction([effect, command("MGET", *["long"] * 640)])
    yield "a transaction of 200 MiB", transaction([effect, *(command("SET", key, b"x" * MIB) for key in range(200))])


def refusals(suite: Suite) -> None:
    long = b"x" * 8 * MIB
    state = command("GET effect") + command("DBSIZE")
    with observed_cluster(suite, is_small=True) as cluster:
        port = cluster.follower_port()
        ask(port, command("SET long", long) + command("SADD set member") + command("RPUSH list", long) * 12)
        for name, requests in excesses():
            with suite.case(name) as case:
                before = ask(port, state)
                with cluster.undisturbed():
                    error = first_error(exchange(cluster.follower_port(), requests)) or ""
                expect(error, "it was not refused")
                expect_equal(ask(port, state), before, "the state after the refusal")
                expect(REMEDY.search(error), f"the error names no remedy: {error}")
                case.note = f"{cluster.memory_note()}; {error}"
        with suite.case("a large command still works"), cluster.undisturbed():
            ask(port, command("SADD set", *range(suite.size)))
