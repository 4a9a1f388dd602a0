"""A third-party API. It delays its answer to PATH by the seconds in the file /run/outside/PATH."""

import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class BankHandler(BaseHTTPRequestHandler):
    """Answers every request with an exchange rate."""

    def do_GET(self) -> None:
        """Send the rate after the configured delay."""
        delay = Path("/run/outside") / Path(self.path).name
        time.sleep(float(delay.read_text()) if delay.is_file() else 0.02)
        body = b'{"USD": 1.09}'
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", 8099), BankHandler).serve_forever()
