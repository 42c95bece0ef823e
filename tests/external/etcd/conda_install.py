"""Installs a package of conda-forge into a folder, for locate.sh on a machine without micromamba. Needs py-rattler."""

import argparse
import asyncio
from pathlib import Path

from rattler import VirtualPackage, install, solve


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("package", help="such as redis-server=7.2.11")
    options = parser.parse_args()
    records = await solve(["conda-forge"], [options.package], virtual_packages=VirtualPackage.detect())
    await install(records, options.folder, show_progress=False)


if __name__ == "__main__":
    asyncio.run(main())
