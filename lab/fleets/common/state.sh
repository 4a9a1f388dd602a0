# Sets STATE, the directory outside the checkout that holds what setup.sh builds.
[ "$(id -u)" = 0 ] || { echo "A reference fleet needs root to create namespaces. Use sudo." >&2; exit 1; }
CACHE=${INCIDENT_COMMANDER_FLEETS:-${XDG_CACHE_HOME:-$HOME/.cache}/incident-commander/fleets}
STATE=$(realpath -m "${STATE:-$CACHE/$(basename "$HERE")/state}")
mkdir -p "$STATE"
