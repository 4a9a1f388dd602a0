"""A third party's API, which does not respond while the file in its argument exists."""

import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

FORECAST = b'{"forecast": "sunny"}'


class ForecastHandler(BaseHTTPRequestHandler):
    """The handler of every path."""

    def do_GET(self) -> None:
        """Send the forecast as soon as the fault is over."""
        while Path(sys.argv[1]).exists():
            time.sleep(0.5)
        self.send_response(200)
        self.send_header("Content-Length", str(len(FORECAST)))
        self.end_headers()
        self.wfile.write(FORECAST)


if __name__ == "__main__":
    ThreadingHTTPServer(("", 80), ForecastHandler).serve_forever()
