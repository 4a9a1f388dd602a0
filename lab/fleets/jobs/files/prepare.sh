# prepare.sh HOST: runs at the first boot, before systemd. It installs the release, its units and its schedules.
FILES=$(dirname "$0") BIN=/srv/office/venv/bin CURRENT=/srv/office/current
printf '127.0.0.1 localhost %s\n203.0.113.25 smtp.example.test\n' "$1" >/etc/hosts
mkdir -p /etc/office /srv/office/releases
cat >/etc/office/env <<END
REDIS_URL=redis://127.0.0.1:6379/0
AMQP_URL=amqp://guest:guest@127.0.0.1:5672/
DATABASE=/var/lib/office/office.db
END
address=10
for partner in marketplace carrier warehouse bank storage; do
  echo "203.0.113.$((address++)) $partner.example.test" >>/etc/hosts
  echo "${partner^^}_URL=http://$partner.example.test" >>/etc/office/env
done
cp -r "$FILES/release" /srv/office/releases/v1.0.0
ln -s /srv/office/releases/v1.0.0 $CURRENT
cat >/usr/local/bin/sql2csv <<'END'
#!/bin/sh
exec sqlite3 -readonly -csv -cmd '.timeout 5000' /var/lib/office/office.db "$1"
END
chmod +x /usr/local/bin/sql2csv

install -d -o office -g office /var/lib/office /var/lib/celery /var/log/office
install -d -o backup -g backup /var/backups/office
install -o backup -m 644 /dev/null /var/log/office/backup.log
runuser -u office -- sqlite3 /var/lib/office/office.db "create table invoices (id primary key, total);
  insert into invoices select 'old-' || value, abs(random() % 500) from generate_series(1, 3000);
  create table products as select hex(randomblob(8)) as sku, value as price from generate_series(1, 2000)"
for age in 1 2 3 4 5 6; do
  file=/var/backups/office/office-$(date -d "-$age min" +%Y%m%d-%H%M).sql.gz
  sqlite3 /var/lib/office/office.db .dump | gzip >"$file"
  chown backup: "$file"
  touch -d "$(date -d "-$age min" '+%F %R:02')" "$file"
done

postconf -e myhostname=office.example.test mydestination=localhost inet_interfaces=loopback-only inet_protocols=ipv4 \
  'relayhost=[smtp.example.test]:587' smtp_host_lookup=native
# Erlang's schedulers spin while they are idle, unless this is set.
echo 'SERVER_ADDITIONAL_ERL_ARGS="+sbwt none +sbwtdcpu none +sbwtdio none"' >>/etc/rabbitmq/rabbitmq-env.conf

# daemon NAME DESCRIPTION BROKERS COMMAND [SETTING]
daemon() {
  cat >"/etc/systemd/system/$1.service" <<END
[Unit]
Description=$2
After=network.target $3
[Service]
User=office
WorkingDirectory=$CURRENT
EnvironmentFile=/etc/office/env
ExecStart=$BIN/$4
Restart=on-failure
RestartSec=5
KillMode=mixed
LimitCORE=0
${5:-}
[Install]
WantedBy=multi-user.target
END
  systemctl enable -q "$1"
}
daemon order-import 'Import orders from the marketplace' 'redis-server.service rabbitmq-server.service' 'python -m office.importer'
daemon celery-worker 'Celery worker' redis-server.service 'celery -A office.tasks worker -l INFO -c 2 -Q celery -n default@%%h'
daemon celery-reports 'Celery worker for statements' redis-server.service 'celery -A office.tasks worker -l INFO -c 1 -Q reports -n reports@%%h'
daemon celery-beat 'Celery beat' redis-server.service 'celery -A office.tasks beat -l INFO -s /var/lib/celery/beat-schedule'
daemon label-worker 'Buy shipping labels' redis-server.service 'rq worker --url ${REDIS_URL} labels' TimeoutStopSec=20
daemon pick-consumer 'Send pick lists to the warehouse' rabbitmq-server.service 'python -m office.picking'

# timer NAME DESCRIPTION CALENDAR
timer() {
  printf '[Unit]\nDescription=%s\n[Service]\nType=oneshot\nUser=office\nExecStart=%s\n' "$2" "$CURRENT/bin/$1" >"/etc/systemd/system/$1.service"
  printf '[Timer]\nOnCalendar=%s\nAccuracySec=1\n[Install]\nWantedBy=timers.target\n' "$3" >"/etc/systemd/system/$1.timer"
  systemctl enable -q "$1.timer"
}
timer bank-sync 'Fetch payments from the bank' '*:*:20'
timer sales-export 'Export sales for the accountant' '*:*:40'

echo "* * * * * backup $CURRENT/bin/backup-db >>/var/log/office/backup.log 2>&1" >/etc/cron.d/office-backup
echo "* * * * * office $CURRENT/bin/book-pickup >/dev/null 2>&1" >/etc/cron.d/shipping
crontab -u office - <<END
PATH=/usr/local/bin:/usr/bin:/bin
* * * * * $CURRENT/bin/price-feed >>/var/log/office/prices.log 2>&1
30 4 * * 0 sqlite3 /var/lib/office/office.db vacuum
END
