# Shared by every run.sh: starts a fleet in its own namespaces, runs a command in it and removes it.
#
# HERE      the fleet's directory in the checkout (set by run.sh)
# STATE     what setup.sh built; a run never changes it, except to add cached Docker images
# OUT       this run's scratch directory and logs (default: a new directory beside STATE)
# VISIBLE   colon-separated host directories that are mounted read-only in the fleet
. "$HERE/../common/state.sh"
if [ -z "${OUT:-}" ]; then
  mkdir -p "$STATE/../runs"
  OUT=$(mktemp -d "$STATE/../runs/XXXXXX")
fi
mkdir -p "$OUT/home"
OUT=$(realpath "$OUT")
VISIBLE=$(realpath "$HERE/../../..")${VISIBLE:+:$VISIBLE}
export HERE STATE OUT VISIBLE
FLEET_PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
CGROUP=/sys/fs/cgroup
[ ! -d $CGROUP/unified ] || CGROUP=$CGROUP/unified
CGROUP=$CGROUP/fleet-$(basename "$HERE")-$$

fail() { echo "$*" >&2; exit 1; }

# Run a command in the fleet, with a clean environment and a home directory of its own.
inside() {
  nsenter -t "$INIT" -a --wdns="$OUT" -- env -i --default-signal=INT,QUIT \
    HERE="$HERE" STATE="$STATE" OUT="$OUT" APP="${APP:-}" HOME="$OUT/home" USER=root \
    LANG=C.UTF-8 TERM="${TERM:-dumb}" PATH="$FLEET_PATH" "$@"
}

# wait_for SECONDS CMD...: repeat CMD until it succeeds.
wait_for() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    kill -0 "$KEEPER" 2>/dev/null || fail "The fleet stopped while it was starting: $(tail -n 1 "$OUT/boot.log")"
    [ $SECONDS -lt $deadline ] || fail "The fleet did not start in time. This still fails: $*"
    sleep 0.5
  done
}

find_init() { INIT=$(tr -d ' ' <"/proc/$KEEPER/task/$KEEPER/children") && [ -n "$INIT" ]; }

# start_fleet SCRIPT ARG...: run SCRIPT as PID 1. It creates $OUT/booted when its mounts are ready.
start_fleet() {
  trap stop_fleet EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP
  mkdir "$CGROUP"
  rm -f "$OUT/booted"
  (
    echo $BASHPID >"$CGROUP/cgroup.procs"
    exec unshare --cgroup --mount --net --uts --ipc --pid --fork --kill-child bash "$@"
  ) </dev/null >"$OUT/boot.log" 2>&1 &
  KEEPER=$!
  wait_for 30 find_init
  wait_for 120 test -e "$OUT/booted"
}

# run.sh may define these two again.
save_logs() { :; }
remove_scratch() { :; }

stop_fleet() {
  trap '' INT TERM HUP
  set +e
  [ -z "${INIT:-}" ] || save_logs 2>/dev/null
  # The kernel ends every process of a PID namespace when its PID 1 ends.
  kill -KILL "${INIT:-${KEEPER:-}}" 2>/dev/null
  wait 2>/dev/null
  for _ in $(seq 50); do
    find "$CGROUP" -depth -type d -exec rmdir {} + 2>/dev/null && break
    sleep 0.1
  done
  remove_scratch
}

# Bash delays a trap until a foreground command ends, but interrupts `wait` at once.
interruptible() {
  "$@" <&0 &
  wait $!
}

# Run the user's command in the fleet, or a shell if there is none.
run_command() {
  if [ $# -gt 0 ]; then interruptible inside "$@"; else inside bash; fi
}
