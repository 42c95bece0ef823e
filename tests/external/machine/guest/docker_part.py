"""One node with `docker run` (containers.md)."""

from points import eventually, must, point, prints, sh, succeeds
from redis_line import Redis, fill
from system import build_image

ROOT_CLI = "REDISCLI_AUTH=$(cat connect/root.secret) redis-cli --user root --tls --cacert connect/ca.pem"
SHOP_CLI = "REDISCLI_AUTH=$(cat password) redis-cli --user shop --tls --cacert connect/ca.pem"
RUN = "docker run -d --name kv -p 127.0.0.1:6379:6379"


def state(field: str) -> str:
    return f"docker inspect -f '{{{{.State.{field}}}}}' kv"


def remove() -> None:
    must("docker logs --tail 30 kv; docker rm -fv kv")


def start_with_login(volume: str, flags: str = "") -> None:
    must(f"{RUN} -v {volume}:/var/lib/apexkv apexkv {flags}")
    point(f"a node with TLS becomes healthy on {volume}", prints(state("Health.Status"), "healthy"))
    must("docker cp kv:/var/lib/apexkv/setup/connect .")


def start_insecure(options: str) -> None:
    must(f"{RUN} {options} apexkv --insecure")
    point(f"the image serves with {options} and --insecure", prints("redis-cli set greeting hello", "OK"))


def follow_log() -> None:
    assert succeeds("docker logs kv 2>&1 | grep 'get greeting'")
    commands = [line.replace("NAME", "kv") for line in must("docker logs kv").splitlines() if line.startswith("    ")]
    outcome = sh("\n".join(commands))
    point("the commands in the node's log work", outcome and outcome.text.endswith("hello"))


def use_volumes() -> None:
    start_with_login("kv")
    follow_log()
    point("the copied login works", sh(f"{ROOT_CLI} set greeting hello").text == "OK")
    point("exec adds a user", sh("docker exec kv apexkv-client user add shop --grant read-write:shop/ > password"))
    must("docker exec kv apexkv-client backup - > kv.backup")
    restored = sh("docker run --rm -i -v kv2:/var/lib/apexkv apexkv restore - --now $(date -u +%FT%TZ) < kv.backup")
    point("a backup restores into a new volume", restored)
    must("docker kill kv; docker start kv")
    point("the data survives docker kill", prints(f"{ROOT_CLI} get greeting", "hello"))
    remove()
    start_with_login("kv2", "--setup-also machine")
    point("the new volume has the keys and users", sh(f"{ROOT_CLI} get greeting; {SHOP_CLI} set shop/a 1").text == "hello\nOK")
    address = must("docker inspect -f '{{.NetworkSettings.IPAddress}}' kv")
    point("--setup-also adds a name", sh(f"curl -fsS --cacert connect/ca.pem --connect-to ::{address}: https://machine:10001/livez"))
    remove()


def use_host_folder() -> None:
    must("mkdir /srv/kv")
    refusal = sh("docker run --rm -v /srv/kv:/var/lib/apexkv apexkv", 60)
    point("a host folder of another owner names its remedy", not refusal and "10001" in refusal.text)
    must("chown 10001 /srv/kv")
    start_with_login("/srv/kv")
    remove()


def stop_with_clients() -> None:
    start_insecure("-v /srv/kv:/var/lib/apexkv --read-only --cap-drop ALL")
    follow_log()
    point("a Lua script runs", sh("""redis-cli eval "return redis.call('get', KEYS[1])" 1 greeting""").text == "hello")
    idle, waiting, subscriber, transaction, stalled = (Redis(6379) for _ in range(5))
    idle.call("SET", "large", "x" * (1 << 20))
    waiting.send("BLPOP", "jobs", "0")
    subscriber.call("SUBSCRIBE", "news")
    transaction.call("MULTI")
    for _ in range(40):
        stalled.send("GET", "large")
    must("docker stop kv")
    point("docker stop needs no SIGKILL, even with stalled clients", must(state("ExitCode")) == "0")
    remove()


def raise_memory() -> None:
    start_insecure("--memory 256m")
    accepted, reply = fill(6379)
    point("--memory 256m refuses keys in time", reply == "-OOM", f"{reply} after {accepted} MiB")
    must("docker update --memory 1g --memory-swap 1g kv")
    point("a raised limit ends the refusals", eventually(lambda: Redis(6379).call("SET", "k" * 32768, "v") == "+OK", 25))
    must("docker restart kv")
    point("a restart keeps the raised limit", prints("redis-cli set more 1", "OK"))
    remove()


def lower_memory() -> None:
    start_insecure("--memory 1g")
    must("docker update --memory 256m --memory-swap 256m kv")
    point("the node logs a lowered limit", succeeds("docker logs kv 2>&1 | grep 'may use 256 MiB'"))
    accepted, reply = fill(6379)
    is_alive = must(state("OOMKilled")) == "false"
    point("a lowered limit refuses keys in time", reply == "-OOM" and is_alive, f"{reply} after {accepted} MiB")
    must("docker restart kv")
    point("the full node starts again", prints("redis-cli get greeting", "hello"))
    remove()


def first_boot() -> None:
    build_image()
    use_volumes()
    use_host_folder()
    stop_with_clients()
    raise_memory()
    lower_memory()


BOOTS = [first_boot]
