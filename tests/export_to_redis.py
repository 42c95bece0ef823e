#!/usr/bin/env python3
"""Turns an export into commands for Redis 7: apexkv-client export | python3 export_to_redis.py | redis-cli --pipe"""

import base64
import json
import sys
from collections.abc import Callable
from typing import Any


def send(*args: object) -> None:
    encoded = [arg if isinstance(arg, bytes) else str(arg).encode() for arg in args]
    sys.stdout.buffer.write(b"*%d\r\n" % len(args) + b"".join(b"$%d\r\n%s\r\n" % (len(arg), arg) for arg in encoded))


def send_stream(key: bytes, stream: dict[str, Any], decode: Callable[[str], bytes]) -> None:
    for entry in stream.get("entries", []):
        send("XADD", key, entry["id"], *map(decode, entry["fields"]))
    if "last_id" in stream:
        # This creates a stream that has no entries.
        send("XGROUP", "CREATE", key, "import", 0, "MKSTREAM")
        send("XGROUP", "DESTROY", key, "import")
        send("XSETID", key, stream["last_id"], "ENTRIESADDED", stream["entries_added"], "MAXDELETEDID", stream["max_deleted_id"])
    for group in stream.get("groups", []):
        read = -1 if group["entries_read"] is None else group["entries_read"]
        send("XGROUP", "CREATE", key, decode(group["name"]), group["last_delivered_id"], "ENTRIESREAD", read)
    for consumer in stream.get("consumers", []):
        send("XGROUP", "CREATECONSUMER", key, decode(consumer["group"]), decode(consumer["name"]))
    for entry in stream.get("pending", []):
        options = ["TIME", entry["delivered_at_ms"], "RETRYCOUNT", entry["deliveries"], "FORCE", "JUSTID"]
        send("XCLAIM", key, decode(entry["group"]), decode(entry["consumer"]), 0, entry["id"], *options)


def main() -> None:
    for line in map(json.loads, sys.stdin.buffer):
        if line["type"] == "end":
            return
        if line["type"] == "header":
            continue
        decode: Callable[[str], bytes] = str.encode if "value" in line else base64.b64decode
        value = line.get("value", line.get("value_base64"))
        if line["type"] == "library":
            send("FUNCTION", "LOAD", "REPLACE", decode(value))
            continue
        key = line["key"].encode() if "key" in line else base64.b64decode(line["key_base64"])
        send("SELECT", line.get("db", 0))
        if "part" not in line:
            send("DEL", key)
        if line["type"] == "string":
            send("SET", key, decode(value))
        elif line["type"] == "hash":
            send("HSET", key, *(decode(text) for pair in value.items() for text in pair))
            for field, ttl_ms in line.get("field_ttls_ms", {}).items():
                send("HPEXPIRE", key, ttl_ms, "FIELDS", 1, field)
            for field, ttl_ms in line.get("field_ttls_ms_base64", {}).items():
                send("HPEXPIRE", key, ttl_ms, "FIELDS", 1, base64.b64decode(field))
        elif line["type"] == "zset":
            send("ZADD", key, *(arg for member, score in value.items() for arg in (score, decode(member))))
        elif line["type"] == "stream":
            send_stream(key, value, decode)
        else:
            send("RPUSH" if line["type"] == "list" else "SADD", key, *map(decode, value))
        if "ttl_ms" in line and not line.get("more"):
            send("PEXPIRE", key, line["ttl_ms"])
    sys.exit("the export is truncated")


if __name__ == "__main__":
    main()
