# Sourced by PID 1 of a fleet with hosts (see hosts.sh). Mounts the image and creates the bridge `lan`, which has no route out.
set -eu
mount --make-rprivate /
mount -t proc proc /proc
mkdir -p "$OUT/mounts"
mount -t tmpfs -o size=32g tmpfs "$OUT/mounts"
touch "$OUT/mounts/inside"
. "$HERE/../common/hosts.sh"
mkdir "$MOUNTS/image" "$MOUNTS/cgroup"
mount -o loop,ro,noload "$STATE/disk.img" "$MOUNTS/image"
mount -t cgroup2 cgroup2 "$MOUNTS/cgroup"
mkdir "$MOUNTS/cgroup/outside"
echo $$ >"$MOUNTS/cgroup/outside/cgroup.procs"
touch "$MOUNTS/net"
mount --bind /proc/self/ns/net "$MOUNTS/net"
ip link set lo up
ip link add lan address 02:00:00:00:00:01 type bridge
ip link set lan up
touch "$OUT/booted"
# run_hosts.sh enables the cgroup controllers, which systemd reads only when it starts.
retry 30 test -e "$OUT/delegated"

# add_host HOST ADDRESS [DISK_SIZE]: create a host that is switched off. Its disk is in memory, and is ext4 if it has a size.
add_host() {
  local directory=$MOUNTS/$1 path visible
  mkdir -p "$directory"/{disk,root}
  if [ $# -gt 2 ]; then
    truncate -s "$3" "$directory/disk.img"
    mkfs.ext4 -q -F -m 0 -E lazy_itable_init=0 "$directory/disk.img"
    mount -o loop "$directory/disk.img" "$directory/disk"
  else
    mount -t tmpfs -o size=3g,mode=755 "$1" "$directory/disk"
  fi
  mkdir "$directory/disk/work"
  # An opaque directory hides what this machine has at the same path.
  for path in root tmp var/tmp var/log/journal; do
    mkdir -p "$directory/disk/upper/$path"
    /usr/bin/python3 -Sc 'import os, sys; os.setxattr(sys.argv[1], "trusted.overlay.opaque", b"y")' "$directory/disk/upper/$path"
  done
  mount -t overlay "$1" -o "lowerdir=$MOUNTS/image/upper:/,upperdir=$directory/disk/upper,workdir=$directory/disk/work" "$directory/root"
  chmod 700 "$directory/root/root"
  chmod 1777 "$directory"/root/{tmp,var/tmp}
  IFS=: read -ra visible <<<"$VISIBLE"
  for path in "${visible[@]}"; do
    mkdir -p "$directory/root$path"
    mount --bind -o ro "$path" "$directory/root$path"
  done

  touch "$directory/net"
  unshare --net="$directory/net" ip link set lo up
  ip link add "to-$1" master lan type veth peer name eth0 netns "$directory/net"
  nsenter --net="$directory/net" sh -ec 'ip address add "$0/24" dev eth0; ip link set eth0 up' "$2"
}

# add_visitors HOST NETWORK: let processes in the network namespace of HOST use any address of NETWORK as their source.
add_visitors() { nsenter --net="$MOUNTS/$1/net" ip route add local "$2" dev lo; }

# Report that the fleet is up, and then reap orphaned processes, as PID 1 must.
keep_running() {
  touch "$OUT/ready"
  while :; do sleep 3600 & wait $! || true; done
}
