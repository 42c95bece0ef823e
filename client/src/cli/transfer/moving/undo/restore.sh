#!/bin/sh
# Copies the undo file beside this script to a Redis or an etcd, through a temporary node. Leased keys are left out.
# The arguments are those of `apexkv-client move copy`, such as: --to redis://HOST:PORT/0 --replace
set -eu
server=@SERVER@
client=@CLIENT@
file=${0%.sh}.jsonl
dir=$(mktemp -d)
node=
trap 'set +e; kill "$node" 2> /dev/null; wait; rm -rf "$dir"' EXIT
trap 'exit 130' HUP INT TERM

# Other users of this machine must not read the keys, and the settings of the real cluster must not apply.
(umask 077 && od -An -N32 -tx1 /dev/urandom | tr -dc 0-9a-f > "$dir/secret")
unset APEXKV_TLS_DIR APEXKV_SETUP_DIR APEXKV_SECRET
export APEXKV_ENDPOINTS=@ADDRESS@ APEXKV_USER=root APEXKV_SECRET_FILE="$dir/secret"
env -i PATH="$PATH" "$server" --data-dir "$dir/data" --root-secret-file "$dir/secret" \
    --id @ADDRESS@ --listen-admin @ADDRESS@ --listen-etcd @ADDRESS@ \
    --listen-client "$APEXKV_ENDPOINTS" --advertise-client "$APEXKV_ENDPOINTS" \
    --max-key-bytes 1MiB --max-value-bytes 64MiB --segment-bytes 8MiB > "$dir/log" 2>&1 &
node=$!

# A new node takes collections only once it has raised its feature level.
"$client" --timeout 30s upgrade > /dev/null || { tail "$dir/log" >&2; exit 1; }
library='^{"type":"library"'
grep -av -e '"leased":true' -e "$library" "$file" | "$client" import -
grep -a "$library" "$file" | while IFS= read -r line; do
    printf '%s\n' "$line" | "$client" import - || echo "Load that library from $file with FUNCTION LOAD." >&2
done
# If the move from this cluster is unfinished, the copy ends it.
UNDOES_MOVE_FROM=@SOURCE@ "$client" move copy "$@"
