#!/bin/bash
# Builds the files of an empty server with this host's release of Debian: build_root.sh DIR MIRROR
# The servers reach no registry, so the downloads of docs/deploying.md go into the caches of apt and npm.
set -euo pipefail
mirror=$2
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
cd "$1"

# shellcheck disable=SC2016 # mmdebstrap expands the hook's variables.
mmdebstrap --variant=apt --dpkgopt=force-unsafe-io --skip=cleanup/apt \
  --include=systemd,systemd-sysv,dbus,openssh-server,curl \
  --customize-hook='APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install --yes --download-only --no-install-recommends \
    needrestart npm prometheus prometheus-alertmanager rclone' \
  "$release" root "$mirror"

# Each version of npm caches other documents, so the server's version must fill the cache.
version=$(dpkg-deb --field root/var/cache/apt/archives/npm_*.deb Version)
mkdir queue
npx --yes "npm@${version%%[~+-]*}" install --prefix queue --cache "$PWD/root/root/.npm" --ignore-scripts --no-audit bullmq ioredis
rm -r queue
printf 'offline=true\nregistry=%s\n' "$(npm config get registry)" > root/root/.npmrc

rm -f root/etc/hostname root/etc/systemd/system/timers.target.wants/*
echo "nameserver 127.0.0.1" > root/etc/resolv.conf
mkdir -p root/root/.ssh
chroot root ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp root/root/.ssh/id_ed25519.pub root/root/.ssh/authorized_keys
echo "*.example $(cat root/etc/ssh/ssh_host_ed25519_key.pub)" > root/root/.ssh/known_hosts
