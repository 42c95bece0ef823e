#!/bin/sh
# Runs SMALL_DISK_SERVER with these flags, on a file system of SMALL_DISK_BYTES at SMALL_DISK_PATH that only it sees.
set -eu
if [ -z "${SMALL_DISK_IS_PRIVATE:-}" ]; then
    export SMALL_DISK_IS_PRIVATE=yes
    [ "$(id -u)" = 0 ] || exec unshare --map-root-user --mount "$0" "$@"
    exec unshare --mount "$0" "$@"
fi
mount -t tmpfs -o "size=$SMALL_DISK_BYTES,mode=700" apexkv-test "$SMALL_DISK_PATH"
exec "$SMALL_DISK_SERVER" "$@"
