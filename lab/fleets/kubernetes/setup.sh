#!/bin/bash
# Unpack the cluster that TEST_CLUSTER provides into $STATE, unless TEST_CLUSTER_ROOT already holds it.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/state.sh"
. "$HERE/files/cluster.sh"
[ ! -e "$CLUSTER_ROOT/bin/kubelet" ] || [ -e "$STATE/.unpacking" ] || exit 0
touch "$STATE/.unpacking"
"$TEST_CLUSTER/setup.sh" "$CLUSTER_ROOT"
rm "$STATE/.unpacking"
