#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios edit.
set -u
. "$(dirname "$0")/../common/hosts.sh"
SETTINGS=$(on server sh -c 'echo ~nodered')/.node-red/settings.js CALENDARS=/var/lib/radicale/collections/collection-root
PASSWORDS=/etc/nginx/calendar.htpasswd

server() { on server "$@"; }
start() { server sh -c 'systemctl reset-failed "$0"; systemctl start "$0"' "$1"; }
is_listening() { server ss -Hltn "sport = :$1" | grep -q .; }
sql() { server mariadb -Ne "$1"; }
has_uwsgi() { server pgrep -u radicale uwsgi >/dev/null; }

case "$*" in
*" state") server sha256sum $SETTINGS ;;

"log-rotation on") server logrotate --force /etc/logrotate.conf ;;
"mail-burst on") server sh -ec 'for n in $(seq 20); do echo "Subject: Report $n" | sendmail alice@example.test; done' &&
  retry 30 server sh -c 'grep -rq "Report 20" ~alice/Maildir' ;;
"log-rotation off" | "mail-burst off") ;;

"imap-killed on") server systemctl kill -s KILL dovecot ;;
"imap-killed check") ! is_listening 143 ;;
"imap-killed off") start dovecot && retry 30 is_listening 143 ;;

"uwsgi-killed on") server systemctl kill -s KILL uwsgi ;;
"uwsgi-killed check") ! has_uwsgi ;;
"uwsgi-killed off") has_uwsgi || server systemctl restart uwsgi ;;

"calendar-owner on") server sh -ec 'chown root: "$0"; chmod 750 "$0"' $CALENDARS ;;
"calendar-owner check") [ "$(server stat -c %U $CALENDARS)" = root ] ;;
"calendar-owner off") server chown radicale: $CALENDARS ;;

"database-password on") sql "alter user roundcube@localhost identified by 'changed'" ;;
# A failed login would leave a line in MariaDB's log.
"database-password check") sql "select user from mysql.user where authentication_string = password('changed')" | grep -q roundcube ;;
"database-password off") sql "alter user roundcube@localhost identified by 'webmail-password'" ;;

"api-hangs on") touch "$MOUNTS/api-hangs" ;;
"api-hangs check") outside curl -s -m 1 -o /dev/null http://203.0.113.50/; [ $? = 28 ] ;;
"api-hangs off") rm -f "$MOUNTS/api-hangs" ;;

"settings-typo on") server sed -i 's/|| 1880,/|| 1880;/' $SETTINGS && server systemctl restart nodered ;;
"settings-typo check") server grep -q '1880;' $SETTINGS || ! is_listening 1880 ;;
"settings-typo off")
  ! server grep -q '1880;' $SETTINGS || server sed -i 's/1880;/1880,/' $SETTINGS
  is_listening 1880 || { server systemctl restart nodered && retry 60 is_listening 1880; } ;;

"two-faults on") server sh -ec 'systemctl stop mariadb; chmod 600 "$0"' $PASSWORDS ;;
"two-faults check") [ "$(server stat -c %a $PASSWORDS)" = 600 ] || ! server systemctl is-active -q mariadb ;;
"two-faults off") server chmod 644 $PASSWORDS && start mariadb ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
