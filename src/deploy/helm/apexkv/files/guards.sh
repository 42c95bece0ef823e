#!/bin/sh
# Refuses values that would start a second cluster, or split the one that exists.
: "${NAME:?}" "${REPLICAS:?}" "${RELEASE:?}"

nodes=$(get "statefulsets/$NAME")
if [ -n "$nodes" ]; then
    replicas=$(nested_field "$nodes" apexkv/replicas)
    if [ "$replicas" != "$REPLICAS" ]; then
        refuse "set replicas=$replicas, or resize the cluster as the chart's README describes"
    fi
else
    label=app.kubernetes.io
    claims=$(get "persistentvolumeclaims?labelSelector=$label/name=apexkv,$label/instance=$RELEASE,$label/component=node")
    for name in $(nested_field "$claims" name | sed -n 's/^data-\(.*\)-[0-9]$/\1/p'); do
        if [ "$name" != "$NAME" ]; then
            refuse "a new name would start an empty cluster beside the claims data-$name-*: set fullnameOverride=$name"
        fi
    done
fi

if [ -n "$ISSUER" ]; then
    certificate=$(get "certificates/$NAME-0")
    issuer=$(nested_field "$(printf '%s\n' "$certificate" | sed -n '/"issuerRef": {/,/}/p')" name)
    if [ -n "$issuer" ] && [ "$issuer" != "$ISSUER" ]; then
        refuse "keep the issuer $issuer: nodes with different CAs would not trust each other"
    fi
fi

# Prints the name of a data claim, if one exists. A claim that somebody made by hand has no labels.
any_data_claim() {
    for ordinal in 0 1 2 3 4 5 6; do
        claim=$(get "persistentvolumeclaims/data-$NAME-$ordinal") || return
        if [ -n "$claim" ]; then
            echo "data-$NAME-$ordinal"
            return
        fi
    done
}
