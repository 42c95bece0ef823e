"""The kinds of data that fill a small node. Names and values have 16 bytes, except for etcd's keys."""

import base64
import contextlib
import http.client
import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from processes import HOST
from resp import command, script

ETCD_TXN_PUTS = 125
ETCD_CLIENTS = 8


@dataclass
class Filling:
    # The requests that add or remove the items with these numbers. Without `add`, etcd's puts add them.
    add: Callable[[range], bytes] | None
    remove: Callable[[range], bytes]
    count: bytes


def names(numbers: range) -> list[bytes]:
    return [b"key:%012d" % number for number in numbers]


def each(request: bytes) -> Callable[[range], bytes]:
    """Repeats a request for each number, which takes the place of NUMBER______."""
    pattern = request.replace(b"NUMBER______", b"%012d")
    return lambda numbers: b"".join([pattern % number for number in numbers])


def paired(first: bytes | None, second: bytes | None, numbers: range) -> list[bytes]:
    """Two arguments for each number. None stands for its name."""
    return [argument for name in names(numbers) for argument in (first or name, second or name)]


def etcd_key(number: int) -> bytes:
    return b"/registry/configmaps/some-namespace/some-configmap-%013d" % number


def etcd_transactions(port: int, numbers: range) -> str | None:
    """Returns the first error."""
    value = base64.b64encode(VALUE).decode()
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=60)) as connection:
        for start in range(0, len(numbers), ETCD_TXN_PUTS):
            keys = [base64.b64encode(etcd_key(number)).decode() for number in numbers[start : start + ETCD_TXN_PUTS]]
            puts = [{"request_put": {"key": key, "value": value}} for key in keys]
            connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}).encode())
            reply = connection.getresponse()
            text = reply.read().decode()
            if reply.status != 200:
                return text
    return None


def etcd_puts(port: int, numbers: range) -> str | None:
    """Returns the error of any of the clients."""
    with ThreadPoolExecutor(ETCD_CLIENTS) as pool:
        errors = pool.map(lambda client: etcd_transactions(port, numbers[client::ETCD_CLIENTS]), range(ETCD_CLIENTS))
        return next(filter(None, errors), None)


def delete(numbers: range) -> bytes:
    return command("DEL", *names(numbers))


VALUE = b"v" * 16
ADD_ENTRIES = "for _ = 1, ARGV[1] do redis.call('XADD', 'all', '*', 'field', ARGV[2]) end"
TRIM_ENTRIES = "redis.call('XTRIM', 'all', 'MAXLEN', redis.call('XLEN', 'all') - ARGV[1])"
# Like a queue library, it also notes what it has taken.
WORK = "local jobs = redis.call('LPOP', 'all', ARGV[1]) redis.call('HSET', 'active', 'job', jobs[1])"
FILLINGS = {
    "strings": Filling(each(command("SET key:NUMBER______", VALUE)), delete, command("DBSIZE")),
    "strings-with-ttl": Filling(each(command("SETEX key:NUMBER______ 100000", VALUE)), delete, command("DBSIZE")),
    "list": Filling(lambda n: command("RPUSH all", *names(n)), lambda n: script(WORK, len(n)), command("LLEN all")),
    "hash": Filling(lambda n: command("HSET all", *paired(None, VALUE, n)), lambda n: command("HDEL all", *names(n)), command("HLEN all")),
    "set": Filling(lambda n: command("SADD all", *names(n)), lambda n: command("SREM all", *names(n)), command("SCARD all")),
    "sorted-set": Filling(
        lambda n: command("ZADD all", *paired(b"1", None, n)), lambda n: command("ZPOPMIN all", len(n)), command("ZCARD all")
    ),
    "stream": Filling(lambda n: script(ADD_ENTRIES, len(n), VALUE), lambda n: script(TRIM_ENTRIES, len(n)), command("XLEN all")),
    "etcd": Filling(None, lambda n: command("DEL", *map(etcd_key, n)), command("DBSIZE")),
}
