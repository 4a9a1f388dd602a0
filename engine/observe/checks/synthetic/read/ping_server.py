"""The HTTP server that receives the pings of jobs."""

import re
import socket
import socketserver
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

MAX_CLIENTS = 64
CLIENT_TIMEOUT_S = 5.0
MAX_REQUEST_BYTES = 1 << 20
"""How much of a request is read. A job may post its output, which is discarded."""
_REQUEST_LINE = re.compile(
    rb"(GET|HEAD|POST|PUT) (/ping/\w+)(?:/(\w*))?(?:\?\S*)? HTTP/1\.[01]\r?\n"
)


class PingServer(socketserver.ThreadingTCPServer):
    """A threaded HTTP server that passes each heartbeat ping to a callback. It uses only the request line."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = MAX_CLIENTS

    def __init__(
        self,
        address: tuple[str, int],
        on_ping: Callable[[str, str], bool],
        on_bound: Callable[[], None] = lambda: None,
    ) -> None:
        """Start to listen. ``on_ping`` gets a job's path and its ending, and returns whether it knows them.

        ``on_bound`` is called before the first connection is accepted.
        """
        self.address_family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        self._on_ping = on_ping
        self._slots = threading.Semaphore(MAX_CLIENTS)
        super().__init__(address, socketserver.BaseRequestHandler)
        on_bound()
        threading.Thread(target=self.serve_forever, args=(3_600,), daemon=True).start()

    def stop(self) -> None:
        """Close the port."""
        self.socket.shutdown(socket.SHUT_RDWR)  # Wakes the thread that waits for connections.
        self.shutdown()
        self.server_close()

    def verify_request(self, request: Any, client_address: Any) -> bool:  # noqa: ANN401
        """Reject a connection if too many are open."""
        return self._slots.acquire(blocking=False)

    def finish_request(self, request: Any, client_address: Any) -> None:  # noqa: ANN401
        """Serve one connection."""
        try:
            with suppress(OSError):
                self._serve(request)
        finally:
            self._slots.release()

    def _serve(self, link: socket.socket) -> None:
        deadline_s = time.monotonic() + CLIENT_TIMEOUT_S

        def receive() -> bytes:
            link.settimeout(max(0.0, deadline_s - time.monotonic()))
            return link.recv(65_536)

        start = b""
        while b"\n" not in start and len(start) < 4_096 and (more := receive()):
            start += more
        line = _REQUEST_LINE.match(start)
        is_known = line and self._on_ping(line[2].decode(), (line[3] or b"").decode())
        status, body = (
            (b"200 OK", b"OK\n") if is_known else (b"404 Not Found", b"Unknown heartbeat URL\n")
        )
        head = b"HTTP/1.1 %s\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % (
            status,
            len(body),
        )
        link.sendall(head if start.startswith(b"HEAD") else head + body)
        link.shutdown(socket.SHUT_WR)
        # Closing with unread data would reset the connection before the client has the response.
        left = MAX_REQUEST_BYTES
        while left > 0 and (more := receive()):
            left -= len(more)
