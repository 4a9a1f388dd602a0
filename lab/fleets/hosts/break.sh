#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios deploy or edit.
set -u
. "$(dirname "$0")/../common/hosts.sh"
declare -A ADDRESS=([app1]=10.77.0.11 [app2]=10.77.0.12)
POOL=postgresql://shop:example-password@db:6432/shop

sql() { on "$1" env -C / runuser -u postgres -- psql -Atqc "$2"; }
serves() { outside curl -sf -m 3 -o /dev/null "http://${ADDRESS[$1]}:8000${2:-/healthz}"; }
start() { on "$1" sh -c 'systemctl reset-failed "$0"; systemctl start "$0"' "$2"; }
start_database() { sql db 'select 1' >/dev/null 2>&1 || on db systemctl restart postgresql@15-main; }
is_replicating() { [ "$(sql db 'select count(*) from pg_stat_replication')" = 1 ]; }
freeze() { on "$1" systemctl kill -s STOP shop; }
is_frozen() { on "$1" pgrep -r T -u shop >/dev/null; }
unfreeze() { on "$1" systemctl kill -s CONT shop; start "$1" shop; retry 30 serves "$1"; }

# set_state HOST STATE: set the state of HOST in HAProxy.
set_state() {
  on lb python3 -Sc 'import socket, sys
admin = socket.socket(socket.AF_UNIX)
admin.connect("/run/haproxy/admin.sock")
admin.send(sys.argv[1].encode() + b"\n")
admin.recv(99)' "set server shop/$1 state $2"
}
drained_restart() { set_state "$1" drain; sleep 2; on "$1" systemctl restart shop; retry 30 serves "$1"; set_state "$1" ready; }
# deploy HOST VERSION SED_SCRIPT
deploy() {
  on "$1" sh -c 'cd /srv/shop && readlink current >~/previous && mkdir -p releases/$0 &&
    sed "$1" current/shop.py >releases/$0/shop.py && ln -sfn releases/$0 current' "$2" "$3" && drained_restart "$1"
}
roll_back() { serves "$1" /products/1 || { on "$1" sh -c 'ln -sfn "$(cat ~/previous)" /srv/shop/current'; drained_restart "$1"; }; }

# client HOST NAME STATEMENT: a script that opens a transaction through PgBouncer and then stalls.
client() {
  on "$1" setsid sh -c 'echo $$ >>~/clients; { echo "begin; $2;"; sleep 900; } | PGAPPNAME=$1 psql -q "$0"' "$POOL" "$2" "$3" </dev/null >/dev/null 2>&1 &
}
end_clients() { on "$1" bash -c 'for group in $(cat ~/clients); do kill -- -$group; done; rm ~/clients'; }
has_stalled() { [ "$(sql db "select count(*) from pg_stat_activity where state = 'idle in transaction'")" -ge "$1" ]; }
# fill HOST FILE: write to FILE until its disk is full.
fill() { on "$1" sh -c "cat /dev/zero 2>&1 >$2" | grep -q 'No space left'; }

case "$*" in
*" state") for host in app1 app2; do on $host cat /srv/shop/current/shop.py /etc/shop.env; done | sha256sum ;;

"rolling-deploy on") deploy app1 v1.1.0 '$a # A harmless change.' && sleep 8 && deploy app2 v1.1.0 '$a # A harmless change.' ;;
"drained-reboot on") set_state app1 maint && sleep 3 && shut_down app1 && sleep 30 && power_on app1 && retry 30 serves app1 && set_state app1 ready ;;
"rolling-deploy off" | "drained-reboot off") ;;

"app-hangs on") freeze app2 ;;
"app-hangs check" | "engine-disk-full check" | "engine-dies check") is_frozen app2 ;;
"app-hangs off") unfreeze app2 ;;

"bad-release-one on") deploy app2 v2.0.0 "s/product\['price'\]/product['cost']/" && ! serves app2 /products/1 ;;
"bad-release-one off") roll_back app2 ;;
"bad-release-both on") for host in app1 app2; do deploy $host v2.1.0 "s/product\['name'\]/product['title']/" && ! serves $host /products/1 || exit; done ;;
"bad-release-both off") roll_back app1 && roll_back app2 ;;
"bad-release-one check" | "bad-release-both check")
  for host in app1 app2; do on $host grep -qE "product\['(cost|title)'\]" /srv/shop/current/shop.py && exit; done ;;

"config-drift on") on app1 sed -i s/db:6379/localhost:6379/ /etc/shop.env && drained_restart app1 && ! serves app1 /cart ;;
"config-drift check") on app1 grep -q localhost:6379 /etc/shop.env ;;
"config-drift off") serves app1 /cart || { on app1 sed -i s/localhost:6379/db:6379/ /etc/shop.env; drained_restart app1; } ;;

"table-lock on") client app1 price-import 'lock table products'; retry 20 has_stalled 1 ;;
"table-lock check") has_stalled 1 ;;
"table-lock off") end_clients app1 ;;

"pool-exhausted on") for _ in $(seq 10); do client app2 export 'select count(*) from orders'; done; retry 20 has_stalled 10 ;;
"pool-exhausted check") has_stalled 10 ;;
"pool-exhausted off") end_clients app2 ;;

"primary-dies on") on db systemctl kill -s KILL postgresql@15-main ;;
"primary-dies check") ! on db pg_isready -q ;;
"primary-dies off") start_database ;;

"db-disk-full on") fill db /var/lib/postgresql/shop.dump ;;
"db-disk-full check") on db test -e /var/lib/postgresql/shop.dump ;;
"db-disk-full off") on db rm -f /var/lib/postgresql/shop.dump; start_database ;;

"replica-stops on") sql db 'alter role replicator nologin' && sql db 'select pg_terminate_backend(pid) from pg_stat_replication' ;;
"replica-stops check") ! is_replicating ;;
"replica-stops off") sql db 'alter role replicator login' && retry 30 is_replicating ;;

"replica-lags on") sql db2 'select pg_wal_replay_pause()' ;;
"replica-lags check") [ "$(sql db2 'select pg_is_wal_replay_paused()')" = t ] ;;
"replica-lags off") sql db2 'select pg_wal_replay_resume()' ;;

"firewall on")
  on db nft 'add table inet hardening; add chain inet hardening input { type filter hook input priority 0; }
    add rule inet hardening input ip saddr 10.77.0.11 tcp dport 6432 drop' &&
    ! on app1 timeout 2 bash -c ': </dev/tcp/db/6432' ;;
"firewall check") on db nft list table inet hardening >/dev/null ;;
"firewall off") on db nft delete table inet hardening ;;

"third-party-hangs on") touch "$MOUNTS/third-party-hangs" && ! outside curl -s -m 2 http://10.77.0.50:8080/rates ;;
"third-party-hangs check") test -e "$MOUNTS/third-party-hangs" ;;
"third-party-hangs off") rm "$MOUNTS/third-party-hangs" ;;

"host-dies on") power_off app2 ;;
"host-dies check") ! is_on app2 ;;
"host-dies off") power_on app2 && retry 30 serves app2 ;;

"db-host-dies on") power_off db ;;
"db-host-dies check") ! is_on db ;;
"db-host-dies off") power_on db && retry 90 is_replicating ;;

"engine-disk-full on") fill lb '~/.local/state/old-logs.tar' && sleep 5 && freeze app2 ;;
"engine-disk-full off") on lb sh -c 'rm -f ~/.local/state/old-logs.tar'; unfreeze app2 ;;

"engine-dies on") freeze app2 && sleep 2 && power_off lb && sleep 75 && power_on lb ;;
"engine-dies off") { is_on lb || power_on lb; } && unfreeze app2 ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
