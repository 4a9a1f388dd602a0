# Functions for the scripts in servers/.

# retry SECONDS CMD...: repeat CMD until it succeeds.
retry() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "This still fails: $*" >&2; return 1; }
    sleep 0.5
  done
}

# put PATH [MODE]: write standard input to PATH, and create its directory.
put() {
  mkdir -p "$(dirname "$1")"
  cat >"$1"
  chmod "${2:-644}" "$1"
}

# account NAME: create a system account, unless it exists.
account() { id "$1" >/dev/null 2>&1 || useradd --system --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin "$1"; }

# launch SERVICE...: enable and start services. `systemctl enable` takes seconds for a package that has an init script.
launch() {
  local service
  mkdir -p /etc/systemd/system/multi-user.target.wants
  for service; do
    ln -sf "$(ls /{etc,lib}/systemd/system/"$service".service 2>/dev/null | head -n 1)" /etc/systemd/system/multi-user.target.wants/
  done
  systemctl daemon-reload
  systemctl start "$@"
}

# revive SERVICE: start a service again, even if it has reached its start limit.
revive() {
  systemctl daemon-reload
  systemctl reset-failed "$1"
  systemctl restart "$1"
}

# volume DIRECTORY OWNER OPTIONS: mount a small disk, and list it in /etc/fstab.
volume() {
  mkdir -p "$1"
  echo "tmpfs $1 tmpfs $3,mode=755,uid=$(id -u "$2"),gid=$(id -g "$2") 0 0" >>/etc/fstab
  mount "$1"
}

# unit NAME DESCRIPTION USER COMMAND: write the unit of a long-running service.
unit() {
  put "/etc/systemd/system/$1.service" <<EOF
[Unit]
Description=$2
After=network.target

[Service]
User=$3
ExecStart=$4
SyslogIdentifier=$1
Restart=on-failure
RestartSec=1

[Install]
WantedBy=multi-user.target
EOF
}

# job NAME DESCRIPTION USER COMMAND CALENDAR: write a one-shot service and its timer.
job() {
  printf '[Unit]\nDescription=%s\n\n[Service]\nType=oneshot\nUser=%s\nExecStart=%s\n' "$2" "$3" "$4" | put "/etc/systemd/system/$1.service"
  printf '[Unit]\nDescription=%s\n\n[Timer]\nOnCalendar=%s\n\n[Install]\nWantedBy=timers.target\n' "$2" "$5" | put "/etc/systemd/system/$1.timer"
}

# application NAME DESCRIPTION ADDRESS:PORT: write /opt/NAME/server.py, its account and its unit.
# Standard input is Python that defines handle(path), which returns a JSON value or an HTTPStatus.
application() {
  account "$1"
  put "/opt/$1/server.py" <<EOF
"""$2."""
import json
import logging
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
$(cat)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            result = handle(self.path)
        except Exception:
            logging.exception("Unhandled exception on %s %s", self.command, self.path)
            result = HTTPStatus.INTERNAL_SERVER_ERROR
        status = HTTPStatus.OK
        if isinstance(result, HTTPStatus):
            status, result = result, {"error": result.phrase}
        body = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, template, *values):
        logging.info("%s %s", self.client_address[0], template % values)


logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
server = ThreadingHTTPServer(("${3%:*}", ${3#*:}), Handler)
logging.info("Listening on %s:%d", *server.server_address)
server.serve_forever()
EOF
  unit "$1" "$2" "$1" "/usr/bin/python3 /opt/$1/server.py"
}

# site NAME: make standard input the nginx site NAME, in place of Debian's default site.
site() {
  put "/etc/nginx/sites-available/$1"
  ln -sf "/etc/nginx/sites-available/$1" /etc/nginx/sites-enabled/
  rm -f /etc/nginx/sites-enabled/default
}

# host NAME: give the server another name.
host() { echo "10.79.0.10 $1" >>/etc/hosts; }

# proxy NAME UPSTREAM: let nginx pass the requests for NAME.test to UPSTREAM.
proxy() {
  host "$1.test"
  site "$1" <<EOF
server {
    listen 80;
    server_name $1.test;

    location / {
        include proxy_params;
        proxy_pass http://$2;
    }
}
EOF
}

# page PATH TITLE: write a static web page.
page() { printf '<!DOCTYPE html>\n<html><head><title>%s</title></head><body><h1>%s</h1></body></html>\n' "$2" "$2" | put "$1"; }

# serves TEXT CURL_ARG...: check that the request succeeds and that the response contains TEXT.
serves() {
  local body
  body=$(curl -sSf -m 3 "${@:2}") && [[ $body == *"$1"* ]]
}

# listening PORT: wait for a listener. Requests would leave errors in the log of a healthy server's proxy.
listening() { retry 20 sh -c "ss -Hltn 'sport = :$1' | grep -q ."; }

# visit CURL_ARG...: send five requests as users would, whatever the result.
visit() {
  for _ in 1 2 3 4 5; do
    curl -s -m 2 -o /dev/null -A 'Mozilla/5.0 (X11; Linux x86_64)' "$@" &
    sleep 0.1
  done
  wait
}
