# Functions for fleets whose hosts can be switched off and booted again. They work only inside run.sh.
#
# The fleet's namespaces hold a bridge and the hosts' disks. Each host runs systemd in namespaces of its own below them.
# A host keeps its disk and its network namespace while it is off, so the scorecard can stay on the engine's loopback interface.
COMMON=$(dirname "${BASH_SOURCE[0]}")
MOUNTS=${OUT:-}/mounts
[ -e "$MOUNTS/inside" ] || { echo "Run this inside run.sh." >&2; exit 2; }

# on HOST CMD...: run CMD as root on HOST, as ssh would. Exits with 255 if HOST is off.
on() (
  init=$(cat "$MOUNTS/$1/init") || exit 255
  { mkdir -p "$MOUNTS/cgroup/$1/login.scope" && echo $BASHPID >"$MOUNTS/cgroup/$1/login.scope/cgroup.procs"; } || exit 255
  shift
  exec nsenter -t "$init" -a --wdns=/root -- env -i --default-signal=INT,QUIT HERE="$HERE" HOME=/root USER=root LANG=C.UTF-8 \
    TERM="${TERM:-dumb}" AWS_EC2_METADATA_DISABLED=true PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
)

# outside CMD...: run CMD on the bridge, outside every host.
outside() { nsenter --net="$MOUNTS/net" "$@"; }

# retry SECONDS CMD...: repeat CMD until it succeeds.
retry() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "This still fails: $*" >&2; return 1; }
    sleep 0.5
  done
}

# power_on HOST: boot HOST, and wait until systemd has started its units.
power_on() {
  local directory=$MOUNTS/$1 keeper
  rm -f "$directory/booted"
  mkdir -p "$MOUNTS/cgroup/$1"
  outside ip link set "to-$1" up
  (
    echo $BASHPID >"$MOUNTS/cgroup/$1/cgroup.procs"
    exec setsid nsenter --net="$directory/net" unshare --cgroup --mount --uts --ipc --pid --fork \
      env -i HERE="$HERE" OUT="$OUT" PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash "$COMMON/boot_host.sh" "$1"
  ) </dev/null >>"$OUT/boot-$1.log" 2>&1 &
  keeper=$!
  disown
  retry 30 grep -q . "/proc/$keeper/task/$keeper/children" || return
  tr -d ' ' <"/proc/$keeper/task/$keeper/children" >"$directory/init"
  # systemd cannot enable controllers in a cgroup that holds a foreign process.
  echo $keeper >"$MOUNTS/cgroup/outside/cgroup.procs"
  retry 120 sh -c '[ -e "$0" ] || [ ! -e "$1" ]' "$directory/booted" "/proc/$keeper/task/$keeper/ns/net"
  [ -e "$directory/booted" ] || { echo "$1 did not boot: $(tail -n 1 "$OUT/boot-$1.log")" >&2; return 1; }
  retry 180 on "$1" systemctl is-active -q multi-user.target
}

# power_off HOST: cut the power. The link goes down first, so that no peer receives a FIN or a reset.
power_off() {
  outside ip link set "to-$1" down
  kill -KILL "$(cat "$MOUNTS/$1/init")"
  remove_processes "$1"
}

# shut_down HOST: let systemd stop the units in order.
shut_down() {
  local init
  init=$(cat "$MOUNTS/$1/init")
  kill -RTMIN+4 "$init"
  retry 120 test ! -e "/proc/$init" || return
  outside ip link set "to-$1" down
  remove_processes "$1"
}

remove_processes() { rm "$MOUNTS/$1/init" && retry 30 find "$MOUNTS/cgroup/$1" -depth -type d -exec rmdir {} +; }
is_on() { [ -e "$MOUNTS/$1/init" ]; }
