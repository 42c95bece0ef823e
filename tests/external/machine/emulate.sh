#!/bin/bash
# Runs one part of guest/ on a fresh emulated machine without a network card: emulate.sh DISK WORK LOGS PROGRAMS PACKAGE PART
# DISK is the folder of build_disk.sh, and WORK an empty folder. The points go to standard output.
set -euo pipefail
disk=$1 work=$2 logs=$3 programs=$4 package=$5 part=$6
here=$(dirname "$(realpath "$0")")

# The second disk holds the checks and their subjects, and the libraries for the stand-in of the base image.
rig=$work/rig
mkdir -p "$rig/bin" "$rig/libraries"
cp "$here"/guest/*.py "$here/points.py" "$here"/../../../{src/deploy/{Dockerfile,compose.yaml},docs/{deploying,containers}.md} "$rig"
cp "$programs/apexkv" "$programs/apexkv-client" "$rig/bin"
if [ "$part" = package ]; then
  cp "$package" "$rig/apexkv.deb"
fi
# A compiler's own libgcc_s may lie in a folder that the image's loader does not search.
LD_LIBRARY_PATH=/lib/x86_64-linux-gnu ldd "$programs/apexkv" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$rig/libraries"
mke2fs -q -t ext4 -d "$rig" "$work/rig.img" 1G > /dev/null

usr=$disk/qemu/usr
lib=$usr/lib/x86_64-linux-gnu
export TMPDIR=$work QEMU_MODULE_DIR=$lib/qemu
# With -icount, the busy guest measures time in instructions, so a slow host does not trip the product's timeouts.
exec "$lib/ld-linux-x86-64.so.2" --library-path "$lib" "$usr/bin/qemu-system-x86_64" -L "$usr/share/qemu" -L "$usr/share/seabios" \
  -accel tcg -icount shift=0 -cpu Westmere,+rdrand -smp 1 -m 3G -nic none -nodefaults -display none \
  -kernel "$disk/kernel" -initrd "$disk/initrd" \
  -append "console=ttyS0 quiet mitigations=off norandmaps cryptomgr.notests systemd.debug_shell=ttyS3 apexkv_part=$part" \
  -drive "file=$disk/base.img,format=raw,if=virtio,snapshot=on" -drive "file=$work/rig.img,format=raw,if=virtio,readonly=on" \
  -serial "file:$logs/console" -serial stdio -serial "file:$logs/commands" -serial "unix:$logs/shell,server=on,wait=off"
