"""The program of the two ECS services: web calls orders and the cache, and orders calls the database.

Usage: ``task.py SERVICE DIRECTORY``. The directory's ``network.json`` has the local port of each
host that the security groups let it reach.
"""

import json
import os
import signal
import socket
import sys
import time
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

STARTED = time.time()


def _log(level: str, message: str) -> None:
    sys.stdout.write(json.dumps({"level": level, "message": message}) + "\n")


def _port(directory: Path, host: str) -> int:
    if not (port := json.loads((directory / "network.json").read_text()).get(host)):
        time.sleep(2)
        raise TimeoutError("timed out")
    return int(port)


def _web(directory: Path) -> None:
    if (directory / f"broken-{os.getpid()}").exists():
        raise OSError(24, "Too many open files")
    with socket.create_connection(
        ("127.0.0.1", _port(directory, os.environ["CACHE_HOST"])), 2
    ) as cache:
        cache.sendall(f"AUTH {os.environ['CACHE_PASSWORD']}\r\nSET session 1\r\nQUIT\r\n".encode())
        reply = cache.makefile().read().splitlines()[1]
    if reply.startswith("-"):
        raise RuntimeError(reply[1:])
    host = os.environ["ORDERS_URL"].removeprefix("http://")
    request = urllib.request.Request(
        f"http://127.0.0.1:{_port(directory, host)}/orders", headers={"Host": host}
    )
    try:
        urllib.request.urlopen(request, timeout=5).close()  # noqa: S310 - The scheme is fixed.
    except OSError as error:
        raise RuntimeError(f"GET http://{host}/orders failed: {error}") from None


def _orders(directory: Path) -> None:
    import pg8000.native

    if os.environ.get("CURRENCIES"):
        raise KeyError("currency")
    if (directory / "large-orders").exists() and time.time() - STARTED > 4:
        os.kill(os.getpid(), signal.SIGKILL)
    port, password = _port(directory, os.environ["DB_HOST"]), os.environ["DB_PASSWORD"]
    with pg8000.native.Connection(
        "orders",
        "127.0.0.1",
        "postgres",
        port,
        password,
        timeout=4,
        application_name="orders",
        ssl_context=False,
    ) as database:
        database.run("set statement_timeout = 2500; select count(*) from orders")


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status = 200 if self.path in ("/", "/orders", "/health") else 404
        try:
            if self.path in ("/", "/orders"):
                {"web": _web, "orders": _orders}[sys.argv[1]](Path(sys.argv[2]))
                _log("info", f"GET {self.path} 200")
        except Exception as error:
            status, detail = 500, next(iter(error.args), None)
            text = f"{detail['S']}: {detail['M']}" if isinstance(detail, dict) else error
            _log("error", f"{type(error).__name__}: {text}")
        with suppress(OSError):
            self.send_response(status)
            self.end_headers()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Log nothing."""


def main() -> None:
    if "SHOP_REGION" not in os.environ:
        _log("fatal", "KeyError: environment variable SHOP_REGION is not set")
        sys.exit(1)
    server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
    Path(sys.argv[2], f"task-{sys.argv[1]}-{os.getpid()}-{server.server_port}").touch()
    server.serve_forever()


if __name__ == "__main__":
    main()
