#!/bin/sh
# Creates the missing Secrets of the cluster and of its users. It never changes one.

# Prints a password, encoded for a Secret.
new_password() {
    password=$(od -v -A n -N 32 -t x1 /dev/urandom | tr -d ' \n')
    if [ "${#password}" != 64 ]; then refuse "rollout.image needs od and tr to make a password"; fi
    printf %s "$password" | encode
}

# create_secret NAME ENTRIES. Argo CD would prune a Secret that has the label of the release.
create_secret() {
    printf '{"metadata": {"name": "%s", "labels": {"app.kubernetes.io/name": "apexkv"}}, "data": {%s}}' "$1" "$2" | create secrets
    echo "Created the Secret $1"
}

create_cluster_secret() {
    claim=$(any_data_claim)
    if [ -n "$claim" ]; then
        refuse "the claim $claim exists, but the Secret $NAME does not. A new one would lock out all clients:" \
            "restore the Secret from your copy, or see the chart's README"
    fi
    entries="\"root.secret\": \"$(new_password)\""
    if [ -d /certs ]; then
        entries="$entries, \"ca.pem\": \"$(encode </certs/ca.pem)\""
        entries="$entries, \"ca.key\": \"$(encode </certs/ca.key)\""
        entries="$entries, $(node_certificates)"
    fi
    create_secret "$NAME" "$entries"
}

ca=
if [ -n "$GENERATES_SECRET" ]; then
    secret=$(get "secrets/$NAME")
    if [ -z "$secret" ]; then
        create_cluster_secret
        secret=$(get "secrets/$NAME")
    fi
    if [ -z "$(field "$secret" root.secret)" ]; then
        refuse "the Secret $NAME has no key root.secret: add the key, or choose another name for the release"
    fi
    ca=$(field "$secret" ca.pem)
fi

for user in $USERS; do
    secret=$(get "secrets/$NAME-$user")
    if [ -z "$secret" ]; then
        entries="\"username\": \"$(printf %s "$user" | encode)\""
        entries="$entries, \"password\": \"$(new_password)\""
        if [ -n "$ca" ]; then entries="$entries, \"ca.pem\": \"$ca\""; fi
        create_secret "$NAME-$user" "$entries"
    elif [ -z "$(field "$secret" password)" ]; then
        refuse "the Secret $NAME-$user has no key password: rename the user, or set users.$user.existingSecret"
    fi
done
