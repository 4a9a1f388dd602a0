#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios. Late jobs prove each fault.
# break.sh SCENARIO state: print the current release.
# No repair submits a job again, because that would hide a job that a fix has lost.
set -u
. "$(dirname "$0")/../common/hosts.sh"
RELEASES=/srv/office/releases CURRENT=/srv/office/current
DAEMONS=(order-import celery-worker celery-reports celery-beat label-worker pick-consumer)

server() { on server "$@"; }
partners() { outside curl -sSf -m 20 -o /dev/null "http://127.0.0.1/control/$1/$2"; }
app() { server runuser -u office -- sh -ac '. /etc/office/env; cd /srv/office/current; exec "../../venv/bin/$0" "$@"' "$@"; }
start() { server systemctl reset-failed "$@"; server systemctl start "$@"; }
activate() { server ln -sfn "$1" $CURRENT && server systemctl restart "${DAEMONS[@]}"; }
# deploy VERSION SED_SCRIPT: release a copy of the first version with an edit of the module that all workers use.
deploy() { server cp -rT $RELEASES/v1.0.0 "$RELEASES/$1" && server sed -i "$2" "$RELEASES/$1/office/api.py" && activate "$RELEASES/$1"; }
runs_release() { server sh -c 'for pid in $(pgrep -u office); do readlink /proc/$pid/cwd; done' | grep -qx "$RELEASES/$1"; }
edit_crontab() { server sh -c 'crontab -u office -l | sed "$0" | crontab -u office -' "$1"; }
# cron reads a file again only if its time has changed.
set_cron_mode() { server chmod "$1" /etc/cron.d/shipping && server touch /etc/cron.d/shipping; }

case "$*" in
*" state") server readlink -f $CURRENT ;;

"long-jobs on") for pages in 26 1 1; do partners statement $pages || exit; done ;;
"burst on") partners set sale && partners orders 80 ;;
"burst off") partners clear sale ;;
"warm-restart on") partners statement 6 && sleep 8 && server systemctl restart celery-reports celery-worker label-worker ;;
"good-release on") deploy v1.1.0 '$a# Totals include tax.' ;;
"long-jobs off" | "warm-restart off" | "good-release off") ;;
"no-orders on") partners clear open ;;
"no-orders off") partners set open ;;
"greylisting on") partners set greylist && partners invoice greylisted && retry 30 server sh -c 'postqueue -p | grep -q Greylisted' ;;
"greylisting off") partners clear greylist && server postqueue -f ;;

"import-hangs on") partners set hang-events ;;
"import-hangs off") partners clear hang-events ;;

"beat-crash-loop on") server chown -R root: /var/lib/celery && server systemctl restart celery-beat ;;
"beat-crash-loop off") server chown -R office: /var/lib/celery && start celery-beat ;;

"worker-not-consuming on") app celery -A office.tasks control -t 10 -d default@server cancel_consumer celery ;;
"worker-not-consuming off") server systemctl restart celery-worker ;;

"clean-exit on") server sh -c 'pid=$(systemctl show -P MainPID label-worker); [ "$pid" -gt 0 ] && kill "$pid"' ;;
"clean-exit check") ! server systemctl is-active -q label-worker ;;
"clean-exit off") start label-worker ;;

"consumer-cancelled on")
  retry 30 app python -c 'import pika
channel = pika.BlockingConnection().channel()
channel.queue_delete("picking", if_empty=True)
channel.queue_declare("picking", durable=True)
channel.connection.close()' ;;
"consumer-cancelled off") server systemctl restart pick-consumer ;;

"poison-task on") partners set poison && partners invoice mirabel.quist ;;
"poison-task off") partners clear poison && start celery-worker ;;

"stuck-job on") partners set hang-labels ;;
"stuck-job off") partners clear hang-labels && start label-worker ;;

"bad-release on")
  server readlink -f $CURRENT >"$MOUNTS/release"
  deploy v2.0.0 's/order\["total"\] = sum(/order["total"] = Decimal(0) + sum(/' ;;
"bad-release check") runs_release v2.0.0 ;;
"bad-release off") if runs_release v2.0.0; then activate "$(cat "$MOUNTS/release")"; else start "${DAEMONS[@]}"; fi ;;

"rabbitmq-alarm on") server rabbitmqctl -q set_disk_free_limit 50GB ;;
"rabbitmq-alarm off") start rabbitmq-server && server rabbitmqctl -q set_disk_free_limit 50MB ;;

"redis-cannot-save on") server chown root: /var/lib/redis && server redis-cli bgsave ;;
"redis-cannot-save check") server redis-cli ping | grep -q MISCONF ;;
"redis-cannot-save off")
  server chown redis: /var/lib/redis && start redis-server &&
    retry 30 server redis-cli -e save && start "${DAEMONS[@]}" ;;

"mail-deferred on") partners set refuse-mail ;;
"mail-deferred off") partners clear refuse-mail && sleep 1 && server postqueue -f ;;

"cron-ignored on") set_cron_mode 664 ;;
"cron-ignored off") set_cron_mode 644 ;;

"cron-fails on") edit_crontab '/^PATH=/d' ;;
"cron-fails off") edit_crontab $'1iPATH=/usr/local/bin:/usr/bin:/bin\n/^PATH=/d' ;;

"empty-backup on") server chmod 600 /var/lib/office/office.db ;;
"empty-backup off") server chmod 644 /var/lib/office/office.db ;;

"timer-fails on") server install -m 644 /dev/null /var/lib/office/export.lock ;;
"timer-fails off") server rm -f /var/lib/office/export.lock && start sales-export ;;

"timer-hangs on") partners set hang-transactions ;;
"timer-hangs off") partners clear hang-transactions ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
