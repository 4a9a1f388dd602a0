"""Three differently configured services under supervisord, with passwords in every setting.

``OrderService`` (Python) has its peers in its environment, ``pricing`` (JavaScript) has an address
in its arguments, and ``stock`` (Python) keeps an undeclared connection open.
"""

import os
import subprocess
import sys
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import by_hand, environment
from tests.fleet.own_fleet import CONTROL, free_ports
from tests.programs import NODE

PASSWORD = "hunter2-Tr0ub4dor"
SERVE = """
import http.server, json, sys
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def log_message(self, *_): print(json.dumps({"level": "info", "message": self.path}), flush=True)
    def do_GET(self):
        code = 200 if self.path in ("/", "/healthz") else 404
        self.send_response(code); self.send_header("Content-Length", "0"); self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
JAVASCRIPT = """
require("http").createServer((asked, answer) => {
  answer.statusCode = asked.url === "/health" ? 200 : 404; answer.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
"""
HOLD = """
import http.client, http.server, sys, threading, time
def ask():
    while True:
        try:
            held = http.client.HTTPConnection("127.0.0.1", int(sys.argv[2]))
            while True:
                held.request("GET", "/"); held.getresponse().read(); time.sleep(0.2)
        except OSError: time.sleep(0.2)
threading.Thread(target=ask, daemon=True).start()
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), http.server.SimpleHTTPRequestHandler).serve_forever()
"""


class ConnectedFleet:
    """The services and their supervisord, in one directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.socket = directory / "supervisor.sock"
        self.orders, self.pricing, self.stock = range(first := free_ports(3), first + 3)
        (directory / "orders.py").write_text(SERVE)
        (directory / "pricing.js").write_text(JAVASCRIPT)
        (directory / "stock.py").write_text(HOLD)
        self._supervisord: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        programs = {
            "OrderService": (
                f"{sys.executable} orders.py {self.orders}",
                (
                    f'PRICES="http://shop:{PASSWORD}@127.0.0.1:{self.pricing}/v1?key={PASSWORD}",'
                    f'DB_PASSWORD="{PASSWORD}"'
                ),
            ),
            "pricing": (
                f"{NODE} pricing.js {self.pricing} --stock localhost:{self.stock} --key {PASSWORD}",
                f'TOKEN="{PASSWORD}"',
            ),
            "stock": (f"{sys.executable} stock.py {self.stock} {self.orders}", f'A="{PASSWORD}"'),
        }
        written = [
            f"[unix_http_server]\nfile={self.socket}",
            f"[supervisord]\nlogfile={self.directory}/d.log\npidfile={self.directory}/d.pid",
            "[rpcinterface:supervisor]\nsupervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface",
            *(
                f"[program:{name}]\ncommand={line}\ndirectory={self.directory}\nautorestart=false\n"
                f"environment={variables}\nredirect_stderr=true\nstdout_logfile={self.directory}/{name}.log"
                for name, (line, variables) in programs.items()
            ),
        ]
        configured = self.directory / "supervisord.conf"
        configured.write_text("\n".join(written))
        self._supervisord = subprocess.Popen(
            [sys.executable, "-m", "supervisor.supervisord", "-n", "-c", str(configured)],
            env=environment(self.directory / "state"),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            preexec_fn=die_with_parent_hook(os.getpid()),
        )
        by_hand(lambda: self.pids().keys() == programs.keys(), 20, "the services do not start")

    def pids(self) -> dict[str, int]:
        """Return each service's current PID."""
        result = subprocess.run(
            [*CONTROL, "-s", f"unix://{self.socket}", "status"],
            capture_output=True,
            text=True,
            check=False,
        )
        rows = [line.replace(",", "").split() for line in result.stdout.splitlines()]
        return {row[0]: int(row[3]) for row in rows if row[1:2] == ["RUNNING"]}

    def stop(self) -> None:
        if self._supervisord is not None:
            self._supervisord.terminate()
            self._supervisord.wait(30)
