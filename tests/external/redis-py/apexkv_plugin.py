"""A pytest plugin for redis-py.sh: applies exceptions.txt, and keeps the tests away from every server but the node."""

import sys
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any
from urllib.parse import urlparse

import pytest  # type: ignore[import-not-found]


def pytest_configure(config: Any) -> None:
    node = urlparse(config.getoption("--redis-url"))

    # Some tests ignore --redis-url, and would reach a Redis that happens to run at the default port.
    def refuse_other_servers(event: str, args: tuple[Any, ...]) -> None:
        if event == "socket.connect" and args[1] != (node.hostname, node.port):
            raise RuntimeError(f"this test connects to {args[1]}, which is not the node; leave it out in exceptions.txt")

    sys.addaudithook(refuse_other_servers)


def pytest_collection_modifyitems(items: list[Any]) -> None:
    for line in Path(__file__).with_name("exceptions.txt").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        kind, patterns, reason = (field.strip() for field in line.split("|"))
        marker = {"omit": pytest.mark.skip(reason=reason), "fail": pytest.mark.xfail(reason=reason, strict=True)}[kind]
        for item in items:
            if any(fnmatchcase(item.originalname, f"test_{pattern}") for pattern in patterns.split()):
                item.add_marker(marker)
