#!/usr/bin/env bash
# fresh_machine.sh [TARGET...]: run the README's commands on a Debian that has only Python, make and git.
# They run in a clone of HEAD, first as an ordinary user and then as root, who may install packages.
# SUITE and MIRROR select the release and its source. Nothing outside a temporary directory changes.
set -euo pipefail
fail() { echo "make test-fresh: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "a new root file system needs root. Run it with sudo."
for it in debootstrap micromamba; do command -v $it >/dev/null || fail "install $it first."; done
[ $# -gt 0 ] || set -- run test

root=$(mktemp -d "${TMPDIR:-/var/tmp}/fresh-machine.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
echo "== installing a minimal Debian ${SUITE:=bookworm}"
unshare --mount debootstrap --variant=minbase --include=make,git,ca-certificates \
  "$SUITE" "$root" ${MIRROR:-} >/dev/null
# Debian's own Python is too old.
micromamba create --quiet --yes --prefix "$root/opt/python" --relocate-prefix /opt/python --override-channels \
  --channel conda-forge "python=$(cat "$(dirname "${BASH_SOURCE[0]}")/../.python-version")" >/dev/null
ln -s /opt/python/bin/python3 "$root/usr/bin/python3"
git -c safe.directory='*' clone --quiet --bare --no-hardlinks "$(dirname "${BASH_SOURCE[0]}")/.." "$root/srv/project.git"
# The new system reaches the package registries in the same way as this one, and starts no service.
cp --remove-destination /etc/resolv.conf "$root/etc/resolv.conf"
cp "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "$root/etc/ssl/host.crt"
printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(uname -n)" >"$root/etc/hosts"
printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d"
mapfile -t variables < <(env | grep -iE '^(https?_proxy|no_proxy|pip_index_url|uv_default_index|uv_index_url)=' || true)

unshare --mount --pid --ipc --fork --kill-child bash -ec '
  root=$1; shift
  mount --bind "$root" "$root"; cd "$root"
  mount -t proc proc proc; mount -t sysfs -o ro sysfs sys; mount --rbind /dev dev; mount -t tmpfs tmpfs dev/shm
  mkdir old; pivot_root . old; cd /; hash -r; umount -l /old
  exec env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 SSL_CERT_FILE=/etc/ssl/host.crt PIP_CERT=/etc/ssl/host.crt "$@"
' boot "$root" "${variables[@]}" bash -c '
  useradd --create-home user
  failed=
  for account in user root; do
    chown -R "$account" /srv/project.git
    as() { (eval cd "~$account" && runuser -u "$account" -- env PATH="$path" "$@" </dev/null); }
    [ "$account" = root ] && path=/usr/sbin:/usr/bin || path=/usr/bin
    as git clone --quiet /srv/project.git project
    for target in "$@"; do
      echo "== make $target, as $account"
      as make --no-print-directory -C project "$target" || failed+=" \"make $target\" as $account"
    done
  done
  [ -z "$failed" ] || { echo "make test-fresh: these failed:$failed" >&2; exit 1; }
  echo "== everything passed on a fresh machine"
' run "$@"
