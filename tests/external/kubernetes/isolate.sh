#!/bin/bash
# isolate.sh TOOLS BIN COMMAND...: runs the command in a new Kubernetes, which has its own network, mounts, process ids and cgroups.
# TOOLS is the folder of install.sh, and BIN has apexkv. Only the logs remain afterwards, in TOOLS/logs.
set -euo pipefail
if [ "$(id -u)" != 0 ] || [ ! -d /sys/fs/cgroup/memory ]; then
    echo "this test needs root and cgroups v1: boot a virtual machine with systemd.unified_cgroup_hierarchy=0" >&2
    exit 1
fi
tools=$(realpath "$1")
path=$(realpath "$2"):$tools/python/bin:$tools/env/bin:$tools/debian/usr/bin:$tools/debian/usr/sbin:$PATH
rig=$(mktemp -d "$tools/rig-XXXX")
groups=()
child=

clean_up() {
    # The end of process 1 ends all processes of its namespace. Their cgroups are busy until then.
    if [ -n "$child" ]; then kill -KILL "$child"; fi
    for group in "${groups[@]}"; do
        for _ in {1..60}; do
            if find "$group" -depth -type d -delete 2>/dev/null; then break; fi
            sleep 1
        done
    done
    rm -rf "$tools/logs"
    mv "$rig/log" "$tools/logs"
    rm -rf --one-file-system "$rig"
}
mkdir "$rig"/{log,tmp}
trap clean_up EXIT

# Below the caller's cgroups, so that the caller's limits still hold.
while IFS=: read -r _ kind own; do
    kind=${kind#name=}
    parent=/sys/fs/cgroup/${kind:-unified}${own%/}
    if [ ! -d "$parent" ]; then continue; fi
    group=$parent/apexkv-rig-$$
    mkdir "$group"
    groups+=("$group")
    if [ "$kind" = cpuset ]; then
        cat "$parent/cpuset.cpus" >"$group/cpuset.cpus"
        cat "$parent/cpuset.mems" >"$group/cpuset.mems"
    fi
done </proc/self/cgroup

(
    for group in "${groups[@]}"; do
        echo "$BASHPID" >"$group/cgroup.procs"
    done
    exec env -i PATH="$path" PYTHONPATH="${PYTHONPATH:-}" TOOLS="$tools" RIG="$rig" HOME="$rig" TMPDIR="$rig/tmp" \
        unshare --net --mount --pid --uts --ipc --cgroup --kill-child --mount-proc bash "$(dirname "$0")/machine.sh" "${@:3}"
) &
child=$!
status=0
wait "$child" || status=$?
child=
if [ "$status" != 0 ]; then
    echo "The logs are in $tools/logs" >&2
    exit "$status"
fi
