"""Counters for workload.py, which describes their environment and their journal: counter_app.py KIND produce"""

import base64
import http.client
import json
import os
import ssl
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from apiserver import CONFIG_MAPS, REQUEST_TIMEOUT_SECONDS, config_map
from application import HOST, connect, paced, record
from measuring import Object

KEY = "counter"


class BadReply(Exception):
    """A reply is an error, or contradicts another."""


def count(increments: Sequence[Callable[[], int]], total: Callable[[], int]) -> None:
    """Repeats each way to increment the counter on a thread of its own. Each returns the new value."""

    def repeat(increment: Callable[[], int]) -> None:
        previous = 0
        for _ in paced():
            try:
                value = increment()
            except Exception as error:
                record("unconfirmed", f"{increment.__name__}: {error}")
                continue
            if value <= previous:
                record("error", f"{increment.__name__} returned {value} after {previous}")
            record("sent", value)
            previous = value

    with ThreadPoolExecutor(len(increments)) as threads:
        list(threads.map(repeat, increments))
    record("total", total())


def count_in_redis() -> None:
    client = connect()
    client.set(KEY, 0)
    lua = client.register_script("return redis.call('INCR', KEYS[1])")

    def command() -> int:
        return int(client.incr(KEY))

    def script() -> int:
        return int(lua([KEY]))

    def transaction() -> int:
        before, value = client.pipeline().get(KEY).incr(KEY).execute()
        if int(before) + 1 != value:
            raise BadReply(before, value)
        return int(value)

    def pipeline() -> int:
        commands = client.pipeline(transaction=False)
        replies = commands.set("mark", "").get(KEY).incr(KEY).get(KEY).delete("mark").execute()
        _, before, value, after, deleted = replies
        if not int(before) < value <= int(after) or deleted != 1:
            raise BadReply(replies)
        return int(value)

    count([command, script, transaction, pipeline], lambda: int(client.get(KEY)))


def count_in_long_pipelines() -> None:
    """Each pipeline takes several writes to the socket. If it is cut, redis-py sends all of it again."""
    client = connect(by_url=False)

    def long_pipeline() -> int:
        commands = client.pipeline(transaction=False).incr("pipelines")
        for row in range(20):
            commands.set(f"row:{row}", "r" * 1000)
        return int(commands.execute()[0])

    count([long_pipeline], lambda: int(client.get("pipelines")))


def request(connection: http.client.HTTPConnection, method: str, path: str, body: Object, token: str = "") -> Object:
    headers = {"Content-Type": "application/json"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    try:
        connection.request(method, path, json.dumps(body).encode() if body else None, headers)
        response = connection.getresponse()
        reply: Object = json.load(response)
    except (OSError, http.client.HTTPException):
        # The next request opens it again.
        connection.close()
        raise
    if response.status >= 300:
        raise BadReply(method, path, response.status, reply.get("message"))
    return reply


class EtcdCounter:
    """A client of the JSON gateway. The counter is the version of a key, which each put raises."""

    key = base64.b64encode(b"/counter").decode()
    mark = base64.b64encode(b"/mark").decode()

    def __init__(self) -> None:
        self.connection = http.client.HTTPConnection(HOST, int(os.environ["QUEUE_ETCD_PORT"]), REQUEST_TIMEOUT_SECONDS)

    def call(self, path: str, **body: object) -> Object:
        return request(self.connection, "POST", f"/v3/{path}", body)

    def read(self) -> int:
        reply = self.call("kv/range", key=self.key)
        return int(reply["kvs"][0]["version"]) if "kvs" in reply else 0

    def put(self) -> int:
        reply = self.call("kv/put", key=self.key, prev_kv=True)
        return int(reply["prev_kv"]["version"]) + 1 if "prev_kv" in reply else 1

    def compare_and_put(self) -> int:
        while True:
            version = self.read()
            unchanged = {"key": self.key, "target": "VERSION", "result": "EQUAL", "version": version}
            reply = self.call("kv/txn", compare=[unchanged], success=[{"request_put": {"key": self.key}}])
            if reply.get("succeeded"):
                return version + 1

    def put_after_lease(self) -> int:
        """A deletion or a revocation that ran twice would find nothing."""
        lease = self.call("lease/grant", TTL=600)["ID"]
        self.call("kv/put", key=self.mark, lease=lease)
        reply = self.call("kv/deleterange", key=self.mark)
        if reply.get("deleted") != "1":
            raise BadReply(reply)
        self.call("lease/revoke", ID=lease)
        return self.put()


def count_in_etcd() -> None:
    count([EtcdCounter().put, EtcdCounter().compare_and_put, EtcdCounter().put_after_lease], EtcdCounter().read)


def count_in_kubernetes() -> None:
    """The only writer of its ConfigMaps, so a conflict is an error too."""
    tls = ssl.create_default_context(cafile=os.environ["QUEUE_KUBE_CERTIFICATE"])
    port = int(os.environ["QUEUE_KUBE_PORT"])
    connection = http.client.HTTPSConnection(HOST, port, timeout=REQUEST_TIMEOUT_SECONDS, context=tls)

    def call(method: str, path: str, body: Object) -> Object:
        return request(connection, method, CONFIG_MAPS + path, body, os.environ["QUEUE_KUBE_TOKEN"])

    def create_delete_update() -> int:
        name = os.urandom(8).hex()
        call("POST", "", config_map(name))
        call("DELETE", f"/{name}", {})
        counter = call("GET", f"/{KEY}", {})
        counter["data"]["value"] = str(int(counter["data"]["value"]) + 1)
        return int(call("PUT", f"/{KEY}", counter)["data"]["value"])

    call("POST", "", config_map(KEY, "0"))
    count([create_delete_update], lambda: int(call("GET", f"/{KEY}", {})["data"]["value"]))


if __name__ == "__main__":
    kinds = {"redis": count_in_redis, "pipelines": count_in_long_pipelines, "etcd": count_in_etcd, "kubernetes": count_in_kubernetes}
    kinds[sys.argv[1]]()
