"""Drives headless Chromium through chromedriver, with the standard library only."""

import json
import os
import shutil
import urllib.error
import urllib.request
from typing import Any

from processes import HOST, TIMEOUT_SECONDS, Failure, Scratch

FLAGS = [
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
    "--disable-sync", "--no-proxy-server",
]
ENTER, ESCAPE, LEFT, DOWN = "\ue007", "\ue00c", "\ue012", "\ue015"


class Browser:
    def __init__(self, scratch: Scratch, chromium: str, *flags: str) -> None:
        self.scratch, port = scratch, scratch.port()
        self.address = f"http://{HOST}:{port}"
        scratch.start(["chromedriver", f"--port={port}"])
        scratch.wait_for("chromedriver", lambda: self.call("/status")["ready"])
        # Chromium refuses to run as root with its sandbox.
        args = [*FLAGS, *flags, f"--user-data-dir={scratch.new_folder('chromium')}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
        options = {"goog:chromeOptions": {"binary": shutil.which(chromium), "args": args}, "goog:loggingPrefs": {"browser": "ALL"}}
        self.address += "/session/" + self.call("/session", {"capabilities": {"alwaysMatch": options}})["sessionId"]
        self.resize(1280, 800)

    def call(self, path: str, body: object = None) -> Any:
        request = urllib.request.Request(self.address + path, None if body is None else json.dumps(body).encode())
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
                return json.load(response)["value"]
        except urllib.error.HTTPError as error:
            raise Failure(f"{path}: {json.load(error)['value']['message']}") from None

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.call("/goog/cdp/execute", {"cmd": command, "params": parameters})

    def resize(self, width: int, height: int) -> None:
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def open(self, url: str) -> None:
        self.call("/url", {"url": url})

    def value(self, expression: str, *arguments: object) -> Any:
        """Evaluates JavaScript, and waits for it if it is a promise."""
        return self.call("/execute/sync", {"script": f"return {expression}", "args": arguments})

    def texts(self, selector: str) -> list[str]:
        """The text of each visible element that matches."""
        script = "[...document.querySelectorAll(arguments[0])].filter(found => found.checkVisibility()).map(found => found.textContent)"
        return list(self.value(script, selector))

    def click(self, selector: str, text: str = "") -> None:
        """Clicks the first element that matches and contains `text`, once there is one."""
        script = "[...document.querySelectorAll(arguments[0])].find(found => found.textContent.includes(arguments[1]))"
        [element] = self.scratch.wait_for(f"{selector} with {text!r}", lambda: self.value(script, selector, text)).values()
        self.call(f"/element/{element}/click", {})

    def press(self, keys: str) -> None:
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def errors(self) -> list[str]:
        """Exceptions and violations of the Content Security Policy since the last call."""
        entries = self.call("/se/log", {"type": "browser"})
        return [entry["message"] for entry in entries if entry["level"] == "SEVERE" and entry["source"] != "network"]
