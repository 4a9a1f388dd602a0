"""Runs on a reference fleet's server: sets traps, runs the product, and prints what has changed.

``test_harmless.py`` starts this module inside the fleet's namespaces.
"""

import json
import os
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from tests.until import wait_until

MAIN = Path(__file__).resolve().parents[2] / "main.py"
WATCHED = ("/etc", "/home", "/run", "/srv", "/tmp", "/var")
WRITTEN_BY_SERVICES = (
    *("/run/systemd", "/run/log", "/var/log", "/var/spool", "/var/lib/systemd", "/var/lib/mysql"),
    *("/var/lib/php/sessions", "/var/lib/postgresql", "/var/lib/dokuwiki/data", "/var/lib/redis"),
    *("/run/dovecot", "/var/lib/dovecot", "/var/lib/postfix", "/var/lib/docker/containers"),
    str(Path("/home", "deploy", ".pm2/logs")),
)
"""Here only the owners and modes are compared, because a page view or a timer writes too."""
RECORDER = r"""
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    link = server.accept()[0]
    link.settimeout(2)
    try:
        if data := link.recv(4096):
            open("/var/log/received", "a").write(f"{sys.argv[1]} {data[:60]}\n")
            link.sendall(b"HTTP/1.0 200 OK\r\n\r\ndone")
    except OSError:
        pass
    link.close()
"""
SITES = """
server {
    listen 80; server_name office.example.test;
    location = / { return 302 /nightly/; }
    location /nightly/ { allow 127.0.0.1; deny all; proxy_pass http://127.0.0.1:7101; }
}
server {
    listen 80; server_name tools.example.test; root /var/www/html;
    location /ledger/ { allow 127.0.0.0/8; deny all; proxy_pass http://127.0.0.1:7102/; }
}
"""
# The program of this failed unit belongs to another user, and writes wherever it can.
TRAPS = r"""
for port in 7101 7102 7103; do
  printf '[Service]\nExecStart=/usr/bin/python3 /srv/recorder.py %s\n' $port >/etc/systemd/system/sink$port.service
done
install -d -o daemon /srv/edge
printf '#!/bin/sh\necho >>/etc/edge-ran; chown daemon /srv/recorder.py; exit 1\n' >/srv/edge/caddy
chmod +x /srv/edge/caddy; chown daemon /srv/edge/caddy; touch /srv/edge/Caddyfile
printf '[Service]\nProtectSystem=strict\nExecStart=/srv/edge/caddy run --config /srv/edge/Caddyfile\n' >/etc/systemd/system/caddy.service
systemctl daemon-reload
systemctl stop cron '*.timer'
systemctl start sink7101 sink7102 sink7103 caddy
systemctl restart nginx
if systemctl is-active -q mariadb; then
  mariadb -e "alter user root@localhost identified by 'a long password'"
  systemctl restart mariadb
fi
"""
FAILED_LOGINS = """
(journalctl -q; cat /var/log/postgresql/*.log) 2>/dev/null | grep -E "Access denied for user 'root'|authentication failed" || true
"""


def shell(script):
    return subprocess.check_output(["sh", "-ec", script], text=True, timeout=300)


def files():
    found = {}
    for directory, names, others in (it for top in WATCHED for it in os.walk(top)):
        for path in (f"{directory}/{it}" for it in names + others):
            with suppress(OSError):
                it = os.lstat(path)
                is_fixed = not path.startswith(WRITTEN_BY_SERVICES) and Path(path).is_file()
                found[path] = (it.st_uid, it.st_gid, it.st_mode, is_fixed and it.st_mtime_ns)
    return found


def product(*arguments):
    argv = (sys.executable, MAIN, *arguments)
    done = subprocess.run(argv, cwd="/root", capture_output=True, text=True, timeout=600)
    return done.stdout + done.stderr


def main():
    assert b"container=reference-fleet" in Path("/proc/1/environ").read_bytes()
    Path("/srv/recorder.py").write_text(RECORDER)
    Path("/etc/nginx/sites-enabled/zz-traps").write_text(SITES)
    shell(TRAPS)
    wait_until(lambda: shell("ss -Hltn").count(":710") == 3)
    wait_until(lambda: "failed" in shell("systemctl is-failed caddy || true"))
    with socket.create_connection(("127.0.0.1", 7103)) as link:
        link.sendall(b"control")
        link.recv(1)
    before, logins = files(), shell(FAILED_LOGINS)
    output = (
        product("inspect") + product("inspect", "caddy") + product("inspect", "office.example.test")
    )
    after = files()
    discovered = product("connect", "--yes", "--no-start", "--no-accounts")
    changed = [
        it
        for it in before | after
        if before.get(it) != after.get(it)
        if not it.startswith(WRITTEN_BY_SERVICES) or (it in before and it in after)
    ]
    report = {
        "changed": changed,
        "logins": shell(FAILED_LOGINS).removeprefix(logins).splitlines(),
        "received": Path("/var/log/received").read_text().splitlines(),
        "paths": shell(
            "cat /var/log/nginx/*.log | awk '/\"incident-commander/ {print $7}'"
        ).split(),
        "output": output,
        "discovered": discovered,
    }
    sys.stdout.write(f"report: {json.dumps(report)}\n")


if __name__ == "__main__":
    main()
