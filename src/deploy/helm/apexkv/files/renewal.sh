#!/bin/sh
# Runs before and after `apexkv certs nodes`: takes the CA from the Secret, and stores the new certificates there.

case $STEP in
    fetch)
        secret=$(get "secrets/$NAME")
        if [ -z "$(field "$secret" ca.key)" ]; then
            refuse "the Secret $NAME has no ca.key. Add the CA's key, or set existingSecret=$NAME and renew by hand"
        fi
        field "$secret" ca.key | base64 -d >/certs/ca.key
        field "$secret" ca.pem | base64 -d >/certs/ca.pem
        field "$secret" resourceVersion >/certs/version
        ;;
    store)
        # With the version, the request fails if somebody has replaced the CA meanwhile.
        entries=$(node_certificates)
        printf '{"metadata": {"resourceVersion": "%s"}, "data": {%s}}' "$(cat /certs/version)" "$entries" | merge "secrets/$NAME"
        echo "Renewed the certificates in the Secret $NAME. The nodes load them within a few minutes"
        ;;
esac
