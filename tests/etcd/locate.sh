#!/bin/sh
# Prints the path of a program: locate.sh DIR PROGRAM. One that is not in PATH is installed into DIR, from conda-forge.
set -eu
case ${2:-} in
    etcdctl) package=etcd=3.4.16 variable=ETCDCTL ;;
    helm) package=kubernetes-helm=4.2.0 variable=HELM ;;
    kube-apiserver) package=kubernetes-server=1.34.3 variable=KUBE_APISERVER ;;
    kubectl) package=kubernetes-client=1.34.3 variable=KUBECTL ;;
    redis-server) package=redis-server=7.2.11 variable=REDIS_SERVER ;;
    *) echo 'usage: locate.sh DIR etcdctl|helm|kube-apiserver|kubectl|redis-server' >&2 && exit 2 ;;
esac
# Other releases of Redis reply differently.
if [ "$2" != redis-server ] || redis-server --version 2>/dev/null | grep -q 'v=7\.2\.'; then
    command -v "$2" && exit
fi
mkdir -p "$1"
prefix=$(cd "$1" && pwd)/$2
if [ ! -x "$prefix/bin/$2" ]; then
    command -v micromamba >/dev/null || {
        echo "locate.sh: there is no $2 of $package. Name it with $variable=PATH, or install micromamba, which then fetches it:" \
            'https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html' >&2
        exit 1
    }
    echo "Installing $package into $prefix" >&2
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$package" >&2
fi
echo "$prefix/bin/$2"
