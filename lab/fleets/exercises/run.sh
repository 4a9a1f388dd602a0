#!/bin/bash
# run.sh [CMD...]: boot a blank server, run CMD on its network (default: a shell), then remove the server.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/run_hosts.sh"
run_hosts server "$@"
