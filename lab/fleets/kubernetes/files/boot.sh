# boot.sh PID: PID 1 beside the cluster. It joins the network of the cluster's process PID, but sees no process
# or service manager of the host or of the node.
set -eu
[ $# = 0 ] || exec nsenter --target "$1" --net env container=reference-fleet bash "$0"
mount --make-rprivate /
mount -t proc proc /proc
hostname library-admin
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
touch "$OUT/booted"
# PID 1 reaps orphaned processes.
while :; do wait || true; sleep 1; done
