"""Three nodes and the proxy with Compose (containers.md)."""

import os
import re
from pathlib import Path

from points import must, point, prints, sh, succeeds
from redis_line import Redis
from system import build_image, cut_power

NODES = (1, 2, 3)
HEALTHY_NODES = "docker ps -q --filter name=kv-n --filter health=healthy | wc -l"
HOST_CLIENT = "/rig/bin/apexkv-client --tls-dir . --user shop --secret-file password"


def cli(node: int) -> str:
    return f"REDISCLI_AUTH=$(cat password) redis-cli -p {6378 + node} --user shop --tls --cacert ca.pem"


def addresses(containers: str) -> list[str]:
    return must("docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' " + containers).split()


def all_have(value: str) -> bool:
    return all(prints(f"{cli(node)} get shop/a", value) for node in NODES)


def all_log(text: str) -> bool:
    return all(succeeds(f"docker logs kv-n{node}-1 2>&1 | grep '{text}'") for node in NODES)


def start() -> None:
    point("up --wait succeeds", sh("docker compose up --wait"))
    point("three nodes are healthy", must(HEALTHY_NODES) == "3")
    point("exec adds a user", sh("docker compose exec n1 apexkv-client user add shop --grant read-write:shop/ > password"))
    point("cp fetches the CA", sh("docker compose cp renew:/var/lib/apexkv/certs/ca.pem ."))
    must(f"{cli(1)} -e set shop/a 1")
    point("all published Redis ports serve", all_have("1"))
    point("apexkv-client works from the host", sh(f"{HOST_CLIENT} set shop/b 1"))
    page = sh("curl -s -o /dev/null -w '%{http_code}' --cacert ca.pem https://localhost:10001")
    point("the status page asks for a login", page.text == "401")
    read = sh("""docker run --rm --network kv_default -v $PWD:/login --entrypoint apexkv-client apexkv \
        --endpoints apexkv:6379 --tls-dir /login --user shop --secret-file /login/password get shop/a""")
    point("another container reaches apexkv:6379", read)
    files = must("find $(docker inspect -f '/proc/{{.State.Pid}}/root/tls' kv-n1-1 kv-n2-1 kv-n3-1)")
    point("no node mounts the CA's key", files.count("node.key") == 3 and "ca.key" not in files)


def kill_leader_behind_proxy() -> None:
    point("up --wait proxy succeeds", sh("docker compose up --wait proxy"))
    client = Redis(6379, addresses("kv-proxy-1")[0])
    client.call("AUTH", "shop", Path("password").read_text().strip())
    point("the proxy serves", client.call("INCR", "shop/proxied") == ":1")
    must("docker exec kv-n1-1 apexkv-client transfer n3:8001")
    must("kill -9 $(docker inspect -f '{{.State.Pid}}' kv-n3-1)")
    point("a proxied connection outlives kill -9 of the leader", client.call("INCR", "shop/proxied") == ":2")
    point("the other nodes take writes", prints(f"{cli(1)} set shop/a 2", "OK"))
    point("the engine restarts the killed node", all_have("2"))


def repeat_up() -> None:
    must("docker kill kv-n2-1")
    point("up --wait brings back a killed container", sh("docker compose up --wait") and all_have("2"))
    point("up --wait n1 succeeds", sh("docker compose up --wait n1"))
    point("up renews the certificates", all_log("new connections use the new files"))


def swap_addresses() -> None:
    """The engine gives out the lowest free address, so the order of the starts decides."""
    before = addresses("kv-n2-1 kv-n3-1")
    order = "kv-n3-1 kv-n2-1" if before[0] < before[1] else "kv-n2-1 kv-n3-1"
    must(f"docker stop {order}; for name in {order}; do docker start $name; done")
    point("nodes that swap addresses find each other", addresses("kv-n2-1 kv-n3-1") != before and all_have("2"))


def first_boot() -> None:
    build_image()
    must("docker --version; docker compose version; mkdir kv; cp /rig/compose.yaml kv")
    os.chdir("kv")
    start()
    kill_leader_behind_proxy()
    repeat_up()
    swap_addresses()
    point("exec takes a backup", sh("docker compose exec -T n1 apexkv-client backup - > kv.backup; /rig/bin/apexkv check kv.backup"))
    must("docker compose logs --tail 40; systemctl enable docker; sync")
    assert prints(f"{cli(1)} set shop/a 3", "OK")
    cut_power()


def proxy_has(value: str) -> bool:
    return prints(f"REDISCLI_AUTH=$(cat password) redis-cli -h {addresses('kv-proxy-1')[0]} --user shop get shop/a", value)


def lose_one_volume() -> None:
    must("docker rm -f kv-n3-1; docker volume rm kv_n3")
    point("a node without its volume rejoins", sh("docker compose up --wait") and all_have("3"))
    point("the new node votes", succeeds(f"{HOST_CLIENT} status | grep '1 may fail'"))


def stop() -> None:
    must("docker compose logs --tail 25; docker compose --profile proxy stop")
    codes = must("docker inspect -f '{{.State.ExitCode}}' kv-n1-1 kv-n2-1 kv-n3-1 kv-proxy-1 kv-renew-1")
    point("stop needs no SIGKILL", codes.split() == ["0", "0", "0", "0", "143"], codes)


def lose_all_volumes() -> None:
    must("docker compose rm -f n1 n2 n3; docker volume rm kv_n1 kv_n2 kv_n3; docker compose --profile proxy up -d")
    point("nodes without any volume ask for a restore", all_log("restore a backup"))
    were_checked = prints("docker inspect -f '{{gt (len .State.Health.Log) 1}}' kv-n1-1 kv-n2-1 kv-n3-1 | sort -u", "true")
    point("these nodes do not become healthy", were_checked and must(HEALTHY_NODES) == "0")
    comment = Path("compose.yaml").read_text().partition("\nvolumes:")[2]
    recipe = "\n".join(line[1:] for line in comment.splitlines() if line.startswith("#   "))
    point("the file's commands restore a backup", sh(recipe.replace("FILE", "kv.backup")))
    point("the restored nodes have the backup's keys and users", all_have("2"))
    point("the proxy finds the restored nodes", proxy_has("2"))


def run_node_for_tests() -> None:
    section = Path("/rig/containers.md").read_text().partition("## Run a node for your tests")[2]
    compose_file, commands = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[:2]
    os.mkdir("tests")
    os.chdir("tests")
    Path("compose.yaml").write_text(compose_file)
    outcome = sh(f"set -e\n{commands}")
    point("the node for tests answers as soon as up --wait returns", outcome and "OK" in outcome.text.split(), outcome.text)
    os.chdir("..")


def after_power_cut() -> None:
    os.chdir("kv")
    point("all nodes return after a power cut, with the last write", prints(HEALTHY_NODES, "3", 240) and all_have("3"))
    point("the proxy returns too", proxy_has("3"))
    lose_one_volume()
    stop()
    lose_all_volumes()
    must("docker compose --profile proxy down --volumes")
    point("down --volumes leaves no container and no volume", must("docker ps -aq; docker volume ls -q") == "")
    run_node_for_tests()


BOOTS = [first_boot, after_power_cut]
