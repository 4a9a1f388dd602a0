#!/bin/bash
# run.sh [CMD...]: start the cluster of TEST_CLUSTER and the library, run CMD in the cluster's network
# (default: a shell), then remove them. CMD has the permissions that `connect --print-permissions` prints.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/namespaces.sh"
. "$HERE/files/cluster.sh"
[ -e "$CLUSTER_ROOT/bin/kubelet" ] || fail "$CLUSTER_ROOT is not built. Run $HERE/setup.sh."
PYTHON=${PYTHON:-$(realpath "$HERE/../../../.venv")/bin/python}
FLEET_PATH=$OUT/bin:$FLEET_PATH
mkdir -p "$OUT/bin" "$OUT/cluster"
ln -sf "$KUBECTL" "$OUT/bin/kubectl"

# with_cluster.sh removes the cluster when its command ends, which happens once cluster/init is gone.
remove_scratch() {
  rm -f "$OUT/cluster/init"
  kill "$CLUSTER" 2>/dev/null || return 0
  for _ in $(seq 300); do kill -0 "$CLUSTER" 2>/dev/null || break; sleep 0.1; done
}
HOLD='cp "$KUBECONFIG" "$1/admin.conf"; echo "$INIT $KUBECONFIG" >"$1/init"; while [ -e "$1/init" ] && kill -0 "$2"; do sleep 1; done'
# A kubelet deletes the logs of unknown pods from /var/log, so each cluster needs its own.
OWN_LOGS='mount -t tmpfs tmpfs /var/log && exec "$@"'
ROOT=$CLUSTER_ROOT KEEP_LOGS=$OUT/cluster IMAGES="local/pause:1 local/library:1 local/library:2" \
  unshare --mount sh -c "$OWN_LOGS" own-logs \
  "$TEST_CLUSTER/with_cluster.sh" sh -c "$HOLD" hold "$OUT/cluster" $$ </dev/null >"$OUT/boot.log" 2>&1 &
CLUSTER=$!
disown
trap remove_scratch EXIT
KEEPER=$CLUSTER wait_for 300 test -s "$OUT/cluster/init"
read -r CLUSTER_INIT CLUSTER_CONFIG <"$OUT/cluster/init"

start_fleet "$HERE/files/boot.sh" "$CLUSTER_INIT"

# On a busy machine, the controller manager exits before the API server is up, and has to be started again.
has_controllers() {
  inside kubectl --kubeconfig cluster/admin.conf get serviceaccount default && return
  nsenter -t "$CLUSTER_INIT" -m -p pgrep -f ^[^\ ]*kube-controller-manager ||
    nsenter -t "$CLUSTER_INIT" -m -n -p -C setsid -f "$CLUSTER_ROOT/bin/kube-controller-manager" --leader-elect=false \
      --kubeconfig="$CLUSTER_CONFIG" --service-account-private-key-file="$(dirname "$CLUSTER_CONFIG")/sa.key"
  return 1
}
wait_for 180 has_controllers
interruptible inside PYTHON="$PYTHON" bash "$HERE/files/up.sh" >"$OUT/up.log" 2>&1 ||
  fail "The library did not start: $(tail -n 1 "$OUT/up.log")"
wait_for 60 inside curl -sf -m 10 http://127.0.0.1:30080/
run_command "$@"
