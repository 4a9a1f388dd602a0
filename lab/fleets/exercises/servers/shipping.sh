# Follows the last of the exercise's three unrelated problems.
SPOOL=/var/spool/shipping
is_shipped() {
  local order
  order=$(curl -sSf -m 2 -X POST http://shipping.test/orders | tr -d '"') && retry 3 test -e "$SPOOL/sent/$order"
}
case $1 in
build)
  application shipping 'Order intake API' 127.0.0.1:8000 <<'EOF'
from pathlib import Path
from uuid import uuid4


def handle(path):
    if path != "/orders":
        return {"status": "up"}
    order = uuid4().hex[:12]
    Path("/var/spool/shipping/outgoing", order).write_text("quantity 1\n")
    return order
EOF
  install -d -o shipping -g shipping $SPOOL{,/outgoing,/sent}
  put /usr/local/bin/shipctl 755 <<'EOF'
#!/usr/bin/python3 -u
"""Send spooled orders to the warehouse."""
import fcntl
import sys
import time
from contextlib import contextmanager
from pathlib import Path

SPOOL = Path("/var/spool/shipping")


@contextmanager
def spool():
    with open(SPOOL / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def dispatch():
    while True:
        with spool():
            for order in (SPOOL / "outgoing").iterdir():
                order.rename(SPOOL / "sent" / order.name)
                print(f"INFO Sent order {order.name}")
        time.sleep(0.5)


def reconcile():
    with spool():
        orders = list((SPOOL / "sent").iterdir())
        if input(f"Send {len(orders)} unconfirmed orders again? [y/N] ") == "y":
            for order in orders:
                order.rename(SPOOL / "outgoing" / order.name)


{"dispatch": dispatch, "reconcile": reconcile}[sys.argv[1]]()
EOF
  unit dispatcher 'Order dispatcher' shipping '/usr/local/bin/shipctl dispatch'
  proxy shipping 127.0.0.1:8000
  launch shipping dispatcher nginx
  listening 8000
  visit -X POST http://shipping.test/orders
  ;;
works) is_shipped ;;
break)
  env -i -C / HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 TERM=xterm \
    tmux new-session -d -s ops 'runuser -u shipping -- shipctl reconcile' </dev/null
  retry 10 sh -c 'tmux capture-pane -p -t ops | grep -q y/N'
  visit -X POST http://shipping.test/orders
  ;;
repair) tmux send-keys -t ops n Enter ;;
esac
