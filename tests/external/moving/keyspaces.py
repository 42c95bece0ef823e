"""Writes and reads keys in either protocol, without the tool under test."""

import base64
import contextlib
import http.client
import json
import random

from measuring import Object
from processes import HOST, TIMEOUT_SECONDS, Failure
from resp import Argument, Client, Reply, Request, call, texts
from stores import info
from switchboard import METERED

# The type, the value and the expiry of each key, by database and name.
Contents = dict[tuple[int, str], object]

DATABASE = 1
LARGE_BYTES = 50_000
# More than one transaction of the tool holds.
LONG = 1_200
# Keys with this in their name expire during the move, and are not compared.
BRIEF = "brief"
MARKER = "\0apexkv-move"


def is_compared(key: str) -> bool:
    return BRIEF not in key and not key.endswith(MARKER)


class RedisKeys:
    def __init__(self, port: int, has_field_ttls: bool = False) -> None:
        self.port, self.has_field_ttls = port, has_field_ttls

    def run(self, *requests: Request, database: int = DATABASE) -> str:
        return call(self.port, [["SELECT", database], *requests])

    def put(self, key: str, value: str) -> None:
        self.run(["SET", key, value])

    def get(self, key: str) -> str:
        return self.run(["GET", key])

    def delete(self, key: str) -> None:
        self.run(["DEL", key])

    def fill(self, prefix: str) -> None:
        lines = ["SET text a", "SET session a EX 9000", "SADD set a b", "ZADD ranks 0.1 a inf b", "HSET hash a 1 b 2"]
        lines += ["XADD stream 1-1 a 1", "XADD stream 2-1 a 2", *(["HEXPIRE hash 9000 FIELDS 1 a"] if self.has_field_ttls else [])]
        self.run(*([name, prefix + key, *rest] for name, key, *rest in map(str.split, lines)))
        self.run(
            ["XGROUP", "CREATE", f"{prefix}stream", "workers", 0],
            ["XREADGROUP", "GROUP", "workers", "ann", "COUNT", 1, "STREAMS", f"{prefix}stream", ">"],
            ["RPUSH", f"{prefix}queue", *range(LONG)],
            ["HSET", f"{prefix}unacked", *range(2 * LONG)],
            ["HSET", f"{prefix}binary\1", b"\xff", b"\0"],
            ["SET", f"{prefix}large", METERED * (LARGE_BYTES // len(METERED))],
        )
        self.run(["SET", f"{prefix}text", "b"], database=0)

    def churn(self, prefix: str, pick: random.Random, number: int) -> None:
        slot = pick.randrange(10)
        requests: list[Request] = [
            ["SET", f"{prefix}{BRIEF}:{slot}", number, "PX", pick.randint(1, 200)],
            ["SET", f"{prefix}slot:{slot}", number, "EX", 9000],
            ["DEL", f"{prefix}slot:{slot}"],
            ["LMOVE", f"{prefix}queue", f"{prefix}active", "LEFT", "RIGHT"],
            ["LPOP", f"{prefix}active", 2],
            ["ZINCRBY", f"{prefix}ranks", "0.25", slot],
            ["XADD", f"{prefix}stream", "*", "job", number],
            ["XREADGROUP", "GROUP", "workers", slot, "COUNT", 1, "STREAMS", f"{prefix}stream", ">"],
        ]
        if self.has_field_ttls:
            requests.append(["HSETEX", f"{prefix}{BRIEF}:fields", "PX", pick.randint(1, 300), "FIELDS", 1, slot, number])
        self.run(*pick.sample(requests, 3), ["HDEL", f"{prefix}unacked", 2 * number], ["SETRANGE", f"{prefix}large", 0, number])

    def contents(self) -> Contents:
        found: Contents = {}
        with Client(self.port) as client:
            for database in (0, DATABASE):
                keys = list(filter(is_compared, texts(client.pipeline([["SELECT", database], ["KEYS", "*"]])[1])))
                kinds, ttls, strings = (client.pipeline([[name, key] for key in keys]) for name in ("TYPE", "TTL", "GET"))
                for key, kind, ttl, string in zip(keys, map(str, kinds), ttls, strings, strict=True):
                    found[database, key] = (kind, string if kind == "string" else self.collection(client, kind, key), ttl != -1)
        return found

    def collection(self, client: Client, kind: str, key: str) -> object:
        def read(*request: Argument) -> list[str]:
            client.send(request)
            reply: Reply = client.require(request[0])
            return texts(reply)

        if kind == "hash":
            pairs = read("HGETALL", key)
            expires = self.has_field_ttls and int(read("HTTL", key, "FIELDS", 1, "a")[0]) > 0
            return sorted(zip(pairs[::2], pairs[1::2], strict=True)), expires
        if kind == "zset":
            pairs = read("ZRANGE", key, 0, -1, "WITHSCORES")
            return pairs[::2], list(map(float, pairs[1::2]))
        if kind == "stream":
            return read("XRANGE", key, "-", "+"), read("XINFO", "GROUPS", key) and read("XPENDING", key, "workers")
        return read("LRANGE", key, 0, -1) if kind == "list" else sorted(read("SMEMBERS", key))

    def is_linked(self) -> bool:
        return info(self.port).get("master_link_status") == "up"


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decoded(text: str) -> str:
    return base64.b64decode(text).decode()


class EtcdKeys:
    def __init__(self, port: int) -> None:
        self.port = port

    def call(self, path: str, **body: object) -> Object:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=TIMEOUT_SECONDS)) as connection:
            try:
                connection.request("POST", f"/v3/{path}", json.dumps(body), {"Content-Type": "application/json"})
                response = connection.getresponse()
                text = response.read().decode()
            except http.client.HTTPException as error:
                raise Failure(f"{path} failed: {error!r}") from None
        if response.status != 200:
            raise Failure(f"{path} failed: {text}")
        reply: Object = json.loads(text)
        return reply

    def grant(self) -> int:
        return int(self.call("lease/grant", TTL=900, ID=random.randrange(1, 2**62))["ID"])

    def put(self, key: str, value: str, lease: int = 0) -> None:
        self.call("kv/put", key=encoded(key), value=encoded(value), lease=lease)

    def get(self, key: str) -> str:
        return "".join(decoded(pair["value"]) for pair in self.call("kv/range", key=encoded(key)).get("kvs", []))

    def delete(self, key: str) -> None:
        self.call("kv/deleterange", key=encoded(key))

    def fill(self, prefix: str) -> None:
        for name in ("text", "queue", "binary\1"):
            self.put(prefix + name, name)
        puts = [{"request_put": {"key": encoded(f"{prefix}pod:{number}")}} for number in range(120)]
        self.call("kv/txn", success=puts)
        self.put(f"{prefix}{BRIEF}:lock", "held", self.grant())

    def churn(self, prefix: str, pick: random.Random, number: int) -> None:
        key = f"{prefix}slot:{pick.randrange(10)}"
        if pick.random() < 0.3:
            self.delete(key)
            return
        lease = self.grant() if pick.random() < 0.2 else 0
        self.put(key, str(number), lease)
        if lease and pick.random() < 0.5:
            self.call("lease/revoke", ID=lease)

    def contents(self) -> Contents:
        pairs = self.call("kv/range", key=encoded("\0"), range_end=encoded("\0")).get("kvs", [])
        found = {decoded(pair["key"]): ("string", decoded(pair.get("value", "")), "lease" in pair) for pair in pairs}
        return {(DATABASE, key): value for key, value in found.items() if is_compared(key)}
