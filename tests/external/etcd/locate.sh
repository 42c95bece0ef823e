#!/bin/sh
# Prints the path of a program: locate.sh DIR PROGRAM. One that is not in PATH is installed into DIR, from conda-forge.
set -eu
program=${2:-}
case ${2:-} in
    biome) package=biome=2.4.10 variable=BIOME ;;
    cargo-audit) package=cargo-audit=0.22.1 variable=CARGO_AUDIT ;;
    etcdctl) package=etcd=3.4.16 variable=ETCDCTL ;;
    helm) package=kubernetes-helm=4.2.0 variable=HELM ;;
    kube-apiserver) package=kubernetes-server=1.34.3 variable=KUBE_APISERVER ;;
    kubectl) package=kubernetes-client=1.34.3 variable=KUBECTL ;;
    redis-server) package=redis-server=7.2.11 variable=REDIS_SERVER ;;
    redis-8) package=redis-server=8.8.0 variable=REDIS_8_SERVER program=redis-server ;;
    valkey-server) package=valkey-server=9.1.0 variable=VALKEY_SERVER ;;
    *) echo 'usage: locate.sh DIR biome|cargo-audit|etcdctl|helm|kube-apiserver|kubectl|redis-server|redis-8|valkey-server' >&2 && exit 2 ;;
esac
case $2 in
    # Each release has other rules.
    biome) ;;
    # Other releases of Redis reply differently.
    redis-server) redis-server --version 2>/dev/null | grep -q 'v=7\.2\.' && command -v "$2" && exit ;;
    *) command -v "$2" && exit ;;
esac
mkdir -p "$1"
prefix=$(cd "$1" && pwd)/$2

# Without micromamba, it installs py-rattler with pip into the folder $1.
install_package() {
    if command -v micromamba >/dev/null; then
        micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$package"
    else
        python3 -m venv "$1" &&
            "$1/bin/pip" install --quiet --disable-pip-version-check --requirement "$(dirname "$0")/requirements.txt" &&
            "$1/bin/python" -I "$(dirname "$0")/conda_install.py" "$prefix" "$package"
    fi
}

if [ ! -x "$prefix/bin/$program" ]; then
    echo "Installing $package into $prefix" >&2
    install_package "$1/installer" >&2 || {
        echo "locate.sh: cannot install $package. Name its $program with $variable=PATH, or install micromamba, or Python 3.14 with venv" >&2
        exit 1
    }
fi
echo "$prefix/bin/$program"
