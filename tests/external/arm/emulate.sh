#!/usr/bin/env bash
# emulate.sh COMMAND...: runs the command where programs for aarch64 start in QEMU, also when they start each other.
# The rule for that belongs to a new user namespace, so the machine's own rules stay as they are.
set -euo pipefail
export QEMU_LD_PREFIX=${QEMU_LD_PREFIX:-/usr/aarch64-linux-gnu}
if ! qemu=$(command -v qemu-aarch64) || [ ! -e "$QEMU_LD_PREFIX/lib/libgcc_s.so.1" ]; then
    echo "this test needs QEMU and the libraries for aarch64: apt-get install qemu-user libgcc-s1-arm64-cross" >&2
    exit 1
fi
if [ "$1" != --unshared ]; then
    exec unshare --map-root-user --mount "$0" --unshared "$@"
fi
shift

rules=/proc/sys/fs/binfmt_misc
if ! mount -t binfmt_misc arm "$rules"; then
    echo "this test needs binfmt_misc in a user namespace: use Linux 6.7 or later" >&2
    exit 1
fi
# An ELF header whose machine, at offset 18, is aarch64.
magic='\x7fELF\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xb7\x00'
mask='\xff\xff\xff\xff\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff'
printf %s ":aarch64:M::$magic:$mask:$qemu:" >"$rules/register"
exec "$@"
