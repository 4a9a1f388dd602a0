"""A payment provider's API. The word in /run/payments-mode selects a fault."""

import json
import ssl
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

MODE = Path("/run/payments-mode")
STATUSES = {"revoked": 401, "limited": 429, "broken": 503}
DECLINED_EVENT = 199


def mode() -> str:
    """Return the current fault, or an empty string."""
    return MODE.read_text().strip() if MODE.exists() else ""


class Handler(BaseHTTPRequestHandler):
    """Answers charges."""

    def do_POST(self) -> None:
        """Accept or refuse a charge."""
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        while mode() == "hangs":
            time.sleep(0.5)
        self.send_response(STATUSES.get(mode(), 402 if charge["event"] == DECLINED_EVENT else 200))
        self.end_headers()


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/etc/tls/served.crt", "/etc/tls/served.key")
server = ThreadingHTTPServer(("0.0.0.0", 443), Handler)  # noqa: S104
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
