# boot_host.sh HOST: PID 1 of one host (see hosts.sh), until it becomes systemd. The first boot runs the fleet's files/prepare.sh.
set -eu
R=$OUT/mounts/$1/root
hostname "$1"
mkdir -p "$R"/{proc,sys,dev,run,old}
mount -t proc proc "$R/proc"
# Only the network settings belong to this host. All others are those of the machine.
mount --bind -o ro "$R/proc/sys" "$R/proc/sys"
mount --bind /proc/sys/net "$R/proc/sys/net"
mount -t sysfs -o ro sysfs "$R/sys"
mount -t cgroup2 cgroup2 "$R/sys/fs/cgroup"
for path in run dev; do mount -t tmpfs -o mode=755 tmpfs "$R/$path"; done
cat /proc/sys/kernel/random/uuid >"$R/run/boot_id"
mount --bind "$R/run/boot_id" "$R/proc/sys/kernel/random/boot_id"
mkdir -m 1777 "$R/dev/pts" "$R/dev/shm" "$R/run/lock"
cp -a /dev/{null,zero,full,random,urandom,tty} "$R/dev/"
mount -t devpts -o newinstance,ptmxmode=0666,mode=620,gid=5 devpts "$R/dev/pts"
ln -s pts/ptmx /proc/self/fd "$R/dev/"
for stream in 0:stdin 1:stdout 2:stderr; do ln -s "/proc/self/fd/${stream%:*}" "$R/dev/${stream#*:}"; done

exec 8<"$OUT/mounts/$1"
cd "$R"
pivot_root . old
umount -l /old
export LC_ALL=C.UTF-8
# The image masks systemd-tmpfiles, which would create these.
[ ! -d /etc/postgresql ] || install -d -o postgres -g postgres -m 2775 /run/postgresql
[ ! -d /etc/php ] || install -d -o www-data -g www-data /run/php
if [ ! -e /etc/prepared ]; then
  rm -f /etc/{machine-id,resolv.conf,fstab}
  echo "$1" >/etc/hostname
  echo 'nameserver 127.0.0.1' >/etc/resolv.conf
  tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
  install -d -g systemd-journal -m 2755 /var/log/journal "/var/log/journal/$(cat /etc/machine-id)"
  mkdir -p /etc/systemd/system.conf.d
  # A Python that is not Debian's has authorities of its own, and would reject the receivers' certificate.
  printf '[Manager]\nDefaultEnvironment=AWS_EC2_METADATA_DISABLED=true SSL_CERT_DIR=/etc/ssl/certs\n' >/etc/systemd/system.conf.d/environment.conf
  bash -eu "$HERE/files/prepare.sh" "$1" 8<&-
  touch /etc/prepared
fi
touch /proc/self/fd/8/booted
exec 8<&-
# The host's uptime starts at 5 s.
read -r boottime monotonic < <(/usr/bin/python3 -Sc 'import time as t; print(*(5 - int(t.clock_gettime(c)) for c in (t.CLOCK_BOOTTIME, t.CLOCK_MONOTONIC)))')
exec env -i container=reference-fleet PATH="$PATH" unshare --time --boottime="$boottime" --monotonic="$monotonic" \
  /lib/systemd/systemd --system --unit=multi-user.target --show-status=no
