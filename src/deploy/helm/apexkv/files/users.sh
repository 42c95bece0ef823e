#!/bin/sh
# Runs before `apexkv-client user apply`: gives the users' Secrets the present CA, and waits for the cluster.

# Helm leaves the Jobs of a failed upgrade behind, and their grants must not replace newer ones.
is_due() {
    nodes=$(get "statefulsets/$NAME") &&
        [ "$(nested_field "$nodes" apexkv/checksum)" = "$CHECKSUM" ] &&
        [ -n "$(field "$nodes" readyReplicas)" ]
}

if [ -e /etc/apexkv/ca.pem ]; then
    ca=$(encode </etc/apexkv/ca.pem)
    for user in $USERS; do
        printf '{"data": {"ca.pem": "%s"}}' "$ca" | merge "secrets/$NAME-$user"
    done
fi

echo "Waiting until the StatefulSet has the values of this Job, and a ready node"
until is_due; do
    sleep 1
done
