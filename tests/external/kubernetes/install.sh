#!/bin/bash
# install.sh DIR: puts Kubernetes, containerd, Helm and their helpers into DIR, about 1.5 GB.
# Debian's packages are only unpacked there, so the machine gets no new service.
set -euo pipefail
for program in micromamba apt-get ip nft curl openssl unshare; do
    if ! command -v "$program" >/dev/null; then
        echo "$program is missing: this test needs Debian 12 with micromamba, iproute2, nftables, curl and openssl" >&2
        exit 1
    fi
done
mkdir -p "${1:?usage: $0 DIR}"
tools=$(realpath "$1")

if [ ! -x "$tools/env/bin/kubelet" ]; then
    micromamba create --yes --quiet --prefix "$tools/env" --channel conda-forge \
        kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 coredns=1.8.4
fi
if [ ! -x "$tools/debian/usr/bin/runc" ]; then
    mkdir -p "$tools/debs/partial"
    apt-get install -qq --download-only --reinstall --no-install-recommends -o Dir::Cache::archives="$tools/debs" -o Debug::NoLocking=1 \
        buildah busybox-static containerd containernetworking-plugins rclone runc
    for package in "$tools"/debs/*.deb; do
        dpkg --extract "$package" "$tools/debian"
    done
    rm -r "$tools/debs"
fi
python3 -m venv "$tools/python"
"$tools/python/bin/pip" install --quiet --disable-pip-version-check --constraint "$(dirname "$0")/../queues/requirements.txt" redis
