#!/bin/bash
# The application of sidecar.py. It counts on one connection, and never retries: any error ends it.
set -euo pipefail

expect() {
    printf '%s\r\n' "$1" >&3
    read -r reply <&3
    if [ "$reply" != "$2"$'\r' ]; then
        echo "${1%% *}: expected $2, found $reply" >&2
        exit 1
    fi
}

connect() {
    exec 3<>"/dev/tcp/${REDIS_HOST:?}/6379"
    expect "AUTH ${REDIS_USERNAME:?} ${REDIS_PASSWORD:?}" +OK
}

is_stopping=false
trap is_stopping=true TERM
connect
count=0
until $is_stopping; do
    count=$((count + 1))
    expect "INCR key:count" ":$count"
    sleep 0.05
done

# Without a connection, a proxy that has also got SIGTERM would exit now.
exec 3>&-
sleep 3
connect
expect "SET key:last $count" +OK
