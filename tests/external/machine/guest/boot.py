"""Runs at each boot of the emulated machine. A part lists one function for each of its boots in BOOTS."""

import importlib
import os
import re
import sys
from pathlib import Path

from points import sh

part = re.search(r"apexkv_part=(\w+)", Path("/proc/cmdline").read_text())
if not part:
    sys.exit("these checks change the system and reboot it, so they run only in the emulator: use make machine-test")
os.chdir("/root")
counter = Path("boots")
boot = int(counter.read_text()) if counter.exists() else 0
counter.write_text(str(boot + 1))
os.sync()
boots = importlib.import_module(f"{part[1]}_part").BOOTS
try:
    boots[boot]()
finally:
    sh("journalctl -b -u 'apexkv*' -n 300 -o short-monotonic --no-hostname")
if boot + 1 < len(boots):
    sh("systemctl reboot")
else:
    print("end")
    sh("systemctl poweroff --force")
