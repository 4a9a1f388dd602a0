# PID 1 of the fleet: a private /run and /tmp, and dockerd with its default bridge and iptables rules.
set -eu
T=$STATE/tools
mount --make-rprivate /
mount -t proc proc /proc
hostname tracker-host
umount -R /sys/fs/cgroup
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir /sys/fs/cgroup/init
echo $$ >/sys/fs/cgroup/init/cgroup.procs
mount -t tmpfs tmpfs /run

# Any of these directories may be below /tmp, so they are mounted again after /tmp is replaced.
IFS=: read -ra directories <<<"$VISIBLE:$STATE:$OUT"
for n in "${!directories[@]}"; do
  mkdir -p "/run/keep/$n"
  mount --bind "${directories[n]}" "/run/keep/$n"
done
mount -t tmpfs tmpfs /tmp
for n in "${!directories[@]}"; do
  mkdir -p "${directories[n]}"
  mount --move "/run/keep/$n" "${directories[n]}"
  [ "${directories[n]}" = "$OUT" ] || mount -o remount,bind,ro "${directories[n]}"
done

# dockerd writes a key to /etc/docker, which must not reach the host.
mkdir /run/etc /run/etc/upper /run/etc/work
cp /etc/hosts /run/etc/upper/
echo 'nameserver 127.0.0.1' >/run/etc/upper/resolv.conf
mount -t overlay etc -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work /etc
# containerd creates /opt/containerd.
mkdir /run/opt /run/opt/upper /run/opt/work
case ":$VISIBLE:$STATE:$OUT" in *:/opt/*) ;; *) mount -t overlay opt -o lowerdir=/opt,upperdir=/run/opt/upper,workdir=/run/opt/work /opt ;; esac
ip link set lo up

mkdir /run/bin
L=$(dirname "$(find "$T" -name 'libxtables.so.12' | head -1)")
printf '#!/bin/sh\nLD_LIBRARY_PATH=%s XTABLES_LIBDIR=%s/xtables exec %s/usr/sbin/xtables-legacy-multi iptables "$@"\n' "$L" "$L" "$T" >/run/bin/iptables
chmod +x /run/bin/iptables
ln -s "$T/usr/bin/tini-static" /run/bin/docker-init
export PATH=/run/bin:$T/usr/bin:$T/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin
dockerd --data-root "$OUT/docker" --exec-opt native.cgroupdriver=cgroupfs --storage-driver overlay2 --dns 127.0.0.1 --oom-score-adjust 0 &
touch "$OUT/booted"
# PID 1 reaps orphaned processes.
while :; do wait || true; sleep 1; done
