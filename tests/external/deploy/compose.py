#!/usr/bin/env python3
"""Runs the compose file and `docker run` without a Docker engine.

The real `docker-compose config` parses the file. Each container is then imitated: a process with the user, variables and entry point of
the Dockerfile, in its own root directory and network namespace. Docker's DNS, restart policies and health timers are not imitated.

Needs root, ip, unshare and redis-cli. The test runs in private namespaces, so it leaves no process, mount or network device behind.
"""

import argparse
import json
import os
import select
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

TIMEOUT = 90
NODES = ["n1", "n2", "n3"]
# A service, as `docker-compose config` prints it.
Service = dict[str, Any]


def run(*command: str | Path, stdin: str = "") -> str:
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True, timeout=TIMEOUT).stdout.strip()


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.2)


def relay(client: socket.socket, target: tuple[str, int]) -> None:
    with suppress(OSError), client, socket.create_connection(target) as server:
        while True:
            readable, _, _ = select.select([client, server], [], [])
            data = readable[0].recv(65536)
            if not data:
                return
            receiver = server if readable[0] is client else client
            receiver.sendall(data)


def publish(listener: socket.socket, target: tuple[str, int]) -> None:
    while True:
        client, _ = listener.accept()
        threading.Thread(target=relay, args=(client, target), daemon=True).start()


class Image:
    """The settings of the Dockerfile's last stage."""

    def __init__(self, programs: Path) -> None:
        stage = run(programs / "apexkv", "deploy", "docker").rpartition("\nFROM ")[2]
        lines = [line.partition(" ") for line in stage.splitlines()]
        instructions = {name: rest for name, _, rest in lines}
        self.programs = programs
        self.environment = dict(pair.split("=", 1) for name, _, rest in lines if name == "ENV" for pair in rest.split())
        self.user = instructions["USER"]
        self.workdir = instructions["WORKDIR"]
        self.volume = instructions["VOLUME"]
        self.entrypoint: list[str] = json.loads(instructions["ENTRYPOINT"])
        self.health_check: list[str] = json.loads(instructions["HEALTHCHECK"].partition(" CMD ")[2])


class Container:
    """One service. Its root directory, log and volumes are below the working directory."""

    def __init__(self, image: Image, name: str, service: Service, address: str) -> None:
        self.image = image
        self.name = name
        self.service = service
        self.log = Path(f"{name}.log")
        self.process: subprocess.Popen[bytes] | None = None
        run("ip", "netns", "add", name)
        run("ip", "-n", name, "link", "set", "lo", "up")
        if service.get("network_mode") != "none":
            self.connect(address)

    def connect(self, address: str) -> None:
        run("ip", "link", "add", "name", f"to-{self.name}", "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", f"to-{self.name}", "master", "bridge0", "up")
        run("ip", "-n", self.name, "address", "add", f"{address}/24", "dev", "eth0")
        run("ip", "-n", self.name, "link", "set", "eth0", "up")
        aliases = (self.service.get("networks", {}).get("default") or {}).get("aliases", [])
        with Path("etc/hosts").open("a") as hosts:
            hosts.write(f"{address} {' '.join([self.name, *aliases])}\n")
        for port in self.service.get("ports", []):
            assert port["host_ip"] == "127.0.0.1", port
            listener = socket.create_server((port["host_ip"], int(port["published"])))
            threading.Thread(target=publish, args=(listener, (address, port["target"])), daemon=True).start()

    def volumes(self) -> dict[str, Path]:
        """Returns the folder for each mount point. As in Docker, a new volume is root's unless the image has its mount point."""
        folders = {}
        for mount in self.service.get("volumes", []):
            volume = Path("volumes", mount["source"])
            if not volume.exists():
                volume.mkdir(parents=True)
                if mount["target"] == self.image.volume:
                    run("chown", self.image.user, volume)
            folders[mount["target"]] = volume / mount.get("volume", {}).get("subpath", "")
        return folders

    def inside(self, command: list[str]) -> list[str]:
        """Returns the command line that runs `command` in this container."""
        root = f"roots/{self.name}"
        system = {path: Path(path) for path in ["/usr", "/lib", "/lib64", "/dev", "/proc"] if Path(path).exists()}
        mounts = system | {"/etc": Path("etc"), "/usr/local/bin": self.image.programs} | self.volumes()
        steps = [["mkdir", "-p", root + self.image.workdir]]
        for target, source in mounts.items():
            create = ["install", "-D", "/dev/null"] if source.is_file() else ["mkdir", "-p"]
            steps += [[*create, root + target], ["mount", "--rbind", str(source), root + target]]
        variables = {"PATH": "/usr/local/bin:/usr/bin"} | self.image.environment | self.service.get("environment", {})
        env = ["/usr/bin/env", "-i", "-C", self.image.workdir, *(f"{name}={value}" for name, value in variables.items())]
        steps.append(["exec", "chroot", f"--userspec={self.image.user}", root, *env, *command])
        script = " && ".join(shlex.join(step) for step in steps)
        return ["ip", "netns", "exec", self.name, "unshare", "--mount", "sh", "-c", script]

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def start(self, *arguments: str) -> None:
        entrypoint = self.service.get("entrypoint") or self.image.entrypoint
        command = arguments or self.service.get("command") or []
        with self.log.open("w") as log:
            self.process = subprocess.Popen(self.inside([*entrypoint, *command]), stdout=log, stderr=log)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(TIMEOUT)

    def is_healthy(self) -> bool:
        assert self.is_running(), f"{self.name} has exited"
        check = self.service["healthcheck"]["test"][1:] if "healthcheck" in self.service else self.image.health_check
        return subprocess.run(self.inside(check), capture_output=True, check=False).returncode == 0

    def wait_healthy(self) -> None:
        wait_for(f"{self.name} is healthy", self.is_healthy)

    def wait_logged(self, text: str) -> None:
        wait_for(f"{self.name} logs '{text}'", lambda: text in self.log.read_text())

    def client(self, *arguments: str) -> str:
        return run(*self.inside(["apexkv-client", *arguments]))

    def back_up(self) -> bytes:
        return subprocess.check_output(self.inside(["apexkv-client", "backup", "-"]))

    def restore(self, backup: bytes, now: time.struct_time) -> None:
        command = [*self.image.entrypoint, "restore", "-", "--now", time.strftime("%Y-%m-%dT%H:%M:%SZ", now)]
        subprocess.run(self.inside(command), input=backup, check=True)

    def lose_volume(self) -> None:
        self.stop()
        shutil.rmtree(self.volumes()[self.image.volume])


def up(project: dict[str, Container]) -> None:
    """Starts the containers that do not run, each after its dependencies have ended."""
    for container in sorted(project.values(), key=lambda container: "depends_on" in container.service):
        for name, dependency in container.service.get("depends_on", {}).items():
            assert dependency["condition"] == "service_completed_successfully"
            process = project[name].process
            assert process is not None
            assert process.wait(TIMEOUT) == 0
        if not container.is_running():
            container.start()


def check_compose(image: Image, docker_compose: str) -> None:
    text = run(image.programs / "apexkv", "deploy", "compose")
    config = run(docker_compose, "-p", "test", "-f", "-", "--profile", "proxy", "config", "--format", "json", stdin=text)
    services = json.loads(config)["services"]
    proxy = Container(image, "proxy", services.pop("proxy"), "192.0.2.9")
    project = {name: Container(image, name, services[name], f"192.0.2.{number}") for number, name in enumerate(services, 10)}
    nodes = [project[name] for name in NODES]

    def up_and_wait() -> None:
        up(project)
        for node in nodes:
            node.wait_healthy()
        assert project["renew"].is_running()

    up_and_wait()
    secret = nodes[0].client("user", "add", "shop", "--grant", "read-write:shop/")
    Path("shop.secret").write_text(secret)
    shutil.copy("volumes/certs/certs/ca.pem", "etc")
    redis = ["redis-cli", "--tls", "--cacert", "etc/ca.pem", "--user", "shop", "--pass", secret, "--no-auth-warning"]
    native = [str(image.programs / "apexkv-client"), "--tls-dir=etc", "--user=shop", "--secret-file=shop.secret"]

    def check_data(step: str) -> None:
        for port in ["6379", "6380", "6381"]:
            assert run(*redis, "-p", port, "get", "shop/color") == "blue"
        assert run(*native, "get", "shop/color") == "blue"
        assert nodes[0].client("--endpoints=apexkv:6379", "get", "shop/color") == "blue"
        print(f"ok: {step}", flush=True)

    assert run(*redis, "set", "shop/color", "blue") == "OK"
    assert not [key for node in nodes for folder in node.volumes().values() for key in folder.rglob("ca.key")]
    nodes[0].client("transfer", "n3:8001")
    check_data("up, and a write")

    shutil.copy("etc/ca.pem", ".")
    proxy.start()
    proxy.wait_logged("the leader of term")
    with socket.create_connection(("192.0.2.9", 6379), TIMEOUT) as client, client.makefile() as replies:
        client.sendall(f"AUTH shop {secret}\r\n".encode())
        assert replies.readline() == "+OK\n"
        nodes[2].stop()
        client.sendall(b"STRLEN shop/color\r\n")
        assert replies.readline() == ":4\n"
    proxy.stop()
    nodes[2].start()
    nodes[2].wait_healthy()
    check_data("a connection through the proxy outlives the leader")

    up_and_wait()
    for node in nodes:
        node.wait_logged("new connections use the new files")
    check_data("a second up renews the certificates, and keeps the login")

    nodes[0].lose_volume()
    up_and_wait()
    wait_for("the new n1 votes", lambda: "3 voters, 3 live" in nodes[1].client("member", "list"))
    check_data("a node with a lost volume replaces itself")

    backup = nodes[0].back_up()
    for node in nodes:
        node.lose_volume()
    up(project)
    for node in nodes:
        node.wait_logged("restore a backup")
        assert not node.is_healthy()
    now = time.gmtime()
    for node in nodes:
        node.stop()
        node.restore(backup, now)
    up_and_wait()
    check_data("without any data, the nodes wait for a restore")
    for container in project.values():
        container.stop()


def check_single_node(image: Image) -> None:
    port = {"host_ip": "127.0.0.1", "published": "16379", "target": 6379}
    node = Container(image, "kv", {"ports": [port], "volumes": [{"source": "kv", "target": image.volume}]}, "192.0.2.2")

    def follow_instructions(*flags: str) -> None:
        """Runs the commands of the log, with another published port."""
        node.start(*flags)
        node.wait_logged("get greeting")
        node.wait_healthy()
        commands = [line.strip() for line in node.log.read_text().splitlines() if line.startswith("    ")]
        for command in commands[:-1]:
            match command.split():
                case ["docker", "exec", "NAME", *words]:
                    run(*node.inside(words))
                case ["docker", "cp", source, target]:
                    run("cp", "-r", source.replace(f"NAME:{image.volume}", "volumes/kv"), target)
                case _:
                    raise AssertionError(command)
        assert run("sh", "-c", commands[-1].replace("-p 6379", "-p 16379")) == "hello"
        print("ok: docker run apexkv", *flags, flush=True)

    follow_instructions()
    node.stop()
    follow_instructions("--insecure")
    node.client("set", "color", "blue")
    backup = node.back_up()
    node.lose_volume()
    node.restore(backup, time.gmtime())
    follow_instructions("--setup-also", "kv")
    assert node.client("--endpoints=kv:6379", "get", "color") == "blue"
    print("ok: docker run apexkv restore")
    node.stop()


def prepare_host() -> None:
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "name", "bridge0", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", "192.0.2.1/24", "dev", "bridge0")
    Path("etc").mkdir()
    Path("etc/hosts").write_text("127.0.0.1 localhost\n::1 localhost\n")
    Path("etc/nsswitch.conf").write_text("hosts: files\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=os.path.abspath, required=True, help="the folder with apexkv and apexkv-client")
    parser.add_argument("--docker-compose", type=os.path.abspath, required=True, help="the path of that program")
    parser.add_argument("--scratch-in", type=os.path.abspath, default=tempfile.gettempdir(), help="the folder for temporary files")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("this test needs root, to run its containers as the image's user")
    if not arguments.inside:
        Path(arguments.scratch_in).mkdir(parents=True, exist_ok=True)
        # The folder is deleted from outside the namespaces, where nothing is mounted in it.
        with tempfile.TemporaryDirectory(dir=arguments.scratch_in) as scratch:
            unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
            code = subprocess.call([*unshare, sys.executable, *sys.argv, "--inside", scratch])
            if code != 0:
                for log in sorted(Path(scratch).glob("*.log")):
                    print(f"--- {log.name}\n{log.read_text()[-2000:]}")
        sys.exit(code)
    os.chdir(arguments.inside)
    prepare_host()
    image = Image(Path(arguments.bin))
    check_single_node(image)
    check_compose(image, arguments.docker_compose)


if __name__ == "__main__":
    main()
