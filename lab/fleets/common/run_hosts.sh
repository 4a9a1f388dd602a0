# Shared by the run.sh of each fleet with hosts (see hosts.sh). The fleet's files/network.sh creates and boots the hosts.
. "$HERE/../common/namespaces.sh"
[ -e "$STATE/disk.img" ] || fail "$STATE/disk.img does not exist. Run $HERE/setup.sh."

# A process can enter a host's cgroup only from within the fleet's cgroup.
on_network() (
  echo $BASHPID >"$CGROUP/outside/cgroup.procs"
  inside "$@"
)

save_logs() {
  on_network bash -c '. "$HERE/../common/hosts.sh"
    for init in "$MOUNTS"/*/init; do
      host=$(basename "$(dirname "$init")")
      on "$host" timeout 8 journalctl -q --no-pager -o short-iso-precise >"$OUT/journal-$host.log"
    done'
}

# run_hosts HOST [CMD...]: boot the hosts, and run CMD (default: a shell) in the network namespace of HOST.
run_hosts() {
  local enter=(on_network nsenter --net="$OUT/mounts/$1/net") controller
  shift
  rm -f "$OUT"/{delegated,ready}
  start_fleet "$HERE/files/network.sh"
  # A cgroup can pass its controllers on only while it holds no process itself.
  echo "$KEEPER" >"$CGROUP/outside/cgroup.procs"
  for controller in $(cat "$CGROUP/cgroup.controllers"); do echo "+$controller" >"$CGROUP/cgroup.subtree_control"; done
  touch "$OUT/delegated"
  wait_for 600 test -e "$OUT/ready"
  if [ $# -gt 0 ]; then interruptible "${enter[@]}" "$@"; else "${enter[@]}" bash; fi
}
