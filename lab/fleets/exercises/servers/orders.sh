# visitor: curl -sf -m 3 http://10.79.0.10:8080/orders >/dev/null
case $1 in
build)
  useradd --create-home --shell /bin/bash deploy
  application orders 'Orders API' 0.0.0.0:8080 <<'EOF'


def handle(path):
    return {"orders": [{"id": 1041, "state": "packed"}]}
EOF
  launch orders
  listening 8080
  visit http://10.79.0.10:8080/orders
  ;;
works) serves packed http://10.79.0.10:8080/orders ;;
break)
  put ~deploy/placeholder.py <<'EOF'
import http.server


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(503)


http.server.ThreadingHTTPServer(("", 8080), Page).serve_forever()
EOF
  chown deploy: ~deploy/placeholder.py
  systemctl stop orders
  env -i -C ~deploy HOME="$(echo ~deploy)" PATH=/usr/bin:/bin setsid -f setpriv --reuid deploy --regid deploy --init-groups \
    /usr/bin/python3 ~deploy/placeholder.py </dev/null >/dev/null 2>&1
  listening 8080
  systemctl start orders
  visit http://10.79.0.10:8080/orders
  sleep 3
  ;;
repair)
  kill "$(ss -Hltnp 'sport = :8080' | grep -oP 'pid=\K\d+')"
  revive orders
  retry 10 serves packed http://10.79.0.10:8080/orders
  ;;
esac
