#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios deploy or edit.
# No check sends a request to a site, because that would be traffic which a quiet site does not have.
set -u
. "$(dirname "$0")/../common/hosts.sh"
WIKI=/usr/share/dokuwiki/inc/common.php CRM=/srv/crm/app.py WORKER=/srv/booking/reminders.js

server() { on server "$@"; }
sql() { server env -C / runuser -u postgres -- psql -qAt booking -c "$1"; }
pm2() { server env -C / runuser -u deploy -- pm2 "$@"; }
append() { server sh -c 'echo "$1" >>"$0"' "$@"; }
# The responder may have removed the line already.
remove_line() { ! server grep -qxF "$2" "$1" || server sed -i '$d' "$1"; }
start() { server sh -c 'systemctl reset-failed "$0"; systemctl start "$0"' "$1"; }
is_active() { server systemctl is-active -q "$1"; }
is_listening() { server ss -Hltn "sport = :$1" | grep -q .; }
has_worker_failed() { pm2 describe reminders | grep -q 'status.*errored'; }
can_log_in() { server psql -qAt postgres://booking:booking@127.0.0.1/booking -c 'select 1' >/dev/null 2>&1; }
has_password() { [ "$(sql "select rolpassword from pg_authid where rolname = 'booking'")" = "$(cat "$MOUNTS/password")" ]; }
has_crm() { server test -e $CRM; }
add_crm() {
  server bash -ec '. "$HERE/files/sites.sh"; flask_site crm 8002; systemctl daemon-reload; systemctl start crm' &&
    retry 30 server curl -sf -m 3 http://127.0.0.1:8002/ && server systemctl reload nginx
}

case "$*" in
*" state") { server cat $WIKI $CRM $WORKER; sql '\dt'; } 2>/dev/null | sha256sum ;;

"idle on") ;;
"new-site on") add_crm ;;
"idle off" | "new-site off") ;;

"sqlite-unreadable on") server chmod 0 /srv/invoices/data.db ;;
"sqlite-unreadable check") ! server runuser -u deploy -- test -r /srv/invoices/data.db ;;
"sqlite-unreadable off") server chmod 644 /srv/invoices/data.db ;;

"new-site-down on")
  has_crm || { add_crm && sleep 40; } || exit
  append $CRM 'import missing_module'
  server systemctl restart crm && retry 30 server sh -c 'journalctl -q -u crm | grep -q missing_module' ;;
"new-site-down check") server grep -q missing_module $CRM || ! is_listening 8002 ;;
"new-site-down off") remove_line $CRM 'import missing_module'; start crm; retry 30 server curl -sf -m 3 http://127.0.0.1:8002/ ;;

"pm2-worker-errored on") append $WORKER 'require("missing-module")'; pm2 restart reminders >/dev/null; retry 60 has_worker_failed ;;
# PM2's own command needs half a second of CPU time, which is too much for a check.
"pm2-worker-errored check") server grep -q missing-module $WORKER || ! server pgrep -f "^node $WORKER" >/dev/null ;;
"pm2-worker-errored off") remove_line $WORKER 'require("missing-module")'; pm2 restart reminders >/dev/null ;;

# PHP's opcode cache looks at a file again after 2 s.
"php-parse-error on") append $WIKI 'broken('; sleep 3 ;;
"php-parse-error check") ! server php -l $WIKI >/dev/null 2>&1 ;;
"php-parse-error off") remove_line $WIKI 'broken('; sleep 3 ;;

"static-403 on") server chmod 700 /var/www/agency ;;
"static-403 check") ! server runuser -u www-data -- test -r /var/www/agency/index.html ;;
"static-403 off") server chmod 755 /var/www/agency ;;

"database-password on")
  sql "alter role booking password 'changed'"
  sql "select rolpassword from pg_authid where rolname = 'booking'" >"$MOUNTS/password"
  sql "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'booking'" >/dev/null
  ! can_log_in ;;
# A failed login would leave a line in PostgreSQL's log.
"database-password check") has_password ;;
"database-password off") sql "alter role booking password 'booking'" ;;

"table-renamed on") sql 'alter table slots rename to old_slots' ;;
"table-renamed check") [ -z "$(sql "select to_regclass('slots')")" ] ;;
"table-renamed off") sql 'alter table if exists old_slots rename to slots' ;;

"php-killed on") server systemctl kill -s KILL php8.2-fpm ;;
"php-killed check") ! is_active php8.2-fpm ;;
"php-killed off") start php8.2-fpm ;;

"not-started-at-boot on")
  server systemctl disable -q invoices && shut_down server && power_on server &&
    for port in 80 3000 8080; do retry 60 is_listening $port || exit; done ;;
"not-started-at-boot check") ! is_active invoices ;;
"not-started-at-boot off") { is_on server || power_on server; } && server systemctl enable -q --now invoices && retry 30 is_listening 8001 ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
