#!/bin/bash
# Runs production.py with its own network, mounts, processes and cgroup: isolate.sh ROOT WORK LOGS PACKAGE
# ROOT is the folder of build_root.sh, and WORK an empty folder. The points go to standard output.
set -euo pipefail
exec 2> "$3/commands"
here=$(dirname "$(realpath "$0")")
hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)
cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/apexkv-machines-$$

remove_cgroup() {
  echo 1 > "$cgroup/cgroup.kill"
  until grep -q 'populated 0' "$cgroup/cgroup.events"; do sleep 0.1; done
  find "$cgroup" -depth -type d -delete
}
mkdir "$cgroup"
trap remove_cgroup EXIT

cd "$2"
(
  echo "$BASHPID" > "$cgroup/cgroup.procs"
  exec unshare --net --cgroup --pid --mount-proc --kill-child python3 -B -u "$here/production.py" "$1/root" "$3" "$4"
)
