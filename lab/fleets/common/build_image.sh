#!/bin/bash
# build_image.sh FLEET_DIRECTORY: run the fleet's files/install.sh in a copy-on-write view of this
# machine, and keep what it changed in $STATE/disk.img. The machine itself is not changed.
set -eu
HERE=$1
. "$HERE/../common/state.sh"
if [ "${2:-}" != inside ]; then
  exec 9>"$STATE/build.lock"
  flock 9
  [ ! -e "$STATE/disk.img" ] || exit 0
  echo "building $STATE/disk.img"
  rm -f "$STATE/disk.part"
  truncate -s 6G "$STATE/disk.part"
  mkfs.ext4 -q -F "$STATE/disk.part"
  unshare --mount --pid --fork --kill-child bash "$0" "$HERE" inside
  mv "$STATE/disk.part" "$STATE/disk.img"
  exit
fi
DISK=$STATE/disk ROOT=$STATE/root
mkdir -p "$DISK" "$ROOT"
mount -o loop "$STATE/disk.part" "$DISK"
mkdir "$DISK/upper" "$DISK/work"
mount -t overlay fleet -o "lowerdir=/,upperdir=$DISK/upper,workdir=$DISK/work" "$ROOT"
mount -t proc proc "$ROOT/proc"
mount --rbind /dev "$ROOT/dev"
mount -t tmpfs -o mode=755 tmpfs "$ROOT/run"
cp -r "$HERE/files" "$ROOT/run/files"
# Keep name resolution working where resolv.conf is a link into /run.
RESOLVER=$(realpath /etc/resolv.conf)
case $RESOLVER in /run/*) install -D -m 644 "$RESOLVER" "$ROOT$RESOLVER" ;; esac
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# No package may start its service during the build.
printf '#!/bin/sh\nexit 101\n' >"$ROOT/usr/sbin/policy-rc.d"
chmod +x "$ROOT/usr/sbin/policy-rc.d"
chroot "$ROOT" bash -eu /run/files/install.sh
rm "$ROOT/usr/sbin/policy-rc.d"
# Only downloads need the host's network. Servers that the build starts get their own.
unshare --net --ipc sh -c 'ip link set lo up && exec chroot "$0" bash -eu /run/files/configure.sh' "$ROOT"
# Runs mount the image without replaying its journal, so it must be complete on disk.
umount -l "$ROOT"
umount "$DISK"
