#!/bin/bash
# run.sh [CMD...]: boot the hosts, run CMD on the network of web (default: a shell), then remove the hosts.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/run_hosts.sh"
run_hosts web "$@"
