#!/bin/bash
# Builds the emulated machine's disk with Debian 13, and unpacks QEMU: build_disk.sh DIR MIRROR
set -euo pipefail
mirror=$2
cd "$1"

# QEMU is unpacked and not installed, so that it cannot conflict with the host's packages.
mmdebstrap --variant=extract --include=qemu-system-x86 trixie qemu "$mirror"
INITRD=No mmdebstrap --variant=apt --dpkgopt=force-unsafe-io \
  --include=systemd,systemd-sysv,udev,dbus,kmod,linux-image-cloud-amd64,sudo,iproute2,procps \
  --include=docker.io,docker-cli,docker-buildx,docker-compose,apparmor,redis-tools,python3,busybox-static,curl \
  trixie root "$mirror"

# The guest keeps none of the host's network settings, and runs no periodic jobs.
echo machine > root/etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 machine\n::1 localhost\n' > root/etc/hosts
echo "nameserver 127.0.0.1" > root/etc/resolv.conf
mkdir -p root/etc/docker
echo '{"dns": ["127.0.0.1"]}' > root/etc/docker/daemon.json
: > root/etc/apt/sources.list
rm -f root/etc/systemd/system/timers.target.wants/*
# Docker starts at its first use, which keeps the other boots short.
rm -f root/etc/systemd/system/multi-user.target.wants/{docker,containerd}.service
# These services take minutes in the emulator. Docker still loads its own AppArmor profile.
for unit in apparmor ldconfig systemd-{udev-trigger,udevd,journal-catalog-update} e2scrub_reap {getty,serial-getty,modprobe}@ getty-static; do
  ln -sf /dev/null "root/etc/systemd/system/$unit.service"
done
mkdir -p root/rig root/var/log/journal
: > root/etc/fstab
cat > root/etc/systemd/system/checks.service <<'UNIT'
[Unit]
FailureAction=poweroff
[Service]
Environment=HOME=/root
LimitNOFILE=65536
ExecStart=/usr/bin/python3 -B -u /rig/boot.py
StandardOutput=file:/dev/ttyS1
StandardError=file:/dev/ttyS2
UNIT
ln -sf ../checks.service root/etc/systemd/system/multi-user.target.wants/
cp root/boot/vmlinuz-* kernel

# Debian's initrd is slow too. This one only mounts the two disks.
mkdir -p early/{dev,new}
cp root/usr/bin/busybox early
xz -dc root/usr/lib/modules/*/kernel/drivers/block/virtio_blk.ko.xz > early/virtio_blk.ko
cat > early/init <<'INIT'
#!/busybox sh
/busybox insmod /virtio_blk.ko
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /new
/busybox mount -t ext4 -o ro /dev/vdb /new/rig
exec /busybox switch_root /new /sbin/init
INIT
chmod +x early/init
(cd early && find . | ./busybox cpio -o -H newc) > initrd
mke2fs -q -t ext4 -E lazy_itable_init=0 -d root base.img 16G
rm -rf --one-file-system root early
