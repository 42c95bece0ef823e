"""One node without the package, under systemd's limits on tasks, memory and paths (deploying.md, limits.md)."""

import contextlib
import os
import selectors
import socket
from collections import Counter
from pathlib import Path

from points import eventually, must, point, prints, sh
from redis_line import Redis, fill
from system import CLI, CONFIG, edit, show, unit_logs, unit_serves

CROWD = 300
VALUE = "v" * 1_000_000
# Nodes favour clients on loopback.
OTHER_HOST = "192.0.2.10"
# The crowd leaves these connections to the other clients.
SPARE_CONNECTIONS = 30


def install() -> None:
    section = Path("/rig/deploying.md").read_text().partition("## Without the package")[2]
    must("install -m 755 /rig/bin/* /usr/local/bin")
    must(section.split("```")[1].removeprefix("sh"))
    point("the units start without the package", sh("systemctl start apexkv apexkv-proxy"))
    point("the proxy reaches the node", sh("redis-cli set greeting hello").text == "OK")
    must("systemctl stop apexkv-proxy")


def restart_with(limit: str) -> None:
    edit("apexkv", f"[Service]\n{limit}")
    must("systemctl restart apexkv")
    assert unit_serves()


def limit_tasks() -> None:
    restart_with("TasksMax=200")
    crowd = [Redis(9001) for _ in range(CROWD)]
    served = [client.call("PING") for client in crowd].count("+PONG")
    # The node may have closed connections that were idle for 10 s.
    can_write = any(client.call("SET", "crowd", "1") == "+OK" for client in crowd)
    point(f"TasksMax=200 refuses some of {CROWD} connections, and serves others", served < CROWD and can_write, f"{served} served")
    crowd.clear()
    point("the node outlives the connections", unit_serves() and show("NRestarts") == "0")


def read_value(client: Redis) -> str:
    """Reads a reply that should be an array of VALUE alone. Returns `value`, an error's first word, `closed` or `corrupt`."""
    expected = f"${len(VALUE)}\r\n{VALUE}\r\n".encode()
    try:
        header = client.replies.readline()
        if header.startswith(b"-"):
            return header.split()[0].decode()
        body = client.replies.read(len(expected))
    except ConnectionError:
        return "closed"
    if len(body) < len(expected):
        return "closed"
    return "value" if body == expected else "corrupt"


def read_in_crowd(*request: str) -> Counter[str]:
    """All clients send the request before any client reads. Together, the replies exceed the node's memory."""
    outcomes: Counter[str] = Counter()
    crowd = [Redis(9001) for _ in range(CROWD)]
    with selectors.DefaultSelector() as waiting:
        for client in crowd:
            client.send(*request)
            waiting.register(client.socket, selectors.EVENT_READ, client)
        while waiting.get_map():
            ready = waiting.select(120)
            assert ready, "some readers get no reply"
            for key, _ in ready:
                outcomes[read_value(key.data)] += 1
                waiting.unregister(key.fileobj)
    return outcomes


def check_crowd(node: str, *request: str) -> None:
    outcomes = read_in_crowd(*request)
    seen = ", ".join(f"{outcome}: {count}" for outcome, count in outcomes.items())
    point(f"{CROWD} clients read 1 MB each with {request[0]} from {node}", outcomes["value"] == CROWD, seen)
    point(f"{node} outlives the readers", unit_serves() and show("NRestarts") == "0")


def begin_uploads(count: int) -> list[socket.socket]:
    """Each client sends a SET of 1 MB without its last byte, as far as the node and the sockets take it."""
    request = memoryview(f"*3\r\n$3\r\nSET\r\n$6\r\nupload\r\n${len(VALUE)}\r\n{VALUE}\r".encode())
    crowd = [socket.create_connection(("127.0.0.1", 9001), 60, (OTHER_HOST, 0)) for _ in range(count)]
    with selectors.DefaultSelector() as sending:
        for client in crowd:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32 << 10)
            client.setblocking(False)
            sending.register(client, selectors.EVENT_WRITE, request)
        while ready := sending.select(2):
            for key, _ in ready:
                sending.unregister(key.fd)
                with contextlib.suppress(ConnectionError):
                    if rest := key.data[os.write(key.fd, key.data) :]:
                        sending.register(key.fd, selectors.EVENT_WRITE, rest)
    return crowd


def pop_job() -> bool:
    worker = Redis(9001, source=OTHER_HOST)
    return worker.call("LPOP", "jobs") == "$3"


def check_uploads() -> None:
    """Unlike version 1, cgroup version 2 counts the sockets against the limit."""
    limit = int(must(f"{CLI} config get maxclients | tail -1"))
    crowd = begin_uploads(limit - SPARE_CONNECTIONS)
    point(f"a new worker gets a job beside {len(crowd)} uploads of 1 MB", eventually(pop_job))
    cgroup = Path(f"/sys/fs/cgroup{show('ControlGroup')}")
    peak = int((cgroup / "memory.peak").read_text()) >> 20
    sockets = must(f"grep '^sock ' {cgroup}/memory.stat")
    point("the full node outlives the uploads", show("NRestarts") == "0", f"peak with the page cache {peak} MiB, {sockets}")
    for client in crowd:
        client.close()


def limit_memory() -> None:
    must(f"ip address add {OTHER_HOST}/32 dev lo; echo 'insecure = true' >> {CONFIG}")
    restart_with("MemoryMax=256M")
    point("the node sees MemoryMax=256M", unit_logs("may use 256 MiB"))
    assert Redis(9001).call("RPUSH", "list", VALUE) == ":1"
    assert Redis(9001).call("SET", "string", VALUE) == "+OK"
    assert Redis(9001).call("RPUSH", "jobs", *["job"] * 100) == ":100"
    check_crowd("the empty node", "LRANGE", "list", "0", "-1")
    accepted, reply = fill(9001)
    point("MemoryMax=256M refuses keys in time", reply == "-OOM" and show("NRestarts") == "0", f"{reply} after {accepted} MiB")
    check_crowd("the full node", "MGET", "string")
    check_uploads()
    must(f"kill -9 {show('MainPID')}")
    point("the full node returns after kill -9", unit_serves() and show("NRestarts") == "1")


def move_data() -> None:
    must(f"""install -d -o apexkv /srv/apexkv; sed -i 's#^data-dir.*#data-dir = "/srv/apexkv/data"#' {CONFIG}""")
    sh("systemctl restart apexkv")
    point("a read-only data directory names its remedy", unit_logs("ReadWritePaths"))
    edit("apexkv", "[Unit]\nRequiresMountsFor=/srv/apexkv\n[Service]\nReadWritePaths=/srv/apexkv")
    point("the remedy works", sh("systemctl restart apexkv") and prints(f"{CLI} set greeting hello", "OK"))


def add_address_late() -> None:
    """A VPN or a second network card may get its address after network-online.target."""
    must(f"""printf 'listen-redis = "192.0.2.1:6379"\\n' >> {CONFIG}
        systemctl stop apexkv
        systemctl start --no-block apexkv""")
    assert unit_logs("192.0.2.1")
    # The delay is the fault: it outlasts the interval of systemd's limit on starts.
    must("sleep 10; ip address add 192.0.2.1/32 dev lo")
    point("the node serves once a late listen address exists", prints("redis-cli -h 192.0.2.1 get greeting", "hello"))


def first_boot() -> None:
    install()
    limit_tasks()
    limit_memory()
    move_data()
    add_address_late()


BOOTS = [first_boot]
