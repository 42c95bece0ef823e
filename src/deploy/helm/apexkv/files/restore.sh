#!/bin/sh
# Restores a cluster of one into the claim of pod 0, but only if the release has no data. The other nodes join it.
# An annotation marks the claim until the restore has ended.
target=data-$NAME-0
restorer=pods/$NAME-restore

delete_restorer() {
    pod=$(tolerate NotFound "$restorer" --request DELETE)
    while [ -n "$pod" ]; do
        sleep 1
        pod=$(get "$restorer")
    done
}

require_source() {
    found=$(get "persistentvolumeclaims/$RESTORE_SOURCE")
    if [ -z "$found" ]; then refuse "the namespace $NAMESPACE has no claim $RESTORE_SOURCE: correct restore.existingClaim"; fi
}

# A pod that an earlier Job has started for the same values goes on, because a restore may outlast Helm's timeout.
start_restorer() {
    pod=$(get "$restorer")
    if [ "$(nested_field "$pod" apexkv/checksum)" = "$RESTORE_CHECKSUM" ] && [ "$(field "$pod" phase)" != Failed ] &&
        [ -z "$(field "$pod" deletionTimestamp)" ]; then
        return
    fi
    require_source
    delete_restorer
    printf %s "$RESTORE_POD" | create pods
}

restore() {
    start_restorer
    echo "Waiting for $restorer"
    phase=Pending
    while [ "$phase" = Pending ] || [ "$phase" = Running ]; do
        sleep 1
        pod=$(get "$restorer") || continue
        phase=$(field "$pod" phase)
    done
    for container in prepare restore finish; do
        if log=$(api "$restorer/log?container=$container") && [ -n "$log" ]; then printf '%s\n' "$log"; fi
    done
    if [ "$phase" != Succeeded ]; then
        delete_restorer
        refuse "the restore has failed or was interrupted: remove the cause, and repeat the command"
    fi
    echo '{"metadata": {"annotations": {"apexkv/may-restore": null}}}' | merge "configmaps/$NAME-founded"
    echo '{"metadata": {"annotations": {"apexkv/restoring": null}}}' | merge "persistentvolumeclaims/$target"
    delete_restorer
}

claim=$(get "persistentvolumeclaims/$target")
if [ -n "$(nested_field "$claim" apexkv/restoring)" ]; then
    nodes=$(get "statefulsets/$NAME")
    if [ -n "$nodes" ]; then
        refuse "the nodes were started during a restore. If they serve the restored data, run" \
            "kubectl annotate pvc $target apexkv/restoring-. If they wait, restore again as the chart's README describes"
    elif [ -z "$RESTORE_SOURCE" ]; then
        refuse "a restore into the claim $target has not ended: set restore.existingClaim again, or delete that claim"
    fi
    restore
elif [ -n "$RESTORE_SOURCE" ]; then
    existing=$(any_data_claim)
    founded=$(get "configmaps/$NAME-founded")
    if [ -n "$existing" ]; then
        echo "Nothing is restored, because the claim $existing exists"
    elif [ -n "$founded" ] && [ "$(nested_field "$founded" apexkv/may-restore)" != true ]; then
        echo "Nothing is restored, because the ConfigMap $NAME-founded exists, without the annotation apexkv/may-restore=true"
    else
        require_source
        delete_restorer
        printf %s "$RESTORE_CLAIM" | create persistentvolumeclaims
        restore
    fi
fi
