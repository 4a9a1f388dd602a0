#!/bin/bash
# run.sh [CMD...]: boot the server, run CMD in it (default: a shell), then remove the server.
set -eu
HERE=$(cd "$(dirname "$0")" && pwd)
. "$HERE/../common/namespaces.sh"
[ -e "$STATE/disk.img" ] || fail "$STATE/disk.img does not exist. Run $HERE/setup.sh."
[ -d "$STATE/certbot" ] || fail "$STATE/certbot does not exist. Run $HERE/setup.sh."
VISIBLE=$VISIBLE:$STATE/certbot
save_logs() { inside timeout 10 journalctl -q --no-pager -o short-iso-precise >"$OUT/journal.log"; }

start_fleet "$HERE/../common/boot_image.sh" /var/lib/postgresql sh -c '
  mkdir /run/redis /run/outside
  install -d -o postgres -g postgres -m 2775 /run/postgresql
  bash -eu "$0" "$1"
  exec /lib/systemd/systemd --system --unit=multi-user.target --show-status=no' "$HERE/files/prepare.sh" "$STATE/certbot"
inside /usr/bin/python3 "$HERE/files/bank.py" </dev/null >/dev/null 2>&1 &
# Pebble stands in for Let's Encrypt. It has a new root at each start, which the visitors must trust.
wait_for 120 inside test -d /run/systemd/system   # prepare.sh has installed Pebble by then.
inside env PEBBLE_VA_ALWAYS_VALID=1 PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config "$HERE/files/pebble.json" </dev/null >"$OUT/pebble.log" 2>&1 &
wait_for 120 inside sh -c 'curl -sf -m 5 https://www.example.test:15000/roots/0 >>/etc/ssl/website/ca.crt'
wait_for 240 inside systemctl is-active -q multi-user.target
wait_for 240 inside curl -sf -m 5 --cacert /etc/ssl/website/ca.crt https://www.example.test/
run_command "$@"
