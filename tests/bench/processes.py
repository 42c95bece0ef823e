"""Scratch processes on loopback. They end with the program, however it ends; their files remain only after a SIGKILL."""

import contextlib
import ctypes
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from measuring import fail

HOST = "127.0.0.1"
# Below the ephemeral ports, so that no outgoing connection takes the port of a node that is down.
# Every third, because a node refuses peers whose ports are 1,000 or 2,000 apart.
PORTS = range(24_000, 30_000, 3)
TIMEOUT_SECONDS = 120.0
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)

Command = Sequence[object]


class Failure(Exception):
    """A program did not start, or did not do what was expected."""


class Timeout(Failure):
    """What was waited for did not happen."""


def run_main(main: Callable[[], None]) -> None:
    """Runs `main` so that a signal unwinds it, and a Failure ends it with a message."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        main()
    except Failure as failure:
        fail(str(failure))


def require_programs(remedies: Mapping[str, str]) -> None:
    """Names all programs that are missing, each with its remedy."""
    missing = [f"\n  {program}: {remedy}" for program, remedy in remedies.items() if not shutil.which(program)]
    if missing:
        raise Failure("these programs are missing:" + "".join(missing))


def die_with_parent() -> None:
    """Has the kernel kill this child if its parent is killed and cannot clean up."""
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def output(command: Command, stdin: str = "", timeout: float | None = TIMEOUT_SECONDS, warns: bool = False) -> str:
    """Runs a command to its end, and returns what it printed. If it `warns`, its standard error is shown even if it succeeds."""
    args = [str(arg) for arg in command]
    try:
        done = subprocess.run(
            args, input=stdin, capture_output=True, text=True, timeout=timeout, check=False, preexec_fn=die_with_parent
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"{' '.join(args)} has not ended within {timeout:.0f} s") from None
    if done.returncode != 0:
        raise Failure(f"{' '.join(args)} exited with code {done.returncode}: {(done.stdout + done.stderr).strip()[-500:]}")
    if warns:
        sys.stderr.write(done.stderr)
    return done.stdout


class Process:
    """A process in a group of its own, so that its children are killed with it. Its output goes to `log`."""

    def __init__(self, command: Command, log: Path, environment: Mapping[str, str], stdin: int) -> None:
        self.stdin = stdin
        self.command, self.log, self.environment = [str(arg) for arg in command], log, {**os.environ, **environment}
        self.start()

    def start(self) -> None:
        self.killed = False
        with self.log.open("a") as log:
            self.child = subprocess.Popen(
                self.command, stdin=self.stdin, stdout=log, stderr=log, env=self.environment,
                start_new_session=True, preexec_fn=die_with_parent,
            )

    def kill(self) -> None:
        self.killed = True
        if self.child.poll() is None:
            os.killpg(self.child.pid, signal.SIGKILL)
            self.child.wait()

    def stop(self) -> None:
        """Lets it shut down in order."""
        self.child.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.child.wait(TIMEOUT_SECONDS)
        self.kill()

    def has_finished(self) -> bool:
        """Whether it has exited by itself with code 0. Any other code is a Failure."""
        if not self.killed and self.child.poll():
            # Reported once: the next attempt at a measurement starts another process.
            self.killed = True
            tail = "\n".join(self.log.read_text(errors="replace").splitlines()[-10:])
            raise Failure(f"{self.command[0]} exited with code {self.child.returncode}:\n{tail}")
        return self.child.returncode == 0

    def figure(self, file: str, label: str) -> int:
        """The number after `label` in one of its files in /proc."""
        return int(Path(f"/proc/{self.child.pid}/{file}").read_text().split(f"\n{label}:")[1].split()[0])

    def cpu_seconds(self) -> float:
        """Of all its threads, and of its children that have exited."""
        fields = Path(f"/proc/{self.child.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


class Scratch:
    """A folder, and the processes that work in it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.processes: list[Process] = []
        self.unused_ports = random.sample(PORTS, len(PORTS))
        self.port_claims = contextlib.ExitStack()

    def port(self) -> int:
        """Returns a free TCP port. The UDP port with the same number keeps other tests off it, even while its server is down."""
        while self.unused_ports:
            port = self.unused_ports.pop()
            with contextlib.suppress(OSError):
                claim = self.port_claims.enter_context(socket.socket(type=socket.SOCK_DGRAM))
                claim.bind((HOST, port))
                socket.create_server((HOST, port)).close()
                return port
        raise Failure(f"no port from {PORTS[0]} to {PORTS[-1]} is free")

    def new_folder(self, name: str) -> Path:
        return Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.folder))

    def start(self, command: Command, environment: Mapping[str, str] | None = None, stdin: int = subprocess.DEVNULL) -> Process:
        log = self.folder / f"{len(self.processes)}-{Path(str(command[0])).name}.log"
        self.processes.append(Process(command, log, environment or {}, stdin))
        return self.processes[-1]

    def kill_all(self) -> None:
        for process in reversed(self.processes):
            process.kill()

    def wait_for[T](self, what: str, attempt: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
        """Repeats `attempt` until it returns something true. Gives up at once if a process has failed."""
        deadline, reason = time.monotonic() + seconds, ""
        while time.monotonic() < deadline:
            try:
                if result := attempt():
                    return result
            except (OSError, Failure) as error:
                reason = f": {error}"
            for process in self.processes:
                process.has_finished()
            time.sleep(0.05)
        raise Timeout(f"waited {seconds:.0f} s in vain for {what}{reason}")


@contextlib.contextmanager
def scratch_in(parent: Path) -> Iterator[Scratch]:
    parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="apexkv-scratch-", dir=parent.resolve()) as folder:
        scratch = Scratch(Path(folder))
        try:
            yield scratch
        finally:
            scratch.kill_all()
            scratch.port_claims.close()
