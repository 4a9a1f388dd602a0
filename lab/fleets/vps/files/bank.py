"""A third-party API. It holds back its answer to PATH while the file /run/outside/PATH exists."""

import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class BankHandler(BaseHTTPRequestHandler):
    """Answers every request with an exchange rate."""

    def do_GET(self) -> None:
        """Send the rate once the marker file is gone."""
        marker = Path("/run/outside") / Path(self.path).name
        time.sleep(0.02)
        while marker.is_file():
            time.sleep(0.5)
        body = b'{"USD": 1.09}'
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", 8099), BankHandler).serve_forever()
