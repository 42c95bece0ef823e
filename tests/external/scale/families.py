"""The Redis commands that are compared, by family. Each step works on what the earlier ones have left.

Emptying a collection changes only its head, so most removals take one half of a collection of twice the size.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from resp import alternate, command, script, strings, transaction
from timings import Size


def in_order(reply: bytes) -> bytes:
    return reply


def any_order(reply: bytes) -> bytes:
    return b"\n".join(sorted(reply.split(b"\r\n")))


def pairs_in_any_order(reply: bytes) -> bytes:
    items = strings(reply)
    return b"\n".join(sorted(map(b" ".join, zip(items[::2], items[1::2], strict=False))))


def only_strings(reply: bytes) -> bytes:
    return b"\n".join(strings(reply))


def distinct_count(reply: bytes) -> bytes:
    return b"%d" % len(set(strings(reply)))


@dataclass
class Step:
    name: str
    requests: bytes
    # Removes from a reply what may differ between servers.
    normalise: Callable[[bytes], bytes] = in_order
    # Later steps depend on it.
    writes: bool = False


def read(words: str, *rest: bytes | int, normalise: Callable[[bytes], bytes] = in_order) -> Step:
    return Step(words, command(words, *rest), normalise)


def write(words: str, *rest: bytes | str | int, normalise: Callable[[bytes], bytes] = in_order) -> Step:
    return Step(words, command(words, *rest), normalise, writes=True)


def scan_loop(words: str) -> Step:
    """Returns each distinct string once. COUNT is only a hint, so a page may be somewhat longer."""
    source = """
        local cursor, seen, all = '0', {}, {}
        repeat
            local call = {unpack(ARGV)}
            for _, word in ipairs({cursor, 'COUNT', 1000}) do call[#call + 1] = word end
            local page = redis.call(unpack(call))
            if #page[2] > 2400 then return redis.error_reply('a page has ' .. #page[2] .. ' strings') end
            cursor = page[1]
            for _, item in ipairs(page[2]) do
                if not seen[item] then all[#all + 1] = item end
                seen[item] = true
            end
        until cursor == '0'
        return all"""
    return Step(f"a loop of {words}", script(source, *words.split()), any_order)


def keys(size: Size) -> Iterator[Step]:
    names = size.names()
    pairs = alternate(names, size.values())
    yield write("MSET", *pairs)
    yield read("MGET", *names)
    yield read("KEYS n*", normalise=any_order)
    yield scan_loop("SCAN")
    yield write("DEL", *names)
    yield write("MSETNX", *pairs)
    yield read("EXISTS", *names)
    source = """
        local cursor, deleted = '0', 0
        repeat
            local page = redis.call('SCAN', cursor, 'MATCH', 'n*', 'COUNT', 1000)
            cursor = page[1]
            if #page[2] > 0 then deleted = deleted + redis.call('UNLINK', unpack(page[2])) end
        until cursor == '0'
        return deleted"""
    yield Step("a loop of SCAN and UNLINK", script(source), writes=True)
    yield read("DBSIZE")


def lists(size: Size) -> Iterator[Step]:
    values = size.values()
    same = b"x" * size.value_bytes
    yield write("RPUSH a", *values)
    yield write("SORT a ALPHA STORE b")
    yield write("LPUSH a", *[same] * size.count)
    yield read("LPOS a", same, b"COUNT", 0)
    yield write("LREM a 0", same)
    yield read("LRANGE a 0 -1")
    yield write("RPUSHX b", *values)
    yield write("LTRIM b", size.count // 2, -1 - size.count // 2)
    yield write("RPOP b", size.count - 1)
    yield read("LRANGE b 0 -1")


def hashes(size: Size) -> Iterator[Step]:
    names = size.names()
    yield write("HSET a", *alternate(names, size.values()))
    yield write("COPY a b")
    yield write("HMSET a", *alternate(names, size.values(b"w")))
    yield read("HMGET a", *names)
    yield read("HGETALL b", normalise=pairs_in_any_order)
    yield read("HRANDFIELD b", size.count - 1, normalise=distinct_count)
    yield scan_loop("HSCAN b")
    yield write("HDEL a", *names[1:])
    yield read("HGETALL a")


def sets(size: Size) -> Iterator[Step]:
    members = size.values()
    yield write("SADD a", *members)
    yield write("SUNIONSTORE b a missing")
    yield read("SINTER a b", normalise=any_order)
    yield read("SMISMEMBER b", *members)
    yield write("SREM a", *members[1:])
    yield read("SDIFF b a", normalise=any_order)
    yield write("SPOP b", size.count - 1, normalise=distinct_count)
    yield read("SCARD b")


def sorted_sets(size: Size) -> Iterator[Step]:
    members = size.values()
    yield write("ZADD a", *alternate(range(size.count), members))
    yield write("ZUNIONSTORE b 1 a WEIGHTS 2")
    yield read("ZINTER 2 a b WITHSCORES")
    yield write("ZADD a NX", *alternate(range(size.count), size.values(b"w")))
    yield write("ZREMRANGEBYSCORE a 0", size.count // 2 - 1)
    yield write("ZPOPMIN a", size.count - 1)
    yield write("ZADD b XX CH", *alternate(range(1, 2 * size.count, 2), members))
    yield read("ZRANGE b 0 -1 WITHSCORES")
    yield write("ZREM b", *members[1:])
    yield read("ZUNION 2 a b WITHSCORES")


def streams(size: Size) -> Iterator[Step]:
    values = size.values()
    ids = [b"1-%d" % index for index in range(1, size.count + 1)]
    add = "for i = 2, #ARGV do redis.call('XADD', 'a', ARGV[1] .. '-' .. (i - 1), 'f', ARGV[i]) end"
    yield Step("a loop of XADD", script(add, 1, *values), writes=True)
    yield write("XGROUP CREATE a g 0")
    yield Step("XREADGROUP", command(f"XREADGROUP GROUP g c COUNT {size.count} STREAMS a >"), writes=True)
    yield write("XCLAIM a g d 0", *ids, "JUSTID")
    yield read("XPENDING a g - +", size.count, normalise=only_strings)
    yield write("XACK a g", *ids[1:])
    yield Step("a second loop of XADD", script(add, 2, *values), writes=True)
    yield write("XTRIM a MAXLEN", size.count)
    yield read("XRANGE a - +")
    yield read("XPENDING a g")


def transactions(size: Size) -> Iterator[Step]:
    names = size.names()
    pairs = zip(names, size.values(), strict=True)
    yield Step("SET EX", transaction(command("SET", name, value, "EX", 3600) for name, value in pairs), writes=True)
    yield Step("APPEND", transaction(command("APPEND", name, b"!") for name in names), writes=True)
    yield Step("GET", transaction(command("GET", name) for name in names))
    yield Step("FLUSHDB", transaction([command("DBSIZE"), command("FLUSHDB")]), writes=True)
    yield read("DBSIZE")


def scripts(size: Size) -> Iterator[Step]:
    """What job queues do. The jobs differ only in a few bytes, which Lua's own hash of a long string skips."""
    delay = "for i, job in ipairs(ARGV) do redis.call('ZADD', 'delayed', i, job) end return #ARGV"
    yield Step("delay jobs", script(delay, *size.values()), writes=True)
    migrate = """
        local due = redis.call('ZRANGEBYSCORE', 'delayed', '-inf', '+inf')
        redis.call('ZREMRANGEBYRANK', 'delayed', 0, #due - 1)
        for i = 1, #due, 100 do redis.call('RPUSH', 'ready', unpack(due, i, math.min(i + 99, #due))) end
        return due"""
    yield Step("move due jobs", script(migrate), writes=True)
    yield Step("cjson", script("return cjson.decode(cjson.encode(redis.call('LRANGE', 'ready', 0, -1)))"))
    take = "for i = 2, redis.call('LLEN', 'ready') do redis.call('LMOVE', 'ready', 'active', 'LEFT', 'LEFT') end"
    yield Step("a loop of LMOVE", script(take), writes=True)
    yield read("LRANGE active 0 -1")
    yield read("EXISTS delayed ready")


FAMILIES = {
    "keys": keys,
    "lists": lists,
    "hashes": hashes,
    "sets": sets,
    "sorted-sets": sorted_sets,
    "streams": streams,
    "transactions": transactions,
    "scripts": scripts,
}
