#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios deploy or edit.
set -u
. "$(dirname "$0")/../common/hosts.sh"

# sql STATEMENT...: run each as the provider's administrator, on the first server.
sql() { on provider env -C / runuser -u postgres -- psql -h /var/lib/postgresql/first-socket -d tickets -Atq "${@/#/-c}"; }
cache() { on provider redis-cli -h 10.78.0.30 -a example-cache-password --no-auth-warning "$@"; }
close_sessions() { sql "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'app'" >/dev/null; }
get() { on web curl -sf --fail-early -m 3 "http://127.0.0.1:$1" >/dev/null; }
# Each worker has its own connections, so one request proves little.
works() { case $1 in tickets) get '8000/{book,hold}/[1-6]' ;; api) get '3000/v1/events/[1-3]' ;; esac; }
restart() { on web systemctl reset-failed "$1"; on web systemctl restart "$1"; retry 30 works "$1"; }
# Restart an application only if it fails, because the responder may have fixed the fault.
recover() { for app in tickets api; do retry 8 works $app 2>/dev/null || restart $app || return; done; }
point() { on provider sh -c 'sed -i "s/^[0-9.]* $0$/10.78.0.$1 $0/" /etc/zone && systemctl kill -s HUP dns' "$1" "$2"; }
drop() { on provider nft "add table inet fault; add chain inet fault input { type filter hook input priority 0; }; add rule inet fault input $1 drop"; }
pass_all() { on provider nft 'add table inet fault; delete table inet fault'; }
payments() { on provider sh -c 'echo "$0" >/run/payments-mode' "$1"; }
serve_certificate() { on provider sh -c 'cd /etc/tls && cp $0.crt served.crt && cp $0.key served.key && systemctl restart payments' "$1"; }
database_certificate() {
  on provider sh -c 'for part in crt key; do install -o postgres -m 600 /etc/tls/$0.$part /etc/postgresql/database.$part; done' "$1"
  on provider systemctl restart postgresql@15-first
}
# deploy APP VERSION SED_SCRIPT
deploy() {
  on web sh -ec 'cd /srv/$0; readlink current >~/previous; rm -rf releases/$1; mkdir releases/$1
    for file in current/*.py current/*.js; do [ ! -e "$file" ] || sed "$2" "$file" >"releases/$1/${file#*/}"; done
    ln -sfn releases/$1 current; systemctl restart $0' "$@"
}
roll_back() {
  on web sh -ec 'cd /srv/$0; [ "$(readlink current)" = "$(cat ~/previous)" ] || { ln -sfn "$(cat ~/previous)" current; systemctl restart $0; }' "$1"
  recover
}

case "$*" in
*" state") on web sh -c 'readlink /srv/*/current; cat /srv/tickets/current/*.py /srv/api/current/*.js /etc/tickets.env /etc/api.env' | sha256sum ;;

"good-release on") deploy tickets v1.1.0 's/in your town/near you/'; retry 30 works tickets ;;
"idle-sessions-closed on") sql "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'app' and state = 'idle'" ;;
"payments-move on") point api.payments.test 41 ;;
"payments-renewal on") serve_certificate payments-renewed ;;
"declined-cards on") on web curl -s -m 5 --rate 2/s -o /dev/null 'https://www.example.test/book/199?try=[1-30]' >/dev/null ;;
"good-release off" | "idle-sessions-closed off" | "payments-move off" | "payments-renewal off" | "declined-cards off") ;;

"resolver-silent on") drop 'meta l4proto { tcp, udp } th dport 53' ;;
"resolver-silent off") pass_all; recover ;;
"database-stopped on") on provider systemctl stop postgresql@15-first ;;
"database-stopped off") on provider systemctl start postgresql@15-first; recover ;;
"dead-connections on") drop "tcp dport 5432 tcp sport { $(sql "select string_agg(client_port::text, ',') from pg_stat_activity where usename = 'app'") }" ;;
"dead-connections off") pass_all; close_sessions; recover ;;
"failover on") point db.provider.test 21; sql 'alter system set default_transaction_read_only = on' 'select pg_reload_conf()' ;;
"failover off")
  point db.provider.test 20; sql 'alter system reset default_transaction_read_only' 'select pg_reload_conf()'
  on provider systemctl restart postgresql@15-second; recover ;;
"table-lock on")
  on provider systemd-run -q --unit migration --collect -p User=postgres \
    psql -h /var/lib/postgresql/first-socket -d tickets -c 'begin; lock table events; select pg_sleep(3600)' ;;
"table-lock off") sql "select count(pg_terminate_backend(pid)) from pg_stat_activity where wait_event = 'PgSleep'"; recover ;;
"connections-taken on")
  on provider systemd-run -q --unit reports --collect -E PGPASSWORD=example-password sh -c \
    'for n in $(seq 34); do (until psql -h 10.78.0.20 -U reports -d tickets -c "select pg_sleep(3600)"; do sleep 1; done) & done; wait'
  # The pools give up one connection after the other, as when they recycle them.
  for _ in $(seq 8); do sleep 1; close_sessions; done ;;
"connections-taken off")
  on provider systemctl stop reports; sql "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'reports'"; recover ;;
"password-rotated on") sql "alter role app password 'rotated'"; close_sessions ;;
"password-rotated off") sql "alter role app password 'example-password'"; recover ;;
"authority-rotated on") database_certificate database-rotated ;;
"authority-rotated off") database_certificate database; recover ;;
"cache-stopped on") on provider systemctl stop redis-server ;;
"cache-stopped off") on provider systemctl start redis-server; recover ;;
"cache-full on") cache setrange export 9000000 x ;;
"cache-full off") cache del export; recover ;;
"payments-hang on") payments hangs ;;
"payments-key-revoked on") payments revoked ;;
"payments-rate-limit on") payments limited ;;
"payments-errors on") payments broken ;;
"payments-hang off" | "payments-key-revoked off" | "payments-rate-limit off" | "payments-errors off") payments ''; recover ;;
"payments-certificate on") serve_certificate payments-expired ;;
"payments-certificate off") serve_certificate payments; recover ;;
"missing-column on") deploy tickets v1.2.0 's/select name, price/select name, venue, price/' ;;
"missing-column off") roll_back tickets ;;
"broken-route on") deploy api v2.0.0 's/rows\[0\].name/rows[0].venue.name/' ;;
"broken-route off") roll_back api ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
