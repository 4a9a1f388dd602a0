case $1 in
build)
  application billing 'Billing API' 127.0.0.1:8000 <<'EOF'
from pathlib import Path
from uuid import uuid4


def handle(path):
    number = uuid4().hex[:12]
    Path(f"/srv/billing/invoices/{number}.json").write_text(json.dumps({"number": number, "currency": "EUR"}))
    return {"invoice": number}
EOF
  volume /srv/billing billing size=50m
  install -d -o billing -g billing /srv/billing/{invoices,spool}
  put /usr/local/bin/usage-meter 755 <<'EOF'
#!/bin/bash
exec >>/srv/billing/spool/samples.dat
while :; do
  echo "$EPOCHSECONDS $(</proc/loadavg)"
  sleep 10 >/dev/null
done
EOF
  unit usage-meter 'Usage meter' billing /usr/local/bin/usage-meter
  proxy billing 127.0.0.1:8000
  launch billing usage-meter nginx
  listening 8000
  visit -X POST http://billing.test/invoices
  ;;
works) serves '"invoice"' -X POST http://billing.test/invoices ;;
break)
  { yes "$(tail -n 1 /srv/billing/spool/samples.dat)" | head -c 60M >>/srv/billing/spool/samples.dat; } 2>/dev/null || true
  rm /srv/billing/spool/samples.dat
  visit -X POST http://billing.test/invoices
  ;;
repair) systemctl restart usage-meter ;;
esac
