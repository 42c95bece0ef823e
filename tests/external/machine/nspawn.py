"""Servers on one private network. Each is a container of systemd-nspawn, which boots its own systemd."""

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from points import Outcome, eventually, log, must, sh

ADDRESSES = {"a": "10.0.0.11", "b": "10.0.0.12", "c": "10.0.0.13", "app": "10.0.0.14"}
ENVIRONMENT = ["HOME=/root", "PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]


def prepare_host() -> None:
    if os.getpid() != 1:
        sys.exit("the servers need namespaces of their own: use make machine-test")
    must("""mount -t tmpfs tmpfs /run
        mount -t sysfs sysfs /sys
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        ip link add switch up type bridge""")


class Server:
    def __init__(self, name: str, template: Path, logs: Path) -> None:
        self.name = name
        self.root = Path(name).resolve()
        self.console = logs / f"{name}.console"
        self.console.write_text("")
        subprocess.run(["cp", "-a", "--reflink=auto", template, self.root], check=True)
        (self.root / "etc/hostname").write_text(f"{name}\n")
        # Debian's installer gives a machine's own name this loopback address.
        addresses = ADDRESSES | {name: "127.0.1.1"}
        hosts = "".join(f"{address} {host}.example {host}\n" for host, address in addresses.items())
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")

    def power_on(self) -> None:
        name, address = self.name, ADDRESSES[self.name]
        must(f"""ip netns add {name}
            ip link add to-{name} up master switch type veth peer name eth0 address 02:00:00:00:00:{address[-2:]} netns {name}
            ip -n {name} address add {address}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
            ip -n {name} route add default dev eth0""")
        cgroup = Path(must(f"mktemp -d /sys/fs/cgroup/{name}.XXXXXX"))
        script = f"""echo $$ > {cgroup}/cgroup.procs
            exec systemd-nspawn --boot --directory {name} --network-namespace-path /run/netns/{name} \
                --register no --keep-unit --resolv-conf off --timezone off --link-journal no --console read-only"""
        with self.console.open("a") as console:
            self.process = subprocess.Popen(["sh", "-ec", script], stdout=console, stderr=console)
        init = cgroup / "payload/init.scope/cgroup.procs"
        assert eventually(lambda: init.exists() and init.read_text(), 60), f"systemd does not start: see {self.console}"
        self.pid = min(map(int, init.read_text().split()))
        assert eventually(lambda: self.run("systemctl is-active ssh"))

    def power_off(self) -> None:
        """Removes the cable first, so that no peer learns that its connections have ended."""
        must(f"ip link delete to-{self.name}")
        os.kill(self.pid, signal.SIGKILL)
        self.process.wait()
        must(f"ip netns delete {self.name}")

    def bash(self) -> list[str]:
        return ["nsenter", "--all", f"--target={self.pid}", "env", "-i", "--chdir=/root", *ENVIRONMENT, "bash"]

    def run(self, script: str) -> Outcome:
        return sh(shlex.join([*self.bash(), "-c", script]))


class Terminal:
    """Root's shell on a server. Variables and jobs last from one script to the next."""

    def __init__(self, server: Server) -> None:
        self.output = server.root / "run-output"
        self.shell = subprocess.Popen(server.bash(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.run("trap 'code=$?' ERR")

    def run(self, script: str) -> Outcome:
        """As for pasted text, the shell goes on after an error. The outcome has the code of the last error."""
        assert self.shell.stdin and self.shell.stdout
        log(f"$ {script}")
        self.output.unlink(missing_ok=True)
        self.shell.stdin.write(f"code=0; eval {shlex.quote(script)} < /dev/null &> /{self.output.name}; echo $code\n")
        code = int(self.shell.stdout.readline())
        text = self.output.read_text().strip()
        log(f"{text}\n[exit {code}]")
        return Outcome(code, text)
