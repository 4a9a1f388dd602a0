#!/bin/bash
# on.sh HOST CMD..., inside run.sh: run CMD as root on HOST.
. "$(dirname "$0")/hosts.sh"
on "$@"
