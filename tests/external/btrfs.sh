#!/bin/bash
# Fills a btrfs file system under a node: reads and deletions must go on, also after a restart.
# Needs root and mkfs.btrfs. Usage: unshare --mount tests/external/btrfs.sh FOLDER_OF_THE_PROGRAMS [PEER_PORT]
set -euo pipefail
programs=$(realpath "$1")
port=${2:-31091}
if [ "$(id -u)" != 0 ] || ! command -v mkfs.btrfs >/dev/null; then
    echo "the btrfs test mounts a loop device: run it as root, with btrfs-progs installed" >&2
    exit 1
fi
scratch=$(mktemp -d)
node=
# The deletion of a key of this length overwrites a whole block.
PADDING=$(printf '%05000d' 0)
flags=(--id "127.0.0.1:$port" --data-dir disk/data --segment-bytes 1MiB)
cd "$scratch"

stop() {
    if [ -n "$node" ]; then
        kill "$node" 2>/dev/null || true
        wait "$node" || true
    fi
    node=
}
trap 'stop; umount "$scratch/disk" 2>/dev/null || true; rm -rf "$scratch"' EXIT

fail() {
    echo "FAILED: $1" >&2
    tail log >&2
    exit 1
}

client() { "$programs/apexkv-client" --endpoints "127.0.0.1:$((port + 1000))" --timeout 20s "$@"; }

start() {
    "$programs/apexkv" "${flags[@]}" 2>log &
    node=$!
    client scan --keys-only >/dev/null || fail "$case: the node does not start"
}

# A new file system, and a stopped node with some keys.
prepare() {
    case=$1
    stop
    if mountpoint -q disk; then umount disk; fi
    rm -f image
    truncate -s 256M image
    mkfs.btrfs -q image >/dev/null
    mkdir -p disk
    mount -o loop image disk
    start
    client set kept value >/dev/null
    for key in {first,second}{1..20}; do client set "$key$PADDING" value >/dev/null; done
    stop
}

fill() {
    for size in 1M 64K 4K; do
        dd if=/dev/urandom of="disk/ballast-$size" bs="$size" 2>/dev/null || true
        sync -f disk
    done
}

# The exit code of doctor also depends on the speed of the disk.
doctor_says() {
    "$programs/apexkv" doctor "${flags[@]}" >report || true
    grep -q -- "$1" report || fail "$case: doctor does not say '$1': $(cat report)"
}

# Each of the deletions overwrites new blocks of the log, and each start overwrites identity, term and vote.
survives() {
    for key in first second; do
        start
        fill
        for number in {1..20}; do client del "$key$number$PADDING" >/dev/null || fail "$case: no deletion on the full disk"; done
        [ "$(client get kept)" = value ] || fail "$case: no read on the full disk"
        stop
    done
    doctor_says '^\[+\] file system: btrfs'
    echo "ok: $case"
}

# Gives the directory copy-on-write files, as 0.1.0 made them.
without_nocow() {
    mkdir -m 700 disk/copy
    for file in disk/data/*; do dd if="$file" of="disk/copy/${file##*/}" bs=1M status=none; done
    rm -r disk/data
    mv disk/copy disk/data
    sync -f disk
}

prepare "a new directory"
survives

prepare "a restored directory"
"$programs/apexkv" backup disk/data backup >/dev/null
rm -r disk/data
"$programs/apexkv" restore - "${flags[@]}" < <(cat backup) >/dev/null
doctor_says '^\[+\] file system: btrfs'
survives

prepare "a directory of 0.1.0"
without_nocow
doctor_says '^\[!\] file system: .* without NOCOW'
survives

prepare "a directory in a snapshot"
btrfs -q subvolume snapshot disk disk/snapshot
doctor_says '^\[!\] file system: .*hardstate.* share blocks with a snapshot'
survives

prepare "a compressed directory"
without_nocow
chattr +c disk/data
doctor_says '^\[!\] file system: .*chattr -c +C'
start
[ "$(grep -c 'copies on write' log)" = 1 ] || fail "$case: the node does not warn once"
echo "ok: $case"
