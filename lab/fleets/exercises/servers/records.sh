# The repair waits for cron, for up to a minute.
HOMES=/home
SCRIPT=$HOMES/records/bin/backup.sh
is_backed_up() { gzip -dc /var/backups/records/entries.csv.gz | cmp -s - /srv/records/entries.csv; }
case $1 in
build)
  useradd --create-home --shell /bin/bash records
  install -d -o records -g records /srv/records /var/backups/records /var/log/records
  seq -f '%g,received' 200 >/srv/records/entries.csv
  put $SCRIPT 755 <<'EOF'
#!/bin/sh
set -e
cd /var/backups/records
gzip -c /srv/records/entries.csv >entries.part
mv entries.part entries.csv.gz
echo "$(date -Is) saved $(wc -l </srv/records/entries.csv) entries" >>/var/log/records/backup.log
EOF
  chown -R records: ~records /srv/records
  echo "* * * * * $SCRIPT" | crontab -u records -
  launch cron
  setpriv --reuid records --regid records --init-groups $SCRIPT
  ;;
works) is_backed_up ;;
break)
  systemctl stop cron
  chmod 644 $SCRIPT
  sleep 0.5
  seq -f '%g,received' 201 230 >>/srv/records/entries.csv
  ;;
repair)
  chmod 755 $SCRIPT
  systemctl start cron
  retry 70 is_backed_up
  ;;
esac
