"""The sizes of arguments and of stored data, which follow the limits in the server's source."""

import contextlib
import functools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from limited import KIB, MIB, ROOT, Nodes
from links import SECRET, Refused
from processes import Failure
from resp import Argument, alternate, command


def from_source(path: str, pattern: str) -> list[Any]:
    """All matches in a file of the product. There must be one, so that no table is empty after it has moved."""
    if matches := re.findall(pattern, (ROOT / path).read_text(), re.MULTILINE | re.DOTALL):
        return matches
    raise Failure(f"{path} has no match of {pattern}; adapt tests/memory to the source")


def limit(name: str, path: str = "src/service/limits.rs") -> int:
    number, shift = from_source(path, rf"const {name}: \w+ = ([\d_]+)(?: << (\d+))?;")[0]
    return int(number) << int(shift or 0)


@dataclass(frozen=True)
class Shape:
    """A collection has `count` elements, and a string has as many bytes as all their values."""

    count: int
    value_bytes: int
    name_bytes: int = 6
    key_bytes: int = 0


DIRECT_ELEMENTS, DIRECT_BYTES = limit("DIRECT_READ_ELEMENTS_MAX"), limit("DIRECT_READ_BYTES_MAX")
INLINE_BYTES, NAME_BYTES = limit("INLINE_COLLECTION_BYTES_MAX"), limit("ELEMENT_KEY_BYTES_MAX")
COPIED_BYTES = limit("INLINE_BYTES_MAX", "src/service/replies/format.rs")
KEY_BYTES = limit("DEFAULT_MAX_KEY", "client/src/protocol.rs")
TXN_ITEMS = limit("ETCD_TXN_ITEMS_MAX")
# A shape with a plus is just above the limit that its namesake is just below.
SHAPES = {
    "tiny": Shape(3, 8),
    "inline": Shape(INLINE_BYTES // 20, 2),
    "inline+": Shape(INLINE_BYTES // 20, 24),
    "some": Shape(600, 120),
    # `redis.call` takes so many arguments.
    "many": Shape(DIRECT_ELEMENTS - 320, DIRECT_BYTES // DIRECT_ELEMENTS - 28),
    "many+": Shape(DIRECT_ELEMENTS + 8, 8),
    # For the commands that visit each element twice, or have two arguments for it.
    "half": Shape(DIRECT_ELEMENTS // 2 - 160, 2 * DIRECT_BYTES // DIRECT_ELEMENTS - 56),
    "few": Shape(DIRECT_BYTES // COPIED_BYTES - 1, COPIED_BYTES - 64),
    "few+": Shape(DIRECT_BYTES // COPIED_BYTES + 1, COPIED_BYTES + 1),
    "large": Shape(1, DIRECT_BYTES - 4 * KIB),
    "large+": Shape(1, DIRECT_BYTES + 1),
    "names": Shape(DIRECT_BYTES // NAME_BYTES - 124, 8, NAME_BYTES - 64),
    "names+": Shape(DIRECT_BYTES // NAME_BYTES + 1, 8, NAME_BYTES + 1),
    "keys": Shape(15, 8, key_bytes=KEY_BYTES - 64),
    "keys+": Shape(15, 8, key_bytes=KEY_BYTES + 1),
    "arguments": Shape(100_000, 1),
    "huge": Shape(1, 15 * MIB),
}
COSTLY_SHAPES = ["arguments", "huge"]
LEASE = 7
SOURCE_BYTES = limit("SCRIPT_BYTES_MAX") - KIB


def batches(items: Sequence[Any], size: int) -> Iterator[Sequence[Any]]:
    return (items[start : start + size] for start in range(0, len(items), size))


class Data:
    """The arguments of one shape, and its *fixtures*: the stored data, which is loaded when a call first names it."""

    def __init__(self, nodes: Nodes, shape: Shape) -> None:
        self.nodes, self.shape = nodes, shape
        self.loaded: dict[str, Any] = {}
        self.changed: set[str] = set()
        self.value = b"v" * shape.value_bytes
        self.text = self.value * shape.count
        self.names = [b"%0*d" % (shape.name_bytes, number) for number in range(shape.count)]

    def key(self, kind: str) -> bytes:
        return f"{kind}/".encode().ljust(self.shape.key_bytes, b"k")

    def keys(self, kind: str) -> list[bytes]:
        prefix = self.key(kind)
        return [prefix + name for name in self.names]

    @functools.cached_property
    def words(self) -> dict[str, Sequence[Argument]]:
        """What `$word` stands for in a Redis command."""
        count = self.shape.count
        values = [self.value] * count
        members = [name + self.value for name in self.names]
        places = [(f"{13 + number / count:.6f}", 38, member) for number, member in enumerate(members)]
        # Constants take much more memory in a compiled script than in its source.
        body = b"local t = {%b} return ARGV" % b",".join(b"'%b'" % name for name in self.names[: SOURCE_BYTES // (len(self.names[0]) + 3)])
        function = b"{function_name = 'f', flags = {'no-writes'}, callback = function(KEYS, ARGV) %b end}" % body
        return {
            "count": [count], "-count": [-count], "bytes": [len(self.text)], "bits": [8 * len(self.text)], "secret": [SECRET],
            "name": self.names[:1], "value": [self.value], "member": members[:1], "text": [self.text],
            "echo": [self.text[: limit("ECHO_BYTES_MAX")]], "label": [self.text[: limit("CLIENT_NAME_BYTES_MAX")]],
            "names": self.names, "values": values, "members": members, "ids": [f"{number + 1}-0" for number in range(count)],
            "fields": alternate(self.names, values), "scored": alternate(range(count), members),
            "places": [word for place in places for word in place],
            "getbits": [word for number in range(count) for word in ("GET", "u8", 8 * number)],
            "commands": ["set"] * min(count, limit("DESCRIBED_COMMANDS_MAX")),
            "awaited": self.names[: limit("AWAITED_KEYS_MAX")],
            "source": [body], "library": [b"#!lua name=library\nredis.register_function" + function],
        }

    def read(self, kind: str) -> Any:
        """Returns the key of a fixture, or whatever else a call needs to name it."""
        if kind not in self.loaded:
            try:
                self.loaded[kind] = self.load(kind) or self.key(kind)
            except (Failure, OSError):
                self.changed.add(kind)
                raise
        return self.loaded[kind]

    def change(self, kind: str) -> Any:
        """Like `read`, for a call that spoils the fixture."""
        self.changed.add(kind)
        return self.read(kind)

    def store(self, words: str, key: Sequence[bytes], arguments: Sequence[Argument]) -> None:
        if self.shape.key_bytes <= KEY_BYTES:
            self.nodes.redis(*(command(words, *key, *batch) for batch in batches(arguments, 24_000)))

    def load(self, kind: str) -> Any:
        nodes, key, words = self.nodes, self.key(kind), self.words
        plain = {
            "string": ("SET", "text"), "hash": ("HSET", "fields"), "list": ("RPUSH", "values"), "set": ("SADD", "members"),
            "zset": ("ZADD", "scored"), "geo": ("GEOADD", "places"), "hll": ("PFADD", "names"),
        }
        if kind in ("new", "newkeys", "moved", "everything"):
            pass
        elif kind == "keys":
            self.store("MSET", [], alternate(self.keys(kind), words["values"]))
        elif kind == "stream":
            add = "for n = 1, ARGV[1] do redis.call('XADD', KEYS[1], n .. '-0', ARGV[2], ARGV[3]) end"
            self.store("EVAL", [], [add, 1, key, self.shape.count, self.names[0], self.value])
            self.store("XGROUP CREATE", [key], ["unread", 0])
            self.store("XGROUP CREATE", [key], ["pending", 0])
            self.store("XREADGROUP GROUP pending reader STREAMS", [key], [">"])
        elif kind == "dump":
            return nodes.redis(command("DUMP", self.read("hash"))).split(b"\r\n", 1)[1][:-2]
        elif kind == "sha":
            return nodes.redis(command("SCRIPT LOAD", *words["source"])).split()[1]
        elif kind == "function":
            nodes.redis(command("FUNCTION LOAD REPLACE", *words["library"]))
            return "f"
        elif kind == "leader":
            self.changed.add(kind)
            return nodes.redis(command("CLUSTER MYID")).split()[1]
        elif kind == "lease":
            nodes.etcd("lease/grant", ID=LEASE, TTL=100_000)
            return LEASE
        elif kind == "leased":
            lease = int(nodes.etcd("lease/grant", TTL=100_000)["ID"])
            for batch in batches(self.keys(kind), TXN_ITEMS):
                nodes.etcd("kv/txn", success=[{"request_put": {"key": name, "lease": lease}} for name in batch])
            return lease
        elif kind in ("election", "observed"):
            leader = nodes.etcd("election/campaign", name=key, lease=self.read("lease"), value=self.text)["leader"]
            return {"name": key, "key": b"%b/%x" % (key, LEASE), "rev": int(leader["rev"]), "lease": LEASE}
        elif kind == "history":
            self.changed.add(kind)
            before = nodes.etcd("kv/put", key=b"revision")["header"]
            self.store("MSET", [], alternate(self.keys(kind), words["values"]))
            return {field: int(number) for field, number in before.items()}
        else:
            self.store(plain[kind][0], [key], words[plain[kind][1]])
        return None

    def drop_changed(self) -> None:
        if "everything" in self.changed:
            self.changed.update(self.loaded)
        for kind in sorted(self.changed):
            if kind == "lease":
                with contextlib.suppress(Refused):
                    self.nodes.etcd("lease/revoke", ID=LEASE)
            elif kind == "moved":
                self.nodes.redis(command("SELECT 1"), command("FLUSHDB"))
            elif kind in ("keys", "newkeys", "leased", "history"):
                self.store("DEL", [], self.keys(kind))
            else:
                # The second key is that of a lock or an election.
                self.store("DEL", [], [self.key(kind), b"%b/%x" % (self.key(kind), LEASE)])
            self.loaded.pop(kind, None)
            self.changed.remove(kind)

    def reshaped(self, shape: Shape) -> Data:
        """Returns the data for the next call, without spoilt fixtures and those of another shape."""
        if shape != self.shape:
            self.changed.add("everything")
        self.drop_changed()
        return self if shape == self.shape else Data(self.nodes, shape)
