# The break waits for cron, for up to a minute.
SCRIPT=/usr/local/sbin/pack-requests
case $1 in
build)
  application audit 'Audit trail API' 127.0.0.1:9002 <<'EOF'
from time import time_ns


def handle(path):
    if path == "/health":
        return {"status": "up"}
    event = time_ns()
    with open(f"/var/log/audit-api/requests/{event}.log", "x") as file:
        print(path, file=file)
    return {"event": event}
EOF
  install -d -o audit -g audit /var/log/audit-api{,/requests}
  proxy audit 127.0.0.1:9002
  launch audit nginx cron
  listening 9002
  visit -X POST http://audit.test/v1/events
  ;;
works) serves '"event"' -X POST http://audit.test/v1/events ;;
break)
  put $SCRIPT 755 <<'EOF'
#!/bin/sh
set -e
cd /var/log/audit-api
batch=batch-$(date +%Y%m%dT%H%M)
mv requests "$batch"
mkdir requests
tar czf "$batch.tar.gz" --remove-files "$batch"
EOF
  minute=$(($(date -d '62 seconds' +%-M) % 30))
  echo "$minute,$((minute + 30)) * * * * root $SCRIPT" | put /etc/cron.d/pack-requests
  retry 75 sh -c 'ls /var/log/audit-api/*.tar.gz'
  visit -X POST http://audit.test/v1/events
  ;;
repair)
  sed -i 's/^mkdir requests/install -d -o audit -g audit requests/' $SCRIPT
  chown audit: /var/log/audit-api/requests
  ;;
esac
