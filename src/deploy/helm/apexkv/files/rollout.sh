#!/bin/sh
# Evicts each outdated pod of the StatefulSet once the cluster can spare it. Ends when all are up to date and ready.
# Several may run at once: the disruption budget grants one eviction at a time.
: "${REPLICAS:?}" "${SCHEME:?}"

# The disruption budget counts a dead machine's pod as ready for most of a minute, so ask the nodes that stay up.
# Ask each: a stale DNS answer can keep one node from reaching a new pod, and nodes up to 0.4.0 see only their own links.
# Like the kubelet's probes, the request has no secret and does not verify the certificate.
# A pod that is not ready may need this very update.
# can_spare ORDINAL JSON
can_spare() {
    condition=$(printf '%s\n' "$2" | grep -A 2 '"type": "Ready"' || true)
    if [ "$(nested_field "$condition" status)" != True ]; then return 0; fi
    for other in $(seq 0 $((REPLICAS - 1))); do
        if [ "$other" = "$1" ]; then continue; fi
        curl --silent --show-error --fail-with-body --max-time 10 --insecure \
            "$SCHEME://$NAME-$other.$NAME-nodes.$NAMESPACE.svc:10001/readyz?failure-tolerance=1" 2>&1 || return
    done
}

# evict ORDINAL JSON. The uid protects a pod that has replaced this one meanwhile.
evict() {
    options="{\"preconditions\": {\"uid\": \"$(field "$2" uid)\"}}"
    api "pods/$NAME-$1/eviction" --header 'Content-Type: application/json' --data \
        "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$NAME-$1\"}, \"deleteOptions\": $options}"
}

is_updated() {
    [ "$(nested_field "$1" controller-revision-hash)" = "$(field "$state" updateRevision)" ]
}

# The budget allows the eviction of any pod that is not ready. Wrong values must not reach such a pod too.
updated_pods_have_started() {
    for ordinal in $(seq 0 $((REPLICAS - 1))); do
        pod=$(get "pods/$NAME-$ordinal") || return 1
        if [ -n "$(field "$pod" deletionTimestamp)" ]; then
            echo "The other pods must wait until $NAME-$ordinal has stopped"
            return 1
        fi
        if [ -n "$pod" ] && ! is_updated "$pod"; then continue; fi
        containers=$(printf '%s\n' "$pod" | sed -n '/^    "containerStatuses": /,/^    ]/p')
        if [ "$(nested_field "$containers" started | uniq)" != true ]; then
            echo "The other pods must wait until $NAME-$ordinal has started"
            return 1
        fi
    done
}

evict_next() {
    for ordinal in $(seq $((REPLICAS - 1)) -1 0); do
        pod=$(api "pods/$NAME-$ordinal") || continue
        if [ -n "$(field "$pod" deletionTimestamp)" ]; then return; fi
        if is_updated "$pod"; then continue; fi
        if ! reply=$(can_spare "$ordinal" "$pod"); then
            echo "$NAME-$ordinal must wait for the other nodes: $reply"
        elif ! reply=$(evict "$ordinal" "$pod"); then
            echo "$NAME-$ordinal must wait for its eviction: $(field "$reply" message)"
        else
            echo "Evicted $NAME-$ordinal"
            return
        fi
    done
}

# A Job that starts before Helm has changed the StatefulSet must not roll out the values that Helm is about to replace.
if [ -n "${CHECKSUM:-}" ]; then
    echo "Waiting until Helm has changed the StatefulSet"
    until state=$(get "statefulsets/$NAME") && [ "$(nested_field "$state" apexkv/checksum)" = "$CHECKSUM" ]; do
        sleep 1
    done
fi

while sleep 2; do
    state=$(get "statefulsets/$NAME") || continue
    if [ -z "$state" ] || [ "$(field "$state" observedGeneration)" != "$(field "$state" generation)" ]; then continue; fi
    # The Job of a failed upgrade may outlive a resize.
    if [ "$(nested_field "$state" apexkv/replicas)" != "$REPLICAS" ]; then refuse "the StatefulSet does not have $REPLICAS replicas"; fi
    updated=$(field "$state" updatedReplicas)
    ready=$(field "$state" readyReplicas)
    echo "Of $REPLICAS pods, ${updated:-0} are up to date and ${ready:-0} are ready"
    if [ "$updated" = "$REPLICAS" ] && [ "$ready" = "$REPLICAS" ]; then exit 0; fi
    if [ "$updated" != "$REPLICAS" ] && updated_pods_have_started; then evict_next; fi
done
