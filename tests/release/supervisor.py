"""Runs a shell command, and then ends all its descendants, even daemons: supervisor.py COMMAND.

The end of the standard input interrupts the command. So the command also ends if the release check gets SIGKILL.
"""

import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import threading

PR_SET_CHILD_SUBREAPER = 36
# For an interrupted script to remove its cgroups and its data.
CLEANUP_SECONDS = 30


def children() -> list[int]:
    found = []
    for process in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{process}/status", "rb") as status:
            if b"\nPPid:\t%d\n" % os.getpid() in status.read():
                found.append(int(process))
    return found


def interrupt_at_end_of_input(group: int, has_ended: threading.Event) -> None:
    os.read(0, 1)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGINT)
        if not has_ended.wait(CLEANUP_SECONDS):
            os.killpg(group, signal.SIGKILL)


def reap_until_exit(command: int) -> int:
    """Reaps orphans as init does, because a program that waits for a daemon takes a zombie for alive."""
    while True:
        child, status = os.wait()
        if child == command:
            return os.waitstatus_to_exitcode(status)


def main() -> int:
    # Orphans become children of this process.
    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        sys.exit("release-check: the processes of a row cannot be tracked; use Linux")
    # A shell's background job ignores SIGINT, which the command would inherit.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    has_ended = threading.Event()
    try:
        command = subprocess.Popen(["bash", "-c", sys.argv[1]], stdin=subprocess.DEVNULL, start_new_session=True)
        threading.Thread(target=interrupt_at_end_of_input, args=(command.pid, has_ended), daemon=True).start()
        code = reap_until_exit(command.pid)
        return code if code >= 0 else 128 - code
    finally:
        has_ended.set()
        while remaining := children():
            for child in remaining:
                os.kill(child, signal.SIGKILL)
            os.wait()


if __name__ == "__main__":
    sys.exit(main())
