"""Calls for every command of every protocol, and the product's own lists of its commands."""

import argparse
import functools
import itertools
import os
import re
import struct
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from limited import Nodes, to_json
from links import LINKS, SECRET, NativeLink, Request, native_frame, varint
from measuring import Object
from processes import Failure
from resp import Argument, alternate, array, command, script, strings, transaction
from shapes import SHAPES, TXN_ITEMS, Data, from_source

FORMS = ("alone", "pipelined", "multi", "script")
ALONE, UNWRAPPED = FORMS[:1], FORMS[:2]
ROLES = ("leader", "follower")
PIPELINE_CALLS = 4


@dataclass(frozen=True)
class Call:
    protocol: str
    command: str
    label: str
    # The shape in which the call takes the most memory. In this shape it must succeed.
    heaviest: str
    forms: Sequence[str]
    # Loads the fixtures, and returns the request in one of the forms.
    build: Callable[[Data, str], Request]
    # Whether an empty node must serve a whole crowd.
    is_plain_read: bool = False

    def quick_shape(self) -> str:
        """Writes get fewer elements, because each needs new fixtures."""
        return "some" if self.heaviest in ("many", "half") and not self.is_plain_read else self.heaviest


@dataclass(frozen=True)
class Case:
    call: Call
    shape: str
    form: str = "alone"
    role: str = "leader"

    def __str__(self) -> str:
        return f"{self.call.protocol} {self.call.label} [{self.shape}, {self.form}, {self.role}]"

    def is_basic(self) -> bool:
        """Whether the case must succeed."""
        return self in (Case(self.call, self.call.heaviest), Case(self.call, self.call.quick_shape()))


def copies(form: str) -> int:
    return PIPELINE_CALLS if form == "pipelined" else 1


# Redis and Sentinel

DOCUMENTED = from_source("src/protocols/resp/command_docs/table.txt", r"^([a-z][\w -]*?) \|")
SENTINEL_SUBCOMMANDS = [
    f"sentinel {name.lower()}" for name in from_source("src/protocols/resp/sentinel/mod.rs", r'"([A-Z][A-Z-]+)"(?=,| \|)')
]
SENTINEL_CALLS = """
[tiny alone]
QUIT|RESET|INFO|ROLE; HELLO 3; AUTH default $secret; CLIENT LIST; SENTINEL MASTERS|MYID
SENTINEL MASTER|REPLICAS|SLAVES|SENTINELS|CKQUORUM|GET-MASTER-ADDR-BY-NAME apexkv
[inline+ rationed]
PING|ECHO $echo; SUBSCRIBE|PSUBSCRIBE $member; UNSUBSCRIBE|PUNSUBSCRIBE $name
"""


def expand(word: str, data: Data) -> Sequence[Argument]:
    if word[0] == "$":
        return data.words[word[1:]]
    fixture = re.fullmatch(r"\(?([@!])(\w+)(.*)", word)
    if not fixture:
        return [word]
    sign, kind, suffix = fixture.groups()
    name = data.read(kind) if sign == "@" else data.change(kind)
    if suffix == "...":
        return data.keys(kind)
    if suffix == "=":
        return alternate(data.keys(kind), data.words["values"])
    return [] if suffix == ")" else [name]


def redis_request(template: str, data: Data, form: str) -> Request:
    commands = [[argument for word in part.split() for argument in expand(word, data)] for part in template.split("&&")]
    if form == "script":
        return Request(script("return redis.call(unpack(ARGV))", *commands[0]))
    if form == "multi":
        return Request(transaction([array(commands[0])] * 2), calls=4)
    return Request(b"".join(map(array, commands)) * copies(form), calls=len(commands) * copies(form))


def redis_calls(protocol: str, table: str, forms: Sequence[str]) -> Iterator[Call]:
    for heading, section in re.findall(r"^\[(.*)\]\n([^[]*)", table, re.MULTILINE):
        shape, *traits = heading.split()
        for entry in re.split("[;\n]+", section.strip()):
            for words in itertools.product(*(word.split("|") for word in entry.split())):
                template = " ".join(words)
                first_words = template.split("&&")[-1].lower().split()[:2]
                name = " ".join(first_words)
                if name not in DOCUMENTED + SENTINEL_SUBCOMMANDS:
                    name = first_words[0]
                is_plain_read = "!" not in template and "rationed" not in traits
                build = functools.partial(redis_request, template)
                yield Call(protocol, name, template, shape, ALONE if "alone" in traits else forms, build, is_plain_read)


# The native protocol

NATIVE_ENUM = from_source("client/src/protocol.rs", r"pub enum Command \{.*?^\}")[0]
NATIVE_ROWS = re.findall(r"(\w+) = (0x\w+),", NATIVE_ENUM)
NATIVE_ROWS += from_source("client/src/protocol/coordination.rs", r"/// Command:[^\n]*\npub const (\w+): u8 = (\w+);")
NATIVE = {name.lower(): int(code, 16) for name, code in NATIVE_ROWS}
NATIVE_TXN_PARTS = 1024
WATCH_STATE_ONLY, WATCH_ENDED = 8, 3


def read_backup(link: NativeLink, opened: bytes) -> None:
    for position in itertools.count():
        if not link.call(NATIVE["backup"], b"", b"\1" + opened[:8] + struct.pack("<Q", position))[0]:
            return


def read_changes(link: NativeLink, opened: bytes) -> None:
    if opened[0] != 0:
        raise Failure(f"the changes were not opened: outcome {opened[0]}")
    read_backup(link, opened[1:])


def read_export(link: NativeLink, _opened: bytes) -> None:
    while link.call(NATIVE["backup"], b"", b"\4")[0]:
        pass


def read_state(link: NativeLink, page: bytes) -> None:
    while page[0] != WATCH_ENDED:
        page = link.response()


def open_backup(data: Data) -> bytes:
    data.read("keys")
    return b"\0"


def open_changes(data: Data) -> bytes:
    opened = data.nodes.ask("native", data.nodes.leader(), Request(native_frame(NATIVE["backup"], b"", b"\0")))
    data.read("history")
    return b"\6" + opened[8:40]


def native_txn(data: Data, writes: bool) -> bytes:
    """Each write returns the previous value."""
    (data.change if writes else data.read)("keys")
    keys = data.keys("keys")[:NATIVE_TXN_PARTS]
    if writes:
        parts = [struct.pack("<BIIQ", 17, len(key), len(data.value), 0) + key + data.value for key in keys]
        return struct.pack("<4H", 0, len(keys), 0, 0) + b"".join(parts)
    return struct.pack("<4H", 0, 0, len(keys), 0) + b"".join(struct.pack("<BI", 1, len(key)) + key for key in keys)


def native_calls() -> Iterator[Call]:
    def call(
        label: str, shape: str, parts: Callable[[Data], tuple[bytes, bytes]], follow: Callable[[NativeLink, bytes], None] | None = None
    ) -> Call:
        name = label.split()[0].lower()

        def build(data: Data, form: str) -> Request:
            return Request(native_frame(NATIVE[name], *parts(data)) * copies(form), calls=copies(form), follow=follow)

        is_plain_read = name in ("get", "getv", "scan", "ping", "status", "peek") or label == "TXN reads"
        return Call("native", name, label, shape, ALONE if follow or name == "watch" else UNWRAPPED, build, is_plain_read)

    page, any_age = struct.pack("<IB", 10_000, 0), struct.pack("<IQ", 2**32 - 1, 0)
    yield call("SET", "large", lambda data: (data.change("new"), data.text))
    yield call("GET", "large", lambda data: (data.read("string"), b""))
    yield call("GETV", "large", lambda data: (data.read("string"), b""))
    yield call("DEL", "keys", lambda data: (data.change("string"), b""))
    yield call("CAS", "large", lambda data: (data.change("new"), bytes(8) + data.text))
    yield call("SCAN", "many", lambda data: (data.read("keys"), page))
    yield call("PING", "large", lambda data: (b"", data.text[:1024]))
    yield call("STATUS", "tiny", lambda _: (b"", b""))
    yield call("BACKUP", "many", lambda data: (b"", open_backup(data)), read_backup)
    yield call("BACKUP export", "many", lambda data: (b"", b"\3" + data.read("keys")), read_export)
    yield call("BACKUP changes", "many", lambda data: (b"", open_changes(data)), read_changes)
    yield call("TXN reads", "few", lambda data: (b"", native_txn(data, writes=False)))
    yield call("TXN writes", "few", lambda data: (b"", native_txn(data, writes=True)))
    yield call("UPDATE append", "large", lambda data: (data.change("string"), b"\2x"))
    yield call("UPDATE store", "large", lambda data: (data.change("string"), b"\4" + data.text))
    yield call("PEEK key", "large", lambda data: (data.read("string"), any_age))
    yield call("PEEK prefix", "many", lambda data: (data.read("keys"), any_age + page))
    yield call("MEMBER upgrade", "tiny", lambda _: (b"", b"\6" + bytes(5)))
    yield call("AUTH list", "tiny", lambda _: (b"", b"\4" + bytes(4)))
    yield call("WATCH state", "many", lambda data: (data.read("keys"), bytes([WATCH_STATE_ONLY]) + bytes(24)), read_state)
    yield call("WATCH events", "many", lambda data: (data.key("history"), struct.pack("<17xQ", data.read("history")["revision"])))
    yield call("LEASE grant", "tiny", lambda _: (b"", struct.pack("<BQ", 1, 1000)))
    yield call("LEASE revoke", "names", lambda data: (b"", struct.pack("<BQ", 3, data.change("leased"))))
    yield call("SESSION open", "tiny", lambda _: (b"", struct.pack("<BH", 1, 10)))


# etcd

ETCD_ROWS = from_source("src/protocols/etcd/call.rs", r'\(\s*Method::(\w+),\s*"([^"]+)",\s*&\[\s*"([^"]+)"')
ETCD = {name: (grpc, f"/v3/{gateway}") for name, grpc, gateway in ETCD_ROWS}


@functools.cache
def fields_of(message: str) -> dict[str, tuple[int, str]]:
    """The number and the type of each field, by its name in JSON."""
    body = from_source("src/protocols/etcd/messages/types.rs", rf"^ *{message} \{{(.*?)\}};")[0]
    fields = re.findall(r'(\d+) (\w+)(?: as "(\w+)")?: (?:\w+<)*(\w+)', body)
    return {alias or name: (int(number), kind) for number, name, alias, kind in fields}


def protobuf(kind: str, message: Object) -> bytes:
    parts = []
    for name, values in message.items():
        number, field_kind = fields_of(kind)[name]
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                parts += [varint(number << 3), varint(value)]
                continue
            if isinstance(value, dict):
                value = protobuf(field_kind, value)
            data = value.encode() if isinstance(value, str) else value
            parts += [varint(number << 3 | 2), varint(len(data)), data]
    return b"".join(parts)


def etcd_request(protocol: str, method: str, message: Object) -> Request:
    # The first message of a watch only confirms it.
    messages = {"Watch": 2, "Observe": 1, "LeaseKeepAlive": 1}.get(method)
    if protocol == "json":
        return Request(to_json(message), ETCD[method][1], messages=messages)
    encoded = protobuf({"Compact": "Compaction", "Observe": "Leader"}.get(method, method) + "Request", message)
    return Request(struct.pack(">BI", 0, len(encoded)) + encoded, ETCD[method][0], messages=messages)


def etcd_calls(protocol: str) -> Iterator[Call]:
    def call(label: str, shape: str, message: Callable[[Data], Object] = lambda _: {}) -> Call:
        method = label.split()[0]

        def build(data: Data, form: str) -> Request:
            return replace(etcd_request(protocol, method, message(data)), calls=copies(form))

        is_plain_read = method in ("Range", "LeaseTimeToLive", "LeaseLeases", "MemberList", "Status", "Leader") or label == "Txn ranges"
        return Call(protocol, method.lower(), label, shape, UNWRAPPED if protocol == "grpc" else ALONE, build, is_plain_read)

    def prefix(key: bytes, **more: object) -> Object:
        return {"key": key, "range_end": key + b"\xff", **more}

    def puts(data: Data) -> Object:
        data.change("keys")
        return {"success": [{"request_put": {"key": key, "value": data.value, "prev_kv": True}} for key in data.keys("keys")[:TXN_ITEMS]]}

    def ranges(data: Data) -> Object:
        count = min(data.shape.count, TXN_ITEMS)
        return {"success": [{"request_range": prefix(data.read("keys"), limit=data.shape.count // count)}] * count}

    def watch(data: Data) -> Object:
        return {"create_request": prefix(data.key("history"), start_revision=data.read("history")["revision"], prev_kv=True)}

    def beside_keys(data: Data) -> Object:
        data.read("keys")
        return {}

    yield call("Range key", "large", lambda data: {"key": data.read("string")})
    yield call("Range prefix", "many", lambda data: prefix(data.read("keys")))
    yield call("Range sorted by value", "few", lambda data: prefix(data.read("keys"), sort_order=2, sort_target=4))
    yield call("Put", "large", lambda data: {"key": data.change("string"), "value": data.text, "prev_kv": True})
    yield call("DeleteRange", "many", lambda data: prefix(data.change("keys"), prev_kv=True))
    yield call("Txn puts", "few", puts)
    yield call("Txn ranges", "many", ranges)
    yield call("Compact", "tiny", lambda data: {"revision": data.read("history")["revision"]})
    yield call("Watch", "many", watch)
    yield call("LeaseGrant", "tiny", lambda _: {"TTL": 2})
    yield call("LeaseRevoke", "names", lambda data: {"ID": data.change("leased")})
    yield call("LeaseKeepAlive", "tiny", lambda data: {"ID": data.read("lease")})
    yield call("LeaseTimeToLive", "names", lambda data: {"ID": data.read("leased"), "keys": True})
    for method in ("LeaseLeases", "MemberList", "Status", "Alarm", "Defragment"):
        yield call(method, "tiny")
    yield call("HashKV", "many", beside_keys)
    yield call("Snapshot", "many", beside_keys)
    yield call("Authenticate", "tiny", lambda _: {"name": "root", "password": SECRET.decode()})
    yield call("MoveLeader", "tiny", lambda data: {"targetID": int(data.nodes.etcd("maintenance/status")["leader"])})
    yield call("Lock", "keys", lambda data: {"name": data.change("new"), "lease": data.read("lease")})
    yield call("Unlock", "keys", lambda data: {"key": data.change("election")["key"]})
    yield call("Campaign", "large", lambda data: {"name": data.change("new"), "lease": data.read("lease"), "value": data.text})
    yield call("Proclaim", "large", lambda data: {"leader": data.change("election"), "value": data.text})
    yield call("Leader", "large", lambda data: {"name": data.read("election")["name"]})
    # An observer waits for a leader, so no other call of a mix may end its election.
    yield call("Observe", "large", lambda data: {"name": data.read("observed")["name"]})
    yield call("Resign", "keys", lambda data: {"leader": data.change("election")})


# The admin port

VIEWS = re.findall(r'"(\w+)"', from_source("src/admin/browse/mod.rs", r"const VIEWS:.*?\n\];")[0])
ROUTES = from_source("src/admin/mod.rs", r'name: "(/[^"]*)"') + [f"/browse/{view}" for view in [*VIEWS, "login"]]


def admin_calls() -> Iterator[Call]:
    def call(route: str, shape: str, fixture: str, parameter: str = "") -> Call:
        def build(data: Data, _form: str) -> Request:
            data.read(fixture)
            return Request(b"", f"{route}?{parameter}={data.key(fixture).decode()}" if parameter else route)

        return Call("admin", route, f"{route} {fixture}" if parameter else route, shape, ALONE, build)

    for route in ROUTES:
        yield call(route, "names", "leased") if route.startswith("/browse/") else call(route, "tiny", "new")
    yield call("/browse/keys", "few", "keys", "prefix")
    for fixture in ("string", "hash", "list", "set", "zset", "stream"):
        yield call("/browse/value", "few", fixture, "key")


# All protocols


def all_calls() -> list[Call]:
    table = Path(__file__).with_name("redis_calls.txt").read_text()
    table += "[tiny]\n" + ";".join(name.upper() for name in DOCUMENTED if name.endswith(" help"))
    redis = [*redis_calls("resp", table, FORMS), *redis_calls("sentinel", SENTINEL_CALLS, UNWRAPPED)]
    return [*redis, *native_calls(), *etcd_calls("grpc"), *etcd_calls("json"), *admin_calls()]


def commands_without_call(nodes: Nodes) -> list[str]:
    tables = {
        "resp": [name.decode().replace("|", " ") for name in strings(nodes.redis(command("COMMAND LIST")))] + DOCUMENTED,
        "sentinel": from_source("src/protocols/resp/session.rs", r'row\(\s*"(\w+)",[^,]*,[^,]*SENTINEL') + SENTINEL_SUBCOMMANDS,
        "native": list(NATIVE), "grpc": list(ETCD), "json": list(ETCD), "admin": ROUTES,
    }
    wanted = {f"{protocol} {name.lower()}" for protocol, names in tables.items() for name in names}
    called = {f"{call.protocol} {name}" for call in all_calls() for name in (call.command, call.command.split()[0])}
    return sorted(wanted - called)


def add_filters(parser: argparse.ArgumentParser, roles: tuple[str, ...] = ROLES) -> None:
    add = parser.add_argument
    add("--protocol", nargs="+", choices=list(LINKS), default=list(LINKS))
    add("--command", nargs="+", type=str.lower, metavar="NAME", help="such as hgetall, client, 'client list', range or /metrics")
    add("--shape", nargs="+", choices=list(SHAPES), help="send each call in each of these shapes")
    add("--form", nargs="+", choices=FORMS, help="send each call in each of these forms")
    add("--role", nargs="+", choices=roles, help="send each call to each of these nodes")
    add("--all", action="store_true", help="send each call in every way that the other flags allow")
    add("--share", type=float, default=1, metavar="FRACTION", help="run only this share of the cases, which the seed chooses")
    add("--seed", type=int, default=int(os.environ.get("APEXKV_SEED") or 1), help="default: APEXKV_SEED, or 1")
    add("--without-ledger", action="store_true", help="accept a release before 0.5.0, which reports no grants")


def chosen_calls(options: argparse.Namespace) -> list[Call]:
    calls = [call for call in all_calls() if call.protocol in options.protocol]
    if options.command:
        calls = [call for call in calls if {call.command, call.command.split()[0]} & set(options.command)]
    if not calls:
        raise Failure("no call matches --protocol and --command")
    return calls


def cases_of(call: Call, options: argparse.Namespace, is_exhaustive: bool) -> list[Case]:
    """The cases that the filters name. Where a filter is not given, all values count or only the basic one."""
    shapes = options.shape or (SHAPES if is_exhaustive and call.heaviest != "tiny" else [call.heaviest])
    forms = [form for form in options.form or (FORMS if is_exhaustive else ALONE) if form in call.forms]
    roles = options.role or (ROLES if is_exhaustive else ROLES[:1])
    return [Case(call, *values) for values in itertools.product(shapes, forms, roles)]
