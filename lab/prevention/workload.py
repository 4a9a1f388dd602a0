"""A small HTTP service in which each POST uses more of one resource. It runs inside a test fleet.

Usage: ``python3 workload.py PORT JSON``. A POST returns 500 only if the kernel or a server has
refused the resource. The fleets' own Python runs this file, so it imports only the standard library.
"""

import json
import math
import mmap
import os
import signal
import socket
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

Release = Callable[[], object]


@dataclass(frozen=True)
class Workload:
    """What a service acquires, and how the amount depends on the number of its requests."""

    unit: str = "memory"
    per_request: float = 0.0
    unit_bytes: int = 0
    target: str = ""
    """A path, the ``HOST:PORT`` of a Redis server, or the command of a SQL client."""
    initial: int = 0
    ceiling: int = 20_000
    """The most units that are ever held."""
    is_damped: bool = False
    """Whether the amount approaches the ceiling exponentially."""
    batch: int = 1
    """The amount changes once in this many requests."""
    cycle: int = 1 << 30
    """All but the initial units are released after this many requests."""
    forks: bool = False
    """Whether a child process serves the requests."""

    def wanted(self, requests: int) -> int:
        """Return the number of units that are held after ``requests``."""
        grown = self.per_request * (requests % self.cycle // self.batch * self.batch)
        room = self.ceiling - self.initial
        return self.initial + int(
            room * -math.expm1(-grown / room) if self.is_damped else min(room, grown)
        )


class Holder:
    """The units that a running service holds."""

    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self._data = b"x" * (workload.unit_bytes - 1) + b"\n"
        self._held: list[Release] = []
        self._requests = 0
        if workload.unit == "log":
            self._log = os.open(workload.target, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self._acquire: Callable[[], Release] = {
            "memory": self._memory,
            "descriptor": lambda: Path(__file__).open("rb").close,  # noqa: SIM115
            "socket": lambda: socket.socket().close,
            "file": self._file,
            "log": self._log_line,
            "sql-client": self._sql_client,
            "redis-client": lambda: self._redis(b"PING").close,
            "redis-key": self._redis_key,
        }[workload.unit]

    def advance(self) -> None:
        """Acquire or release the units of one request."""
        wanted = self._workload.wanted(self._requests)
        self._requests += 1
        while len(self._held) < wanted:
            self._held.append(self._acquire())
        while len(self._held) > wanted:
            self._held.pop()()

    def _memory(self) -> Release:
        block = mmap.mmap(-1, len(self._data), flags=mmap.MAP_PRIVATE)
        block.write(self._data)
        return block.close

    def _file(self) -> Release:
        path = Path(self._workload.target, f"{time.time_ns():x}")
        path.write_bytes(self._data)
        return path.unlink

    def _log_line(self) -> Release:
        os.write(self._log, b"one row was written\n" * (len(self._data) // 20))
        return lambda: None

    def _sql_client(self) -> Release:
        client = subprocess.Popen(
            self._workload.target.split(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
        )
        assert client.stdin is not None
        assert client.stdout is not None
        client.stdin.write(b"select 1;\n")
        if not client.stdout.readline():
            raise ConnectionError(f"the database client exited with {client.wait()}")
        return client.communicate

    def _redis(self, command: bytes) -> socket.socket:
        host, port = self._workload.target.split(":")
        connection = socket.create_connection((host, int(port)), 10)
        connection.sendall(command + b"\r\n")
        if not (reply := connection.recv(200)).startswith(b"+"):
            connection.close()
            raise ConnectionError(reply.decode())
        return connection

    def _redis_key(self) -> Release:
        self._redis(b"SET item:%d %s" % (time.time_ns(), self._data.strip())).close()
        return lambda: None


def serve(port: int, workload: Workload) -> None:
    """Serve requests until the process is terminated."""
    signal.signal(signal.SIGTERM, lambda _signal, _frame: os._exit(0))
    holder = Holder(workload)

    class Handler(BaseHTTPRequestHandler):
        timeout = 2

        def do_GET(self) -> None:
            self._respond(200)

        def do_POST(self) -> None:
            try:
                holder.advance()
            except (OSError, MemoryError):
                traceback.print_exc()
                self._respond(500)
            else:
                self._respond(200)

        def _respond(self, status: int) -> None:
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(b"done\n")

    HTTPServer.request_queue_size = 64
    server = HTTPServer(("", port), Handler)
    if workload.forks and os.fork():
        os.wait()
    else:
        holder.advance()
        server.serve_forever()


if __name__ == "__main__":
    serve(int(sys.argv[1]), Workload(**json.loads(sys.argv[2])))
