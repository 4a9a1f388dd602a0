# Functions for the scripts in servers/.

# retry SECONDS CMD...: repeat CMD until it succeeds.
retry() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "This still fails: $*" >&2; return 1; }
    sleep 0.5
  done
}
