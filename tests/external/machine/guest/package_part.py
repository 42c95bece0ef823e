"""One node from the Debian package, with the units for backups and the proxy (deploying.md, backup.md)."""

import time

from points import eventually, must, point, prints, sh, succeeds
from redis_line import Redis
from system import CLI, CONFIG, cut_power, edit, show, unit_logs, unit_serves

HTTP_STATUS = "curl -s -o /dev/null -w '%{http_code}'"
READY = f"{HTTP_STATUS} localhost:10001/readyz"
ARCHIVE = "/var/lib/apexkv-archive"
BACKUPS = "/var/lib/apexkv-backup/*.backup"


def start() -> None:
    point("the package installs, and starts nothing", sh("dpkg -i /rig/apexkv.deb") and show("ActiveState") == "inactive")
    point("the unit starts", sh("systemctl enable --now apexkv"))
    point("a write succeeds right after the start", sh(f"{CLI} set greeting hello").text == "OK")
    point("the node is ready, and systemd shows it", prints(READY, "200") and show("StatusText").startswith("serves"))
    pid = show("MainPID")
    point("the hardening is in force", sh(f"grep -P 'Seccomp:\\t2' /proc/{pid}/status; nsenter -m -t {pid} test ! -w /etc"))
    script = "return cjson.encode({redis.call('get', KEYS[1]), (pcall(error))})"
    point("a Lua script runs", sh(f'{CLI} eval "{script}" 1 greeting').text == '["hello",false]')
    point("doctor finds nothing to fix", sh(f"runuser -u apexkv -- apexkv doctor --config {CONFIG}"))


def change_settings() -> None:
    pid = show("MainPID")
    must(f"""echo 'slow = "3s"' >> {CONFIG}
        runuser -u apexkv -- apexkv --config {CONFIG} --check-config
        systemctl reload apexkv""")
    point("a reload applies a setting", unit_logs("reloaded.*slow"))
    must(f"echo 'slwo = 1' >> {CONFIG}; systemctl reload apexkv")
    is_refused = unit_logs("the settings are unchanged")
    point("a reload of a wrong file leaves the node running", is_refused and unit_serves() and show("MainPID") == pid)
    restarted = sh("systemctl restart apexkv")
    point("a start with a wrong file fails, and is not repeated", not restarted and show("ActiveState") == "failed")
    must(f"sed -i /slwo/d {CONFIG}; systemctl start apexkv")
    assert unit_serves()


def drain() -> None:
    client = Redis(9001)
    is_unready = sh(f'systemctl stop --no-block apexkv; until [ "$({READY})" = 503 ]; do sleep 0.1; done', 30)
    deadline = time.monotonic() + 60
    count = 0
    while (reply := client.call("INCR", "drained")).startswith(":") and time.monotonic() < deadline:
        count += 1
    point("a stopping node is not ready, but serves", is_unready and count > 0 and not reply, f"{count} writes")
    must("systemctl stop apexkv")
    point("the stop is clean", show("Result") == "success")
    must("systemctl start apexkv")
    point("exactly the acknowledged writes of the drain are kept", prints(f"{CLI} get drained", str(count)))


def kill_behind_proxy() -> None:
    point("the proxy's unit starts", sh("systemctl enable --now apexkv-proxy"))
    client = Redis(6379)
    point("a write succeeds right after the proxy's start", client.call("INCR", "proxied") == ":1")
    point("the proxy is ready", prints(f"{HTTP_STATUS} localhost:10379/readyz", "200"))
    must(f"kill -9 {show('MainPID')}")
    point("a proxied connection outlives kill -9 of the node", client.call("INCR", "proxied") == ":2")
    point("the node returns after kill -9", unit_serves() and show("NRestarts") == "1")
    must(f"kill -9 {show('MainPID', 'apexkv-proxy')}")
    point("the proxy returns after kill -9", prints("redis-cli get proxied", "2") and show("NRestarts", "apexkv-proxy") == "1")
    client = Redis(6379)
    assert client.call("PING") == "+PONG"
    must("systemctl stop apexkv-proxy")
    point("the proxy's stop is clean, even with a connection", show("Result", "apexkv-proxy") == "success")


def next_second() -> int:
    """Waits until a new second has begun, and returns it."""
    second = int(time.time()) + 1
    assert eventually(lambda: time.time() > second)
    return second


def back_up() -> None:
    edit("apexkv-backup.timer", "[Timer]\nOnCalendar=\nOnCalendar=*:*:0/10\nRandomizedDelaySec=0\nAccuracySec=1")
    must("systemctl enable --now apexkv-backup.timer apexkv-archive")
    point("the timer takes a backup", succeeds(f"files=({BACKUPS}); apexkv check $files"))
    must("systemctl stop apexkv-backup.timer")
    must(f"{CLI} rpush jobs a b c")
    point("the archive follows", succeeds(f"apexkv export {ARCHIVE} jobs | grep '\"c\"'"))
    before = next_second()
    next_second()
    must(f"{CLI} flushall; {CLI} set flushed yes")
    assert succeeds(f"apexkv export {ARCHIVE} flushed | grep '\"yes\"'")
    undone = sh(f"apexkv export {ARCHIVE} --until $(date -d @{before} +%T) | apexkv-client import -")
    point("the archive undoes a FLUSHALL", undone and sh(f"{CLI} llen jobs").text == "3")


def miss_backup() -> None:
    must(f"rm {BACKUPS}; touch -d '3 days ago' /var/lib/systemd/timers/stamp-apexkv-backup.timer")
    edit("apexkv-backup.timer", "[Timer]\nRandomizedDelaySec=0")


def reinstall() -> None:
    pid = show("MainPID")
    must("dpkg -i /rig/apexkv.deb")
    point("a second installation keeps the process and its settings", show("MainPID") == pid and sh(f"grep ^slow {CONFIG}"))


def first_boot() -> None:
    start()
    change_settings()
    drain()
    kill_behind_proxy()
    back_up()
    miss_backup()
    reinstall()


def after_reboot() -> None:
    point("the node returns after a reboot", unit_serves())
    point("the proxy returns after a reboot", prints("redis-cli get greeting", "hello"))
    point("a missed backup follows the boot", succeeds(f"apexkv check {BACKUPS}"))
    must("sync")
    client = Redis(9001)
    for count in range(1, 501):
        assert client.call("INCR", "counter") == f":{count}"
    cut_power()


def after_power_cut() -> None:
    point("500 acknowledged writes survive a power cut", prints(f"{CLI} get counter", "500"))
    point("the archive has them too", succeeds(f"apexkv export {ARCHIVE} counter | grep '\"500\"'"))
    restored = sh(f"""systemctl stop apexkv
        mv /var/lib/apexkv/data /var/lib/apexkv/old
        sudo -u apexkv apexkv restore {BACKUPS} --now $(date -Iseconds) --config {CONFIG}
        systemctl start apexkv""")
    point("the timer's backup restores", restored and unit_serves() and sh(f"{CLI} exists counter").text == "0")
    point("the archive follows the restored cluster", prints(f"ls -d {ARCHIVE}/*/ | wc -l", "2"))
    point("the proxy follows the restored cluster", prints("redis-cli exists counter", "0"))
    must("dpkg --purge apexkv")
    running = must("systemctl list-units --state=active,activating --plain --no-legend 'apexkv*'")
    point("a purge stops all units", not running, running)
    point("a purge keeps the data and the backups", sh(f"ls /var/lib/apexkv/data/* {ARCHIVE}/* {BACKUPS}"))


BOOTS = [first_boot, after_reboot, after_power_cut]
