"""Controls the emulated machine: its units, its image and its power."""

import re
from pathlib import Path

from points import must, prints, succeeds

CLI = "redis-cli -p 9001"
CONFIG = "/etc/apexkv/apexkv.toml"


def show(name: str, unit: str = "apexkv") -> str:
    return must(f"systemctl show -P {name} {unit}")


def edit(unit: str, text: str) -> None:
    must(f"systemctl edit --stdin {unit} <<'END'\n{text}\nEND")


def unit_logs(pattern: str) -> bool:
    return succeeds(f"journalctl -b -u apexkv -o cat | grep '{pattern}'")


def unit_serves() -> bool:
    return prints(f"{CLI} get greeting", "hello")


def build_image() -> None:
    """Builds the Dockerfile from ready programs. BusyBox stands in for its first base image, and the C library for its second."""
    builder, base = re.findall(r"^FROM (\S+)", Path("/rig/Dockerfile").read_text(), re.MULTILINE)
    must(f"""mkdir -p builder/bin
        cp /usr/bin/busybox builder/bin
        for name in sh mkdir cp; do ln -s busybox builder/bin/$name; done
        tar -C builder -c . | docker import - {builder}""")
    must(f"""cp -r /rig/libraries base
        mkdir base/etc
        mkdir -m 1777 base/tmp
        echo 'hosts: files dns' > base/etc/nsswitch.conf
        tar -C base -c . | docker import -c 'ENV PATH=/usr/local/bin:/usr/bin:/bin' - {base}""")
    must("docker build -t apexkv -f /rig/Dockerfile /rig/bin")


def cut_power() -> None:
    """Resets the machine at once, which loses all unsynced writes."""
    Path("/proc/sysrq-trigger").write_text("b")
