"""The rows of `command_costs.py`: what applications send, at small and large sizes."""

import functools
import hashlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from processes import Command

SMALL, LARGE = 100, 20_000
END = "end-of-pipeline"
EPOCH = 1_700_000_000_000


@dataclass(frozen=True)
class Row:
    name: str
    data: Callable[[], Iterable[Command]]
    step: Callable[[int], list[Command]]
    depth: int = 100  # The steps in one pipeline.
    replies: str = "same"  # Or "unordered", or "cursor" for a scan that is followed to its end.
    subscribers: int = 0


@functools.lru_cache(maxsize=1 << 16)
def item(number: int, size: int = 16) -> str:
    """An id or a value. Their order is unrelated to that of their numbers."""
    return hashlib.shake_128(b"%d" % number).hexdigest(size // 2)


def flat(groups: Iterable[Iterable[object]]) -> list[object]:
    return [word for group in groups for word in group]


class Collections:
    """One large collection or 100 small ones. Step i goes to `key(i)`, which has had `turn(i)` steps before."""

    def __init__(self, size: int):
        self.size = size
        self.keys = 1 if size == LARGE else 100

    def key(self, i: int) -> str:
        return f"app:items:{i % self.keys}"

    def turn(self, i: int) -> int:
        return i // self.keys

    def new(self, i: int) -> int:
        return self.size + self.turn(i)

    def some(self, i: int) -> int:
        return (i * 7919 + i // 100) % self.size

    def fill(self, name: str, words: Callable[[int], Command]) -> list[Command]:
        parts = [flat(map(words, range(at, min(at + 500, self.size)))) for at in range(0, self.size, 500)]
        return [(name, self.key(k), *part) for k in range(self.keys) for part in parts]

    def lists(self) -> list[Command]:
        return self.fill("RPUSH", lambda n: [item(n)])

    def sets(self) -> list[Command]:
        return self.fill("SADD", lambda n: [item(n)])

    def sorted_sets(self) -> list[Command]:
        return self.fill("ZADD", lambda n: [EPOCH + n, item(n)])

    def streams(self) -> list[Command]:
        adds: list[Command] = [("XADD", self.key(k), *entry(n)) for k in range(self.keys) for n in range(self.size)]
        return adds + [("XGROUP", "CREATE", self.key(k), "workers", 0) for k in range(self.keys)]


def entry(number: int) -> Command:
    return f"{EPOCH + number}-0", "event", "done", "data", item(number, 60)


def strings() -> list[Command]:
    return [("SET", f"cache:{n % 100}:{n}", item(n, 100)) for n in range(LARGE)]


def hash_rows(label: str, value_bytes: int) -> Iterator[Row]:
    fields = flat((f"field{n}", item(n, value_bytes)) for n in range(19)) + ["visits", 0]

    def key(i: int) -> str:
        return f"user:{i * 7 % 500}"

    def data() -> list[Command]:
        return [("HSET", key(i), *fields) for i in range(500)]

    yield Row(f"HGETALL, {label}", data, lambda i: [("HGETALL", key(i))], replies="unordered")
    yield Row(f"HMGET 5, {label}", data, lambda i: [("HMGET", key(i), *fields[::8])])
    yield Row(f"HINCRBY, {label}", data, lambda i: [("HINCRBY", key(i), "visits", 1)])
    yield Row(f"HSET 20 + DEL, {label}", lambda: [("HSET", f"job:{i}", *fields) for i in range(500)],
              lambda i: [("HSET", f"job:{i + 500}", *fields), ("DEL", f"job:{i}")])


def collection_rows(size: int) -> Iterator[Row]:
    c = Collections(size)
    key, turn, new, some = c.key, c.turn, c.new, c.some
    whole = 100 if size == SMALL else 2  # The depth for commands that visit every element.

    def start(i: int) -> int:
        return some(i) % (size - 50)

    yield Row(f"LRANGE 50, {size}", c.lists, lambda i: [("LRANGE", key(i), start(i), start(i) + 49)])
    yield Row(f"LPOS, {size}", c.lists, lambda i: [("LPOS", key(i), item(size // 2 + i % 10))], whole)
    yield Row(f"LREM + RPUSH, {size}", c.lists,
              lambda i: [("LREM", key(i), 1, item(size // 2 + turn(i))), ("RPUSH", key(i), item(new(i)))], max(whole, 10))
    yield Row(f"LPUSH + LTRIM, {size}", c.lists, lambda i: [("LPUSH", key(i), item(new(i))), ("LTRIM", key(i), 0, size - 1)])
    yield Row(f"SMEMBERS, {size}", c.sets, lambda i: [("SMEMBERS", key(i))], whole, "unordered")
    yield Row(f"SISMEMBER, {size}", c.sets, lambda i: [("SISMEMBER", key(i), item(some(i)))], 500)
    yield Row(f"SINTER with 100, {size}", lambda: [*c.sets(), ("SADD", "tagged", *map(item, range(size - 20, size + 80)))],
              lambda i: [("SINTER", key(i), "tagged")], replies="unordered")
    yield Row(f"ZRANGEBYSCORE 50, {size}", c.sorted_sets,
              lambda i: [("ZRANGEBYSCORE", key(i), EPOCH + start(i), "+inf", "WITHSCORES", "LIMIT", 0, 50)])
    yield Row(f"ZADD + ZPOPMIN, {size}", c.sorted_sets,
              lambda i: [("ZADD", key(i), EPOCH + new(i), item(new(i))), ("ZPOPMIN", key(i))])
    yield Row(f"XADD MAXLEN, {size}", c.streams, lambda i: [("XADD", key(i), "MAXLEN", size, *entry(new(i)))])
    if size == SMALL:
        return

    def hundred(i: int) -> range:
        return range(100 * i, 100 * i + 100)

    def add_hundred(i: int) -> Command:
        return "ZADD", key(i), *flat((EPOCH + size + n, item(size + n)) for n in hundred(i))

    yield Row(f"LMOVE, {size}", c.lists, lambda i: [("LMOVE", key(i), key(i), "RIGHT", "LEFT")])
    yield Row(f"ZADD 100 + ZREM 100, {size}", c.sorted_sets,
              lambda i: [add_hundred(i), ("ZREM", key(i), *map(item, hundred(i)))], 10)
    yield Row(f"ZADD 100 + ZREMRANGEBYSCORE, {size}", c.sorted_sets,
              lambda i: [add_hundred(i), ("ZREMRANGEBYSCORE", key(i), 0, EPOCH + hundred(i)[-1])], 10)
    yield Row(f"XRANGE 50, {size}", c.streams, lambda i: [("XRANGE", key(i), EPOCH + start(i), "+", "COUNT", 50)])
    yield Row(f"XADD + XREADGROUP + XACK, {size}", c.streams, lambda i: [
        ("XADD", key(i), *entry(new(i))), ("XREADGROUP", "GROUP", "workers", "one", "COUNT", 1, "STREAMS", key(i), ">"),
        ("XACK", key(i), "workers", entry(i)[0])])


def limiter_row(size: int) -> Row:
    c = Collections(size)
    return Row(f"sliding-window limiter, {size}", c.sorted_sets, lambda i: [
        ("MULTI",), ("ZREMRANGEBYSCORE", c.key(i), 0, EPOCH + c.turn(i)), ("ZADD", c.key(i), EPOCH + c.new(i), item(c.new(i))),
        ("ZCARD", c.key(i)), ("EXPIRE", c.key(i), 600), ("EXEC",)])


def script(source: str, keys: Command, *arguments: object) -> Command:
    return "EVALSHA", hashlib.sha1(source.encode()).hexdigest(), len(keys), *keys, *arguments


# The life of a job, with the kinds of calls that BullMQ makes.
ADD_JOB = """local id = redis.call('INCR', 'q:id')
redis.call('HSET', 'q:' .. id, 'name', 'mail', 'data', ARGV[1], 'opts', cjson.encode({attempts = 3}), 'added', ARGV[2])
redis.call('LPUSH', KEYS[1], id)
redis.call('XADD', 'q:events', 'MAXLEN', '~', 1000, '*', 'event', 'waiting', 'job', id)
return id"""
TAKE_JOB = """redis.call('ZRANGEBYSCORE', 'q:delayed', 0, ARGV[1], 'LIMIT', 0, 100)
local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
redis.call('SET', 'q:lock:' .. id, 'token', 'PX', 600000)
redis.call('HSET', 'q:' .. id, 'started', ARGV[1])
redis.call('HINCRBY', 'q:' .. id, 'attempts', 1)
redis.call('XADD', 'q:events', '*', 'event', 'active', 'job', id)
return redis.call('HGETALL', 'q:' .. id)"""
END_JOB = """local id = ARGV[1]
assert(redis.call('GET', 'q:lock:' .. id) == 'token')
redis.call('DEL', 'q:lock:' .. id)
redis.call('ZADD', 'q:completed', ARGV[2], id)
redis.call('HSET', 'q:' .. id, 'result', 'null', 'finished', ARGV[2])
redis.call('XADD', 'q:events', '*', 'event', 'completed', 'job', id)
return redis.call('LREM', KEYS[1], -1, id)"""
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"


def other_rows() -> Iterator[Row]:
    def key(i: int) -> str:
        n = i * 7919 % LARGE
        return f"cache:{n % 100}:{n}"

    def add(i: int) -> Command:
        return script(ADD_JOB, ["q:wait"], item(i, 200), EPOCH + i)

    def take(i: int) -> Command:
        return script(TAKE_JOB, ["q:wait", "q:active"], EPOCH + i)

    def jobs() -> list[Command]:
        loads = [("SCRIPT", "LOAD", source) for source in (ADD_JOB, TAKE_JOB, END_JOB)]
        return [*loads, *map(add, range(1000)), *map(take, range(50))]

    def visitors() -> list[Command]:
        return Collections(LARGE).fill("PFADD", lambda n: [item(n)])

    def batches() -> list[Command]:
        return [("MSET", *flat((key(i), item(i, 100)) for i in range(at, at + 1000))) for at in range(0, LARGE, 1000)]

    yield Row("GET", strings, lambda i: [("GET", key(i))], 500)
    yield Row("GET after MSET 1000", batches, lambda i: [("GET", key(i * 13))], 500)
    yield Row("GET after pipelined INCR", lambda: [("INCR", key(i)) for i in range(LARGE)], lambda i: [("GET", key(i * 13))], 500)
    yield Row("SET EX", strings, lambda i: [("SET", key(i), item(i, 100), "EX", 600)])
    yield Row("MGET 100", strings, lambda i: [("MGET", *map(key, range(100 * i, 100 * i + 100)))], 10)
    yield Row(f"SCAN MATCH, {LARGE}", strings, lambda i: [("SCAN", "CURSOR", "MATCH", "*:7:*", "COUNT", 1000)], 1, "cursor")
    yield Row(f"KEYS *, {LARGE}", strings, lambda i: [("KEYS", "*")], 2, "unordered")
    yield Row(f"PFADD, {LARGE}", visitors, lambda i: [("PFADD", "app:items:0", item(LARGE + i))])
    yield Row(f"PFCOUNT, {LARGE}", visitors, lambda i: [("PFCOUNT", "app:items:0")])
    yield Row("MULTI INCR EXPIRE", list,
              lambda i: [("MULTI",), ("INCR", f"hits:{i % 1000}"), ("EXPIRE", f"hits:{i % 1000}", 600), ("EXEC",)])
    yield Row("SET NX + unlock script", lambda: [("SCRIPT", "LOAD", UNLOCK)],
              lambda i: [("SET", f"lock:{i + 100}", i + 100, "NX", "PX", 600_000), script(UNLOCK, [f"lock:{i}"], i)])
    yield Row("three scripts of a job", jobs,
              lambda i: [add(i), take(i), script(END_JOB, ["q:active"], i + 1, EPOCH + i)], 30, "unordered")
    yield Row("PUBLISH to 10", list, lambda i: [("PUBLISH", "news", END if i % 100 == 99 else item(i, 100))], subscribers=10)


ROWS = [*hash_rows("hash of 1 kB", 40), *hash_rows("hash of 4 kB", 200), *collection_rows(SMALL), *collection_rows(LARGE),
        limiter_row(20), limiter_row(SMALL), *other_rows()]
