"""The third party's API. Usage: ``rates.py FILE``. It does not respond while FILE exists."""

import sys
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        while Path(sys.argv[1]).exists():
            time.sleep(0.5)
        with suppress(ConnectionError):
            self.send_response_only(200)
            self.send_header("Content-Length", "0")
            self.end_headers()


if __name__ == "__main__":
    ThreadingHTTPServer(("10.77.0.50", 8080), Handler).serve_forever()
