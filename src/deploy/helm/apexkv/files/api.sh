#!/bin/sh
# Calls to the Kubernetes API. The chart puts this file before each of the other scripts.
set -eu
: "${NAME:?}" "${NAMESPACE:?}"
account=/var/run/secrets/kubernetes.io/serviceaccount
# As process 1, the shell would ignore the signal.
trap 'exit 143' TERM

# Ends the Job without a retry.
refuse() {
    echo "Refused: $*" >&2
    exit 64
}

# api PATH[?QUERY] CURL_FLAG...: prints the reply, also after an error. JSON has one field in each line.
api() {
    case $1 in
        statefulsets*) group=apis/apps/v1 ;;
        jobs*) group=apis/batch/v1 ;;
        certificates*) group=apis/cert-manager.io/v1 ;;
        *) group=api/v1 ;;
    esac
    url=https://kubernetes.default.svc:$KUBERNETES_SERVICE_PORT/$group/namespaces/$NAMESPACE/$1
    case $url in
        *\?*) url="$url&pretty=true" ;;
        *) url="$url?pretty=true" ;;
    esac
    shift
    curl --silent --show-error --fail-with-body --max-time 10 \
        --cacert "$account/ca.crt" --oauth2-bearer "$(cat "$account/token")" "$@" "$url" 2>&1
}

# field JSON KEY: looks only at the first two levels, so that a label with the same name does not count.
field() {
    nested_field "$(printf '%s\n' "$1" | sed '/^     /d')" "$2"
}

nested_field() {
    printf '%s\n' "$1" | sed -n "s|^ *\"$2\": \"*\([^\",]*\).*|\1|p"
}

# tolerate REASON PATH CURL_FLAG...: prints the reply, or nothing after an error with this reason. Any other error fails.
tolerate() {
    reason=$1
    shift
    if reply=$(api "$@"); then
        printf '%s\n' "$reply"
    elif [ "$(field "$reply" reason)" != "$reason" ]; then
        # The rest of a reply that was cut off may be a Secret.
        echo "The request for $1 has failed:" >&2
        printf '%s\n' "$reply" | grep -o -e 'curl: .*' -e '^  "message": .*' >&2
        return 1
    fi
}

# get PATH: prints nothing if the object does not exist. Assign the result before you test it, or an error looks the same.
get() {
    tolerate NotFound "$1"
}

# create RESOURCE <JSON: an object that exists stays as it is.
create() {
    tolerate AlreadyExists "$1" --header 'Content-Type: application/json' --data-binary @- >/dev/null
}

# merge PATH <JSON: does nothing if the object does not exist.
merge() {
    tolerate NotFound "$1" --request PATCH --header 'Content-Type: application/merge-patch+json' --data-binary @- >/dev/null
}

encode() {
    base64 | tr -d '\n'
}

# Prints the entries of a Secret for the files that `apexkv certs nodes` has written to /certs.
node_certificates() {
    separator=
    for ordinal in 0 1 2 3 4 5 6; do
        for file in node.pem node.key; do
            content=$(encode <"/certs/$NAME-$ordinal.$NAME-nodes.$NAMESPACE.svc-8001/$file") || return
            printf '%s"%s": "%s"' "$separator" "$ordinal.$file" "$content"
            separator=,
        done
    done
}
