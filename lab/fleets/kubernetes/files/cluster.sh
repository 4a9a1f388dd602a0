# Checks that a test cluster is available, and sets CLUSTER_ROOT, the directory into which it is unpacked.
if [ ! -x "${TEST_CLUSTER:-}/with_cluster.sh" ]; then
  echo "TEST_CLUSTER is \"${TEST_CLUSTER:-}\". Set it to a directory with setup.sh and with_cluster.sh." >&2
  exit 1
fi
KUBECTL=$(command -v kubectl) || { echo "kubectl is not on the PATH. Install it." >&2; exit 1; }
CLUSTER_ROOT=${TEST_CLUSTER_ROOT:-$STATE/root}
