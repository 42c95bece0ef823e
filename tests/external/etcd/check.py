"""Checks the etcd API of three nodes with etcdctl and kube-apiserver, before and after a kill of the leader: `make etcd-tests`.

It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
import base64
import contextlib
import json
import os
import shutil
from pathlib import Path

from apiserver import CONFIG_MAPS, ApiServer, config_map
from measuring import Object
from processes import HOST, Command, Failure, Process, output, require_programs, run_main, scratch_in
from stores import ApexKV, Etcd, Store


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failure(f"{what}: expected {wanted!r}, found {found!r}")
    print(f"ok: {what}", flush=True)


def text(encoded: str) -> str:
    return base64.b64decode(encoded).decode()


class Etcdctl:
    def __init__(self, program: str, store: Store) -> None:
        self.program, self.store, self.scratch = program, store, store.scratch

    def command(self, *args: object, node: int | None = None) -> Command:
        """For one node, or for all."""
        endpoints = self.store.etcd_endpoints() if node is None else f"{HOST}:{self.store.etcd_ports[node]}"
        return [self.program, "--endpoints", endpoints, "--dial-timeout", "20s", "--command-timeout", "20s", *args]

    def run(self, *args: object, node: int | None = None, stdin: str = "") -> Object:
        reply: Object = json.loads(output(self.command("-w", "json", *args, node=node), stdin))
        return reply

    def put(self, key: str, value: str, *flags: object, node: int | None = None) -> int:
        """Returns the revision."""
        return int(self.run("put", key, value, *flags, node=node)["header"]["revision"])

    def get(self, *args: object, node: int | None = None) -> list[tuple[str, str]]:
        return [(text(pair["key"]), text(pair["value"])) for pair in self.run("get", *args, node=node).get("kvs", [])]

    def grant(self, seconds: int) -> str:
        return f"{self.run('lease', 'grant', seconds)['ID']:x}"

    def error(self, *args: object) -> str:
        """Returns the message of a command that must fail."""
        try:
            output(self.command(*args))
        except Failure as failure:
            return str(failure).rpartition("etcdserver: ")[2]
        return "no error"

    def watch(self, prefix: str, revision: int, node: int | None = None) -> Process:
        return self.scratch.start(self.command("-w", "json", "watch", "--prefix", prefix, "--rev", revision, node=node))

    def events(self, watch: Process, last_revision: int) -> list[tuple[str, int]]:
        """Waits for the event of a revision, ends the watch, and returns each event's key and revision."""

        def received() -> list[tuple[str, int]]:
            lines = watch.log.read_text().split("\n")[:-1]
            replies = [json.loads(line) for line in lines if line.startswith('{"Header"')]
            events = [(text(event["kv"]["key"]), event["kv"]["mod_revision"]) for reply in replies for event in reply["Events"] or []]
            return events if events and events[-1][1] >= last_revision else []

        events = self.scratch.wait_for(f"the event of revision {last_revision}", received)
        watch.kill()
        return events


def check_keys(etcdctl: Etcdctl) -> None:
    expect("member list", len(etcdctl.run("member", "list")["members"]), 3)
    revisions = [etcdctl.put(f"/keys/{node}", "first", node=node) for node in range(3)]
    expect("every node writes, with rising revisions", revisions, sorted(set(revisions)))
    first = [(f"/keys/{node}", "first") for node in range(3)]
    expect("every node reads", [etcdctl.get("--prefix", "/keys/", node=node) for node in range(3)], [first] * 3)
    page = etcdctl.run("get", "--prefix", "/keys/", "--limit", 2)
    expect("a limit", (len(page["kvs"]), page["more"], page["count"]), (2, True, 3))

    changed = etcdctl.put("/keys/0", "second")
    (pair,) = etcdctl.run("get", "/keys/0")["kvs"]
    expect("a key's revisions", (pair["create_revision"], pair["mod_revision"], pair["version"]), (revisions[0], changed, 2))
    expect("an old revision", etcdctl.get("/keys/0", "--rev", revisions[2]), first[:1])

    swap = f'mod("/keys/0") = "{changed}"\n\nput /keys/0 third\n\nput /keys/1 lost\n\n'
    outcomes = [etcdctl.run("txn", stdin=swap) for _ in range(2)]
    expect("a compare succeeds once", [outcome.get("succeeded", False) for outcome in outcomes], [True, False])
    expect("both branches ran", etcdctl.get("/keys/0", "/keys/2"), [("/keys/0", "third"), ("/keys/1", "lost")])

    deletion = etcdctl.run("del", "--prefix", "/keys/")
    expect("delete a prefix", (deletion["deleted"], etcdctl.get("--prefix", "/keys/")), (3, []))
    swapped, lost, deleted = (reply["header"]["revision"] for reply in (*outcomes, deletion))
    history = [("/keys/0", changed), ("/keys/0", swapped), ("/keys/1", lost), *((key, deleted) for key, _ in first)]
    expect("a watch from an old revision", etcdctl.events(etcdctl.watch("/keys/", changed), deleted), history)

    output(etcdctl.command("compaction", deleted))
    expect("compaction", etcdctl.error("get", "/keys/0", "--rev", changed), "mvcc: required revision has been compacted")


def check_leases(etcdctl: Etcdctl) -> None:
    lease = etcdctl.grant(600)
    etcdctl.put("/leased", "value", "--lease", lease)
    expect("a lease's keys", [text(key) for key in etcdctl.run("lease", "timetolive", lease, "--keys")["keys"]], ["/leased"])
    expect("keep-alive", etcdctl.run("lease", "keep-alive", "--once", lease)["TTL"], 600)
    etcdctl.run("lease", "revoke", lease)
    expect("revoking deletes the keys", etcdctl.get("/leased"), [])
    expect("a revoked lease", etcdctl.error("put", "/leased", "value", "--lease", lease), "requested lease not found")
    etcdctl.put("/leased", "value", "--lease", etcdctl.grant(3))
    etcdctl.scratch.wait_for("a lease to expire", lambda: not etcdctl.get("/leased"))
    print("ok: a lease expires")

    # mkdir fails while another holder's folder exists.
    script, folder = 'mkdir "$0" && sleep 0.2 && rmdir "$0" && echo alone', etcdctl.scratch.folder / "held"
    holders = [etcdctl.scratch.start(etcdctl.command("lock", "/lock", "--", "sh", "-c", script, folder, node=node)) for node in range(3)]
    etcdctl.scratch.wait_for("all holders of the lock", lambda: all(holder.has_finished() for holder in holders))
    expect("a lock has one holder at a time", ["alone" in holder.log.read_text().split() for holder in holders], [True] * 3)


def check_objects(server: ApiServer) -> None:
    def names(page: Object) -> list[str]:
        return [item["metadata"]["name"] for item in page["items"]]

    created = [server.request("POST", CONFIG_MAPS, config_map(name, "first")) for name in "abcde"]
    expect("create objects", [status for status, _ in created], [201] * 5)
    expect("create one twice", server.request("POST", CONFIG_MAPS, config_map("a"))[1].get("reason"), "AlreadyExists")
    _, page = server.request("GET", f"{CONFIG_MAPS}?limit=3")
    update = config_map("e", "second", created[4][1]["metadata"]["resourceVersion"])
    expect("an update succeeds once", [server.request("PUT", f"{CONFIG_MAPS}/e", update)[0] for _ in range(2)], [200, 409])
    expect("delete an object", [server.request(method, f"{CONFIG_MAPS}/d")[0] for method in ("DELETE", "GET")], [200, 404])
    _, rest = server.request("GET", f"{CONFIG_MAPS}?limit=3&continue={page['metadata']['continue']}")
    pages = (names(page), names(rest), [item["data"]["value"] for item in rest["items"]])
    expect("pages show one state", pages, (["a", "b", "c"], ["d", "e"], ["first", "first"]))
    event = {"metadata": {"name": "event"}, "involvedObject": {"kind": "ConfigMap", "namespace": "default", "name": "a"}}
    expect("an event, which has a lease", server.request("POST", "/api/v1/namespaces/default/events", event)[0], 201)


def check_failover(etcdctl: Etcdctl, server: ApiServer) -> None:
    store, scratch = etcdctl.store, etcdctl.scratch
    leader = store.leader()
    follower = (leader + 1) % len(store.nodes)
    lease = etcdctl.grant(600)
    before = etcdctl.put("/failover/before", "value", "--lease", lease)
    watch = etcdctl.watch("/failover/", before)
    version = server.request("GET", CONFIG_MAPS)[1]["metadata"]["resourceVersion"]
    with contextlib.closing(server.connect()) as connection:
        stream = server.send(connection, "GET", f"{CONFIG_MAPS}?watch=1&resourceVersion={version}")
        server.request("POST", CONFIG_MAPS, config_map("before"))

        store.nodes[leader].kill()
        survivors = scratch.wait_for("a read after the kill", lambda: etcdctl.get("--prefix", "/failover/", node=follower))
        expect("a leased key survives the leader", survivors, [("/failover/before", "value")])
        after = etcdctl.put("/failover/after", "value")
        expect("etcdctl's watch goes on", etcdctl.events(watch, after), [("/failover/before", before), ("/failover/after", after)])
        # An attempt with an unknown outcome may have created the object.
        scratch.wait_for("a write after the kill", lambda: server.request("POST", CONFIG_MAPS, config_map("after"))[0] in (201, 409))
        events = [json.loads(stream.readline() or "{}") for _ in range(2)]
        seen = [(event.get("type"), event.get("object", {}).get("metadata", {}).get("name")) for event in events]
        expect("Kubernetes' watch goes on", seen, [("ADDED", "before"), ("ADDED", "after")])

    store.nodes[leader].start()
    store.wait_ready()
    etcdctl.run("lease", "revoke", lease, node=leader)
    expect("the restarted node serves", etcdctl.get("--prefix", "/failover/", node=leader), [("/failover/after", "value")])
    server.wait_ready()
    listed = [item["metadata"]["name"] for item in server.request("GET", CONFIG_MAPS)[1]["items"]]
    expect("all objects are there", listed, ["a", "after", "b", "before", "c", "e"])


def check_waiting_node(etcdctl: Etcdctl, server: ApiServer, store: ApexKV) -> None:
    """A node comes back with an empty disk, and waits to be admitted. Clients must not notice it."""
    node = store.follower()
    store.nodes[node].kill()
    shutil.rmtree(store.folders[node])
    store.nodes[node].start()
    store.scratch.wait_for("the node to withdraw", lambda: "sent to other nodes" in store.nodes[node].log.read_text())
    statuses = set()
    for number in range(100):
        etcdctl.put(f"/waiting/{number}", "value")
        statuses.add(server.request("POST", CONFIG_MAPS, config_map(f"waiting-{number}"))[0])
    expect("no write fails beside a node that waits for admission", statuses, {201})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, metavar="DIR", help="folder of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default=Path("target"), metavar="DIR")
    parser.add_argument("--etcdctl", default="etcdctl", metavar="PROGRAM")
    parser.add_argument("--kube-apiserver", default="kube-apiserver", metavar="PROGRAM")
    parser.add_argument("--reference", metavar="PROGRAM", help="run against this etcd server instead, to test the check itself")
    options = parser.parse_args()
    servers = {options.reference: "apt-get install etcd-server"} if options.reference else {str(options.bin / "apexkv"): "make build"}
    clients = dict.fromkeys((options.etcdctl, options.kube_apiserver), "make etcd-tests installs it, unless a variable names it")
    require_programs({**servers, **clients, "openssl": "apt-get install openssl"})
    # etcdctl refuses a variable that a flag repeats, and before 3.4 it needs the version of the API.
    for name in [name for name in os.environ if name.startswith("ETCDCTL_")]:
        del os.environ[name]
    os.environ["ETCDCTL_API"] = "3"
    with scratch_in(options.scratch_in) as scratch:
        store = Etcd(scratch, options.reference) if options.reference else ApexKV(scratch, options.bin.resolve(), etcd_api=True)
        store.wait_ready()
        etcdctl = Etcdctl(options.etcdctl, store)
        check_keys(etcdctl)
        check_leases(etcdctl)
        server = ApiServer(options.kube_apiserver, store)
        server.wait_ready()
        check_objects(server)
        check_failover(etcdctl, server)
        if isinstance(store, ApexKV):
            check_waiting_node(etcdctl, server, store)
    print("All checks have passed.")


if __name__ == "__main__":
    run_main(main)
