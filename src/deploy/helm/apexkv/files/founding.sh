#!/bin/sh
# Records that the cluster exists, as soon as a node is ready. The pods mount the record as their --founded-file.

echo "Waiting for a ready node"
until nodes=$(get "statefulsets/$NAME") && [ -n "$(field "$nodes" readyReplicas)" ]; do
    sleep 1
done

# The headless Service owns the record, so an uninstall deletes the record, but a resize does not.
service=$(get "services/$NAME-nodes")
owner="{\"apiVersion\": \"v1\", \"kind\": \"Service\", \"name\": \"$NAME-nodes\", \"uid\": \"$(field "$service" uid)\"}"
text="While this ConfigMap exists, nodes with empty volumes do not found a new cluster."
printf '{"metadata": {"name": "%s", "ownerReferences": [%s]}, "data": {"founded": "%s"}}' "$NAME-founded" "$owner" "$text" |
    create configmaps
echo "The ConfigMap $NAME-founded exists"
