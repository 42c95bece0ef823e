"""Replays the recorded Lua cases against a server program, by the rules of `replay` in tests/client_port/redis.rs."""

import socket
from collections.abc import Iterator
from pathlib import Path

from check import expect
from processes import HOST, TIMEOUT_SECONDS, Scratch
from record_lua import CASES, Connection, is_case, replies
from stores import ApexKV


def expected_replies(lines: list[str], version: int) -> list[str]:
    """A known difference follows the reply of Redis, and replaces it."""
    prefixes = ("  a= ", f"  a{version} ", "  k= ", f"  k{version} ")
    expected = []
    for line in lines:
        if is_case(line):
            expected.append("")
        elif line.startswith(prefixes):
            expected[-1] = line[len(prefixes[0]) :]
    return expected


def differences(lines: list[str], port: int, version: int) -> Iterator[str]:
    with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as link:
        received = list(replies(lines, Connection(link, version)))
    for case, found, expected in zip(filter(is_case, lines), received, expected_replies(lines, version), strict=True):
        is_right = found[0] == expected[0] if case.startswith("~ ") else found == expected
        if not is_right:
            yield f"{case}: {found} instead of {expected}"


def run(scratch: Scratch, programs: Path) -> None:
    node = ApexKV(scratch, programs, 1, flags=["--request-timeout", "1m"])
    node.wait_ready()
    lines = CASES.read_text().splitlines()
    for version in (2, 3):
        wrong = list(differences(lines, node.ports[0], version))
        expect(f"{sum(map(is_case, lines))} Lua cases have the recorded replies in RESP{version}", wrong, [])
