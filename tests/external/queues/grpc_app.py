"""Puts and a watch over grpcio, with aetcd's stubs of the etcd API. For workload.py, each put is a job that the watch runs."""

import os
import queue
import sys
import time
from typing import Any

import grpc  # type: ignore[import-untyped]
from aetcd import rpc  # type: ignore[import-not-found]
from application import ADDRESS, HOST, USES_TLS, produce, record

KEY = b"/numbers"
RESUME_SECONDS = 0.1

Metadata = list[tuple[str, str]]


def connect() -> Any:
    target = f"{HOST}:{os.environ['QUEUE_ETCD_PORT']}"
    if USES_TLS:
        return grpc.secure_channel(target, grpc.ssl_channel_credentials())
    return grpc.insecure_channel(target)


def log_in(channel: Any) -> Metadata:
    if not ADDRESS.password:
        return []
    request = rpc.AuthenticateRequest(name=ADDRESS.username, password=ADDRESS.password)
    return [("token", rpc.AuthStub(channel).Authenticate(request).token)]


def put(channel: Any, login: Metadata) -> None:
    store = rpc.KVStub(channel)
    produce(lambda number: store.Put(rpc.PutRequest(key=KEY, value=b"%d" % number), metadata=login))


def watch(channel: Any, login: Metadata) -> None:
    """Like etcd's own client, resumes after the last event when the stream ends with UNAVAILABLE."""
    revision = rpc.KVStub(channel).Range(rpc.RangeRequest(key=KEY), metadata=login).header.revision
    record("ready")
    while True:
        requests: queue.SimpleQueue[object] = queue.SimpleQueue()
        requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=KEY, start_revision=revision + 1)))
        try:
            for reply in rpc.WatchStub(channel).Watch(iter(requests.get, None), metadata=login):
                if reply.canceled:
                    sys.exit(f"the watch was canceled: {reply}")
                for event in reply.events:
                    record("done", int(event.kv.value))
                    revision = event.kv.mod_revision
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            print(f"resuming after revision {revision}: {error.details()}", flush=True)
        requests.put(None)
        time.sleep(RESUME_SECONDS)


if __name__ == "__main__":
    connection = connect()
    {"produce": put, "work": watch}[sys.argv[1]](connection, log_in(connection))
