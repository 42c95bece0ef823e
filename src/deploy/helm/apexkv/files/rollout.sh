#!/bin/sh
# Evicts each outdated pod of the StatefulSet once the cluster can spare it. Ends when all are up to date and ready.
set -eu
: "${NAME:?}" "${NAMESPACE:?}" "${REPLICAS:?}" "${SCHEME:?}"
account=/var/run/secrets/kubernetes.io/serviceaccount
pods=api/v1/namespaces/$NAMESPACE/pods
# As process 1, the shell would ignore the signal.
trap 'exit 143' TERM

fetch() {
    curl --silent --show-error --fail-with-body --max-time 10 "$@"
}

api() {
    path=$1
    shift
    fetch --cacert "$account/ca.crt" --oauth2-bearer "$(cat "$account/token")" "$@" \
        "https://kubernetes.default.svc:$KUBERNETES_SERVICE_PORT/$path?pretty=true"
}

# field JSON KEY
field() {
    printf '%s\n' "$1" | sed -n "s/^ *\"$2\": \"*\([^\",]*\).*/\1/p"
}

# readyz ORDINAL QUERY. Like the kubelet's probes, it sends no secret and does not verify the certificate.
readyz() {
    fetch --insecure "$SCHEME://$NAME-$1.$NAME-nodes.$NAMESPACE.svc:10001/readyz$2" 2>&1
}

# The disruption budget counts a dead machine's pod as ready for most of a minute, so ask a node that stays up.
# A pod that it does not count is left to the budget: it may need this very update.
# can_spare ORDINAL JSON
can_spare() {
    condition=$(printf '%s\n' "$2" | grep -A 2 '"type": "Ready"' || true)
    if [ "$REPLICAS" = 1 ] || [ "$(field "$condition" status)" != True ]; then return 0; fi
    readyz $((($1 + 1) % REPLICAS)) '?failure-tolerance=1'
}

evict() {
    api "$pods/$1/eviction" --header 'Content-Type: application/json' \
        --data "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}" 2>&1
}

while sleep 2; do
    state=$(api "apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$NAME") || continue
    if [ "$(field "$state" observedGeneration)" != "$(field "$state" generation)" ]; then continue; fi
    updated=$(field "$state" updatedReplicas)
    ready=$(field "$state" readyReplicas)
    echo "Of $REPLICAS pods, ${updated:-0} are up to date and ${ready:-0} are ready"
    if [ "$updated" = "$REPLICAS" ] && [ "$ready" = "$REPLICAS" ]; then exit 0; fi

    for ordinal in $(seq $((REPLICAS - 1)) -1 0); do
        pod=$(api "$pods/$NAME-$ordinal") || continue
        if [ -n "$(field "$pod" deletionTimestamp)" ]; then break; fi
        if [ "$(field "$pod" controller-revision-hash)" = "$(field "$state" updateRevision)" ]; then continue; fi
        if ! reply=$(can_spare "$ordinal" "$pod"); then
            echo "$NAME-$ordinal must wait for the other nodes: $reply"
        elif ! reply=$(evict "$NAME-$ordinal"); then
            echo "$NAME-$ordinal must wait for its eviction: $(field "$reply" message)"
        else
            echo "Evicted $NAME-$ordinal"
            break
        fi
    done
done
