"""Follows docs/recovery.md under a BullMQ queue: loses two nodes, and then the whole site: `make recovery-drill`.

The nodes have TLS, and the queue has the proxy and a login. The other site is SeaweedFS's S3 server. All listen on their usual
ports, so this needs a network namespace of its own. It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
import os
import re
import shutil
import socket
import threading
import time
from pathlib import Path

from processes import Failure, Process, Scratch, output, require_programs, run_main, scratch_in
from recipe_machine import ROOT, expect, recipe, unit_command
from resp import Client

HOSTS = {"a": "127.0.0.2", "b": "127.0.0.3", "c": "127.0.0.4"}
PROXY_PORT, S3_PORT = 6379, 8333
BATCH_KEYS = 1000
# As in apexkv-offsite.timer.
COPY_SECONDS = 60
STEP_SECONDS = 1800
REMOTE = f"""[remote]
type = s3
provider = Other
endpoint = http://127.0.0.1:{S3_PORT}
access_key_id = drill
secret_access_key = drill
"""


class Site:
    """Three machines, each a folder. The machine `c` also runs the archiver, its copy and the application."""

    def __init__(self, scratch: Scratch, programs: Path) -> None:
        self.scratch = scratch
        self.home = scratch.folder
        self.path = f"{programs}:{ROOT}/src/deploy:{os.environ['PATH']}"
        self.nodes: dict[str, Process] = {}
        self.services: list[Process] = []
        self.timer_stops = threading.Event()
        self.endpoints = ",".join(f"{host}:9001" for host in HOSTS.values())
        output([programs / "apexkv", "certs", "nodes", *(f"{host}:8001" for host in HOSTS.values()), "--dir", self.home / "certs"])

    def command(self, script: str, machine: str = "c", user: str = "") -> list[object]:
        script = re.sub(r"(?<=[ =])/(?=(srv|etc|var)/)", f"{self.home}/{machine}/", script).replace("c.example", HOSTS["c"])
        script = re.sub(r"sudo -u apexkv |chown -R apexkv \S+ &&", "", script).replace("systemctl start apexkv", "true")
        variables = [f"PATH={self.path}", f"HOME={self.home}", f"TMPDIR={self.home}", f"NODE_PATH={os.environ['NODE_PATH']}"]
        if user:
            secret = "certs/root.secret" if user == "root" else f"{user}.secret"
            variables += [f"APEXKV_ENDPOINTS={self.endpoints}", "APEXKV_TLS_DIR=certs"]
            variables += [f"APEXKV_USER={user}", f"APEXKV_SECRET_FILE={secret}"]
        return ["env", "-i", "-C", self.home, *variables, "bash", "-ec", script]

    def run(self, script: str, user: str = "") -> str:
        return output(self.command(script, user=user), timeout=STEP_SECONDS)

    def prepare(self, machine: str, *more_settings: str) -> None:
        """Replaces the machine by an empty one."""
        root = self.home / machine
        shutil.rmtree(root, ignore_errors=True)
        for folder in ("etc/apexkv", "var/lib/apexkv", "var/lib/apexkv-archive", "srv"):
            (root / folder).mkdir(parents=True)
        settings = [
            f'id = "{HOSTS[machine]}:8001"',
            f"peers = {[f'{host}:8001' for host in HOSTS.values()]}",
            f'data-dir = "{root}/var/lib/apexkv/data"',
            f'tls-dir = "{self.home}/certs/{HOSTS[machine]}-8001"',
            *more_settings,
        ]
        (root / "etc/apexkv/apexkv.toml").write_text("\n".join(settings))
        (root / "etc/apexkv/rclone.conf").write_text(REMOTE)

    def start_node(self, machine: str) -> None:
        self.nodes[machine] = self.scratch.start(self.command(f"exec {unit_command('apexkv.service')}", machine))

    def start_service(self, line: str, user: str = "") -> Process:
        self.services.append(self.scratch.start(self.command(f"exec {line}", user=user)))
        return self.services[-1]

    def wait_status(self, words: str) -> None:
        self.scratch.wait_for(f"`{words}`", lambda: words in self.run("apexkv-client status; sleep 0.2", "root"), STEP_SECONDS)

    def start_proxy(self) -> Client:
        self.start_service(f"apexkv proxy --endpoints {self.endpoints} --tls-dir certs")
        client = self.scratch.wait_for("the proxy", lambda: Client(PROXY_PORT))
        client.pipeline([["AUTH", "jobs", (self.home / "jobs.secret").read_text().strip()], ["SELECT", 3]])
        return client

    def copy_every_minute(self) -> None:
        settings = "ARCHIVE_DIR=/var/lib/apexkv-archive RCLONE_CONFIG=/etc/apexkv/rclone.conf"
        while not self.timer_stops.wait(COPY_SECONDS - time.time() % COPY_SECONDS):
            self.start_service(f"env {settings} {unit_command('apexkv-offsite.service')}", "archive")

    def run_queue(self, until_status: str, seconds: float) -> Process:
        """Starts the archiver, its copy and the application. Returns that application, so long after `status` shows these words."""
        archiver = self.start_service(unit_command("apexkv-archive.service"), "archive")
        self.scratch.wait_for("a full backup", lambda: "is complete" in archiver.log.read_text(), STEP_SECONDS)
        self.timer_stops = threading.Event()
        threading.Thread(target=self.copy_every_minute, daemon=True).start()
        queue = self.start_service(f"node {ROOT}/tests/external/machine/numbered_jobs.js")
        self.wait_status(until_status)
        time.sleep(seconds)
        return queue

    def stop_all(self) -> None:
        self.timer_stops.set()
        for process in [*self.nodes.values(), *self.services]:
            process.kill()


def count_added(client: Client) -> int:
    """BullMQ numbers its jobs."""
    (reply,) = client.pipeline([["GET", "bull:numbered:id"]])
    return int(reply) if isinstance(reply, str) else 0


def recover(site: Site, title: str, script: str, acknowledged: int, keys: int) -> tuple[int, int]:
    """Runs the manual's commands on `c`, and lets two empty nodes join. Returns the number of jobs, and of lost ones."""
    began = time.monotonic()
    site.run(script)
    site.start_node("c")
    site.run("apexkv-client --timeout 30m set recovered yes", "root")
    serves = time.monotonic() - began
    for machine in "ab":
        site.prepare(machine, 'join = "voter"')
        site.start_node(machine)
    site.wait_status("1 may fail")
    is_safe = time.monotonic() - began
    with site.start_proxy() as client:
        stored = count_added(client)
        expect(client.pipeline([["EXISTS", "key:0", f"key:{keys - 1}"]]), [2], "the first and the last key")
    lost = max(acknowledged - stored, 0)
    print(f"{title}: {lost} of {acknowledged} jobs lost; serves after {serves:.0f} s, 1 may fail after {is_safe:.0f} s", flush=True)
    return stored, lost


def drill(scratch: Scratch, programs: Path, keys: int) -> None:
    weed = ["weed", "server", "-s3", "-ip=127.0.0.1", f"-dir={scratch.new_folder('s3')}", "-master.volumeSizeLimitMB=1024"]
    # Its default of 8 volumes leaves 1 GiB for the bucket.
    weed.append("-volume.max=100")
    scratch.start(weed, {"AWS_ACCESS_KEY_ID": "drill", "AWS_SECRET_ACCESS_KEY": "drill"})
    site = Site(scratch, programs)
    for machine in HOSTS:
        site.prepare(machine)
        site.start_node(machine)
    site.wait_status("1 may fail")
    site.run("apexkv-client user add jobs --database 3 --secret-to jobs.secret", "root")
    site.run("apexkv-client user add archive --backup --secret-to archive.secret", "root")
    with site.start_proxy() as client:
        for first in range(0, keys, BATCH_KEYS):
            client.send(["MSET", *(word for key in range(first, first + BATCH_KEYS) for word in (f"key:{key}", f"{key:032}"))])
            client.require("MSET")
    scratch.wait_for("the S3 server", lambda: socket.create_connection(("127.0.0.1", S3_PORT))).close()

    site.run(f"apexkv-client transfer {HOSTS['a']}:8001", "root")
    queue = site.run_queue("the continuous backup is", 10)
    site.stop_all()
    stored, lost = recover(site, "two nodes lost", recipe("recovery.md", "data.old"), queue.log.read_text().count("added "), keys)

    began = time.monotonic()
    # The site is lost just before the next copy, which is the worst moment.
    queue = site.run_queue("the copy elsewhere is", 0)
    time.sleep(COPY_SECONDS - 2 - time.time() % COPY_SECONDS)
    site.stop_all()
    added = queue.log.read_text().count("added ")
    rate = added / (time.monotonic() - began)
    site.prepare("c")
    print(site.run(recipe("backup.md", "apexkv-offsite rehearse")), end="")
    _, lost_with_site = recover(site, "the site lost", recipe("recovery.md", "apexkv-offsite download"), stored + added, keys)
    print(f"the queue added {rate:.0f} jobs a second, so these are {lost / rate:.1f} s and {lost_with_site / rate:.0f} s of writes")
    if lost > 2 * rate or lost_with_site > 150 * rate:
        raise Failure("more is lost than docs/recovery.md says")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, default="target/release", help="directory of apexkv and apexkv-client")
    parser.add_argument("--scratch-in", type=Path, default="target", help="directory for the data and the logs")
    parser.add_argument("--thousands", type=int, default=1000, help="the store has so many thousand keys")
    options = parser.parse_args()
    require_programs({"rclone": "apt-get install rclone", "weed": "install seaweedfs from conda-forge", "node": "apt-get install nodejs"})
    with scratch_in(options.scratch_in.resolve()) as scratch:
        drill(scratch, options.bin.resolve(), options.thousands * BATCH_KEYS)


if __name__ == "__main__":
    run_main(main)
