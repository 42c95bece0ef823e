#!/bin/sh
# Prints the path of a program: locate.sh DIR PROGRAM. One that is not in PATH is installed into DIR, from conda-forge.
set -eu
case ${2:-} in
    etcdctl) package=etcd=3.4.16 variable=ETCDCTL ;;
    helm) package=kubernetes-helm=4.2.0 variable=HELM ;;
    kube-apiserver) package=kubernetes-server=1.34.3 variable=KUBE_APISERVER ;;
    kubectl) package=kubernetes-client=1.34.3 variable=KUBECTL ;;
    *) echo 'usage: locate.sh DIR etcdctl|helm|kube-apiserver|kubectl' >&2 && exit 2 ;;
esac
command -v "$2" && exit
mkdir -p "$1"
prefix=$(cd "$1" && pwd)/$2
if [ ! -x "$prefix/bin/$2" ]; then
    command -v micromamba >/dev/null || {
        echo "locate.sh: there is no $2. Name it with $variable=PATH, or install micromamba, which then fetches it:" \
            'https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html' >&2
        exit 1
    }
    echo "Installing $package into $prefix" >&2
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$package" >&2
fi
echo "$prefix/bin/$2"
