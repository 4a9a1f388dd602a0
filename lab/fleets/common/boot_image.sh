# boot_image.sh DATABASE_DIRECTORY INIT...: PID 1 of a fleet that build_image.sh built. Mounts the image
# over a copy-on-write view of this machine, then runs INIT. Everything written there stays in memory.
set -eu
DATABASE=$1
shift
W=$OUT/mounts R=$OUT/mounts/root
mount --make-rprivate /
mkdir -p "$W"
mount -t tmpfs tmpfs "$W"
mkdir "$W/disk" "$W/upper" "$W/work" "$W/database" "$R"
mount -o loop,ro,noload "$STATE/disk.img" "$W/disk"
mount -t overlay fleet -o "lowerdir=$W/disk/upper:/,upperdir=$W/upper,workdir=$W/work" "$R"
mkdir -p "$R/proc" "$R/sys" "$R/dev" "$R/run" "$R/old"
mount -t proc proc "$R/proc"
mount -t sysfs -o ro sysfs "$R/sys"
mount -t cgroup2 cgroup2 "$R/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$R/run"

mount -t tmpfs -o mode=755 tmpfs "$R/dev"
mkdir "$R/dev/pts"
mkdir -m 1777 "$R/dev/shm"
for device in null zero full random urandom tty; do
  touch "$R/dev/$device"
  mount --bind "/dev/$device" "$R/dev/$device"
done
mount -t devpts -o newinstance,ptmxmode=0666,mode=620,gid=5 devpts "$R/dev/pts"
ln -s pts/ptmx "$R/dev/ptmx"
ln -s /proc/self/fd "$R/dev/fd"
for stream in 0:stdin 1:stdout 2:stderr; do ln -s "/proc/self/fd/${stream%:*}" "$R/dev/${stream#*:}"; done

# The overlay shows only the root file system, and the checkout may be on another one.
IFS=: read -ra directories <<<"$VISIBLE"
for directory in "${directories[@]}"; do
  mkdir -p "$R$directory"
  mount --bind -o ro "$directory" "$R$directory"
done
mkdir -p "$R$OUT"
mount --bind "$OUT" "$R$OUT"

# The database gets a small disk of its own, which a scenario can fill.
cp -a "$R$DATABASE/." "$W/database/"
mount -t tmpfs -o size=400m,mode=755 tmpfs "$R$DATABASE"
cp -a "$W/database/." "$R$DATABASE/"
rm -rf "$W/database"

ip link set lo up
cd "$R"
pivot_root . old
umount -l /old
touch "$OUT/booted"
exec env -i container=reference-fleet PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
