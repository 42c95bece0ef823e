"""Moves from and to a real etcd, with faults and under kube-apiserver."""

import contextlib
import json
import time

from apiserver import CONFIG_MAPS, ApiServer, config_map
from moves import RunningMove, expect_move
from processes import HOST, output
from stage import Application, Stage, require
from stores import Store, version
from switchboard import Switchboard

# The start of a request that activates the alarm of the tool's own member.
RAISES_ALARM = b"\x08\x01\x10\xf6\xd6"
EVENTS = "/api/v1/namespaces/default/events"


def etcd_kills(stage: Stage) -> None:
    """The tool is killed in each phase, also under the alarm, and etcd's leader dies. A short lease outlasts the move."""
    etcd = stage.start_etcd(3)
    port = etcd.etcd_ports[etcd.follower()]
    board = Switchboard(stage.scratch, port)
    side = f"--from etcd://{HOST}:{board.port}"
    copy = f"{side} --replace --fence-by-alarm --max-pause 10m"
    application = Application(stage.scratch, lambda number: stage.etcdctl(port, f"put write/{number} 1"))
    application.wait_for_writes()

    board.hold_at(b"LeaseLeases")
    move = RunningMove(stage.cluster, copy)
    board.wait_holding()
    move.process.kill()
    RunningMove(stage.cluster, copy).following().process.kill()
    move = RunningMove(stage.cluster, copy).following()
    board.hold_at(RAISES_ALARM, b"LeaseLeases")
    move.file.touch()
    board.wait_holding()
    move.process.kill()
    require("CORRUPT" in stage.etcdctl(port, "alarm list"), "the fence outlasts the tool")

    move = RunningMove(stage.cluster, copy).following()
    etcd.nodes[etcd.leader()].kill()
    application.wait_for_writes()
    board.switch(port)
    move.following(2)
    lease = stage.etcdctl(port, "lease grant 3").split()[1]
    stage.scratch.start([stage.options.etcdctl, "--endpoints", f"{HOST}:{port}", "lease", "keep-alive", lease])
    stage.etcdctl(port, f"put lock held --lease {lease}")
    # Unless the tool renews the lease, it expires at the target meanwhile.
    time.sleep(5)
    new = stage.cluster.etcd_ports[0]
    require("held" in stage.etcdctl(new, "get lock") and "has expired" not in move.process.log.read_text(), "the lease is renewed")
    move.cut_over()
    application.stop()
    copied = {int(name[6:]) for name in stage.etcdctl(new, "get write/ --prefix --keys-only").split()}
    require(copied >= set(application.acknowledged), "the cluster has all acknowledged writes")
    expect_move(stage.cluster, f"verify {side}")
    expect_move(stage.cluster, f"unfence {side}", text='"was_fenced":true')
    stage.etcdctl(port, "put late 1")


def etcd_with_logins(stage: Stage) -> None:
    """An etcd with authentication moves in and back, with a value of a megabyte. Before 3.6 it gets no alarm."""
    port = stage.start_etcd(1).etcd_ports[0]
    output([stage.options.etcdctl, "--endpoints", f"{HOST}:{port}", "put", "shop/large"], stdin="v" * 2**20)
    for words in ("put other 1", "user add root:password", "auth enable"):
        stage.etcdctl(port, words)
    scope = f"etcd://root:password@{HOST}:{port} --prefix shop/"
    expect_move(stage.cluster, f"check --from {scope}", text="users and roles are not copied")
    fence = "--fence-by-alarm"
    if version(stage.options.etcd).startswith(("3.4.", "3.5.")):
        expect_move(stage.cluster, f"copy --from {scope} --cut-over-on {stage.scratch.folder}/now {fence}", 1, "not safe before 3.6")
        fence = "--no-fence"
    RunningMove(stage.cluster, f"--from {scope} {fence}").following().cut_over()
    stage.etcdctl(stage.cluster.etcd_ports[0], "put shop/new 1")
    RunningMove(stage.cluster, f"--to {scope} --replace").following().cut_over()
    expect_move(stage.cluster, f"verify --to {scope}")
    keys = stage.etcdctl(port, "--user root:password get a --from-key --keys-only").split()
    require(keys == ["other", "shop/large", "shop/new"], f"etcd has its own key and the moved ones: {keys}")


def create(api: ApiServer, name: str) -> int:
    """Creates a ConfigMap, and returns its version."""
    status, reply = api.request("POST", CONFIG_MAPS, config_map(name))
    require(status == 201, f"{name} is created: {reply}")
    return int(reply["metadata"]["resourceVersion"])


def create_event(api: ApiServer, name: str) -> None:
    """The API server attaches events to a lease, whose id it remembers."""
    status, reply = api.request("POST", EVENTS, {"metadata": {"name": name}, "involvedObject": {"namespace": "default"}})
    require(status == 201, f"the event {name} is created: {reply}")


def watch_for(api: ApiServer, name: str, since: int) -> str | None:
    """Returns `ADDED` or `Expired`, or None if the watch is refused or stays silent."""
    with contextlib.closing(api.connect()) as connection:
        path = f"{CONFIG_MAPS}?watch=1&timeoutSeconds=5&resourceVersion={since}&fieldSelector=metadata.name={name}"
        response = api.send(connection, "GET", path)
        line = response.readline()
    if response.status != 200 or not line:
        return None
    event = json.loads(line)
    return str(event["object"].get("reason", event["type"]))


def leases_of_events(stage: Stage, port: int) -> dict[str, int]:
    pairs = json.loads(stage.etcdctl(port, "get /registry/events/ --prefix -w json"))["kvs"]
    return {pair["key"]: pair["lease"] for pair in pairs}


def kubernetes(stage: Stage) -> None:
    """kube-apiserver moves from three members of etcd and back without a restart, and keeps its objects, watches and leases."""
    scratch = stage.scratch
    old, new = stage.start_etcd(3).etcd_ports[0], stage.cluster.etcd_ports[0]
    board = Switchboard(scratch, old)
    address = Store(scratch)
    address.etcd_ports = [board.port]
    api = ApiServer(stage.options.kube_apiserver, address)
    api.wait_ready()
    application = Application(scratch, lambda number: create(api, f"load-{number}"))
    expect_move(stage.cluster, f"check --from etcd://{HOST}:{old}")

    def move(name: str, flag: str, fence: str, source: int, target: int) -> None:
        side = f"{flag} etcd://{HOST}:{old}"
        running = RunningMove(stage.cluster, f"{side} --replace {fence}").following()
        application.wait_for_writes(100)
        create_event(api, f"before-{name}")
        before = create(api, f"before-{name}")
        pause = running.cut_over()
        expect_move(stage.cluster, f"verify {side}")
        require(leases_of_events(stage, source) == leases_of_events(stage, target), "events keep their leases")
        board.switch(target)
        application.wait_for_writes()
        create_event(api, f"after-{name}")
        require(create(api, f"after-{name}") > before, "versions rise")
        outcome = scratch.wait_for("an old watch", lambda: watch_for(api, f"after-{name}", before))
        require(outcome == "Expired", f"an old watch is told to list again: {outcome}")
        api.wait_ready()
        acknowledged = {f"load-{number}" for number in application.acknowledged}
        _, listing = api.request("GET", CONFIG_MAPS)
        require(acknowledged <= {item["metadata"]["name"] for item in listing["items"]}, "no acknowledged object is lost")
        create(api, f"watched-{name}")
        outcome = scratch.wait_for("a new watch", lambda: watch_for(api, f"watched-{name}", int(listing["metadata"]["resourceVersion"])))
        require(outcome == "ADDED", f"a new watch sees a new object: {outcome}")
        print(f"  {name}: {len(acknowledged)} objects, none lost; pause: {pause:.2f} s")

    move("in", "--from", "--fence-by-alarm", old, new)
    move("back", "--to", "", new, old)
    application.stop()


CASES = [etcd_kills, etcd_with_logins, kubernetes]
