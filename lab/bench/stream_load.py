"""Load generator for ``lab bench stream``: one process with minimal raw-socket clients.

Usage: ``stream_load.py JSON``, with the fields of ``StreamLoadConfig``. It prints one
``StreamLoadResult`` as JSON. If the field ``is_persistent`` is set, it instead measures and prints again
for each line on stdin.
"""

import os
import resource
import select
import signal
import socket
import ssl
import sys
import time
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.stream.binary import GAP, HEADER, BinaryFrameKind
from engine.stream.wire import BINARY, Ack, StartStream, encode_message
from lab.bench.stream_server import TOKEN

CONCURRENT_HANDSHAKES = 50
"""Number of WebSocket handshakes in progress at the same time."""


class StreamLoadConfig(msgspec.Struct, frozen=True):
    """Settings of the load generator."""

    port: int
    pid: int
    """PID of the server, whose CPU time and memory are measured."""
    clients: int
    hz: int
    """The update rate that clients request."""
    warm_s: float
    measure_s: float
    stalled: int = 0
    """Number of clients that read nothing until the others have been measured."""
    starts: bool = True
    """Whether the server uses our protocol and waits for a ``start`` message."""
    acks: bool = False
    """Whether clients send an acknowledgement every second, as the protocol requires."""
    tls: bool = False
    signals: bool = False
    """Whether to send SIGUSR1 to the server at the start and end of a measurement."""
    is_persistent: bool = msgspec.field(name="standing", default=False)
    """Whether to measure repeatedly on request and suspend the server in between.

    This lets several servers be measured on the same core within seconds of each other.
    """


class StreamLoadResult(msgspec.Struct, frozen=True):
    """The results of one load measurement."""

    messages: int
    hz: float
    """Messages per second received by each reading client."""
    cpu_us: float
    """Server CPU time per delivered message, including its core's kernel softirq thread."""
    p50_ms: float
    p99_ms: float
    kb_a_client: float
    """Server memory per client, after all clients were connected and served."""
    rss_mb: float
    grown_mb: float
    """Growth of the server's memory during the measurement."""
    lost: int
    """Number of connections that were lost."""
    in_sync_ms: float = 0.0
    """Longest time that a stalled client needed to get a snapshot after it resumed reading."""
    synced: int = 0
    """Number of stalled clients that received a snapshot."""


class StreamLoadClient:
    """A client socket with its buffer for an incomplete frame."""

    __slots__ = ("gap_ns", "raw", "tail")

    def __init__(self, raw: socket.socket) -> None:
        self.raw = raw
        self.tail = b""
        self.gap_ns = 0

    def take(self, data: bytes, ages: list[int], now_ns: int) -> int:
        """Parse received WebSocket bytes and return the number of complete binary messages.

        The delivery delay of each message, in nanoseconds, is appended to the given list.
        """
        if self.tail:
            data = self.tail + data
        offset, count = 0, 0
        while len(data) - offset >= 14:
            size, start = data[offset + 1], offset + 2
            if size == 126:
                size, start = int.from_bytes(data[start : start + 2], "big"), start + 2
            elif size == 127:
                size, start = int.from_bytes(data[start : start + 8], "big"), start + 8
            if start + size > len(data):
                break
            if data[offset] == 0x82 and size >= HEADER.size:
                count += 1
                kind, _, flags, *_, t_ns = HEADER.unpack_from(data, start)
                ages.append(now_ns - t_ns)
                if kind == BinaryFrameKind.SNAPSHOT and flags & GAP:
                    self.gap_ns = now_ns
            offset = start + size
        self.tail = data[offset:]
        return count


def _start_handshake(
    load: StreamLoadConfig, number: int, context: ssl.SSLContext | None
) -> socket.socket:
    """Open a connection and send the WebSocket handshake request."""
    raw = socket.socket()
    raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if number < load.stalled:
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    raw.connect(("127.0.0.1", load.port))
    if context is not None:
        raw = context.wrap_socket(raw)
    raw.sendall(
        f"GET / HTTP/1.1\r\nHost: 127.0.0.1:{load.port}\r\nUpgrade: websocket\r\n"
        f"Connection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
        f"Sec-WebSocket-Version: 13\r\nAuthorization: Bearer {TOKEN}\r\n".encode()
        + (f"Sec-WebSocket-Protocol: {BINARY}\r\n".encode() if load.starts else b"")
        + b"\r\n"
    )
    return raw


def _finish_handshake(load: StreamLoadConfig, raw: socket.socket, number: int) -> StreamLoadClient:
    """Wait for the WebSocket handshake response on a socket and return the connected client."""
    head = b""
    while b"\r\n\r\n" not in head:
        got = raw.recv(4096)
        if not got:
            raise SystemExit(f"the server closed client {number}: {head[:100]!r}")
        head += got
    client = StreamLoadClient(raw)
    client.tail = head.partition(b"\r\n\r\n")[2]
    if load.starts:
        raw.sendall(_masked(encode_message(StartStream(hz=load.hz))))
    raw.setblocking(False)
    return client


def _masked(payload: bytes) -> bytes:
    """Build a client text frame with an all-zero mask."""
    assert len(payload) < 1 << 16
    size = (
        bytes([0x80 | len(payload)])
        if len(payload) < 126
        else b"\xfe" + len(payload).to_bytes(2, "big")
    )
    return b"\x81" + size + bytes(4) + payload


class StreamClientPool:
    """All load clients, read through epoll as data arrives."""

    def __init__(self, load: StreamLoadConfig) -> None:
        context = None
        if load.tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.load = load
        self.clients: list[StreamLoadClient] = []
        last_progress_s = time.monotonic()
        for first in range(0, load.clients, CONCURRENT_HANDSHAKES):
            numbers = range(first, min(first + CONCURRENT_HANDSHAKES, load.clients))
            # Connect in batches, because sequential handshakes would each wait for both event
            # loops.
            knocking = [_start_handshake(load, number, context) for number in numbers]
            for number, raw in zip(numbers, knocking, strict=True):
                self.clients.append(_finish_handshake(load, raw, number))
            # The server throttles clients that are silent for three seconds, so acknowledge while
            # connecting.
            if load.starts and time.monotonic() - last_progress_s > 1:
                last_progress_s = time.monotonic()
                self.acknowledge()
        self.poll = select.epoll()
        self.by_number = {client.raw.fileno(): client for client in self.clients}
        self.lost = 0
        for client in self.clients[load.stalled :]:
            self.poll.register(client.raw.fileno(), select.EPOLLIN)

    def read(self, seconds: float, ages: list[int]) -> int:
        """Read from all clients for ``seconds`` seconds and return the number of messages."""
        count, end, ack = 0, time.monotonic() + seconds, time.monotonic() + 1
        while (now := time.monotonic()) < end:
            if self.load.acks and now > ack:
                ack += 1
                self.acknowledge()
            for number, _ in self.poll.poll(0.01, 256):
                count += self._read_one(self.by_number[number], ages)
        return count

    def _read_one(self, client: StreamLoadClient, ages: list[int]) -> int:
        count = 0
        while True:
            try:
                data = client.raw.recv(65536)
            except BlockingIOError, ssl.SSLWantReadError:
                return count
            except OSError:
                data = b""
            if not data:
                self.lost += 1
                self.poll.unregister(client.raw.fileno())
                return count
            count += client.take(data, ages, time.monotonic_ns())
            if not self.load.tls:
                return count

    def acknowledge(self) -> None:
        """Send an acknowledgement from every client that is not stalled."""
        ack = _masked(encode_message(Ack(1, 0, 0)))
        for client in self.clients[self.load.stalled :]:
            try:
                client.raw.send(ack)
            except OSError:
                continue

    def wake_stalled(self) -> tuple[int, float]:
        """Make the clients that had stopped reading read again.

        Return how many of them received a fresh state snapshot, and the longest wait for one in milliseconds.
        """
        stalled = self.clients[: self.load.stalled]
        began_ns = time.monotonic_ns()
        for client in stalled:
            self.poll.register(client.raw.fileno(), select.EPOLLIN)
        for _ in range(20):
            self.read(0.1, [])
            if all(client.gap_ns for client in stalled):
                break
        synced = [client.gap_ns - began_ns for client in stalled if client.gap_ns]
        return len(synced), max(synced, default=0) / 1e6


def _softirqs(pid: int) -> list[Path]:
    """Return the ``schedstat`` path of the softirq thread on the server's core, if visible."""
    cores = os.sched_getaffinity(pid)
    if len(cores) > 1:
        return []
    name = f"ksoftirqd/{next(iter(cores))}\n"
    found = []
    for process in Path("/proc").glob("[0-9]*/comm"):
        with suppress(OSError):
            if process.read_text() == name:
                found.append(process.with_name("schedstat"))
    return found


def _cpu_s(load: StreamLoadConfig, softirqs: list[Path]) -> float:
    threads = [*Path(f"/proc/{load.pid}/task").glob("*/schedstat"), *softirqs]
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


def _rss_kb(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * 4


class StreamLoadGenerator:
    """Puts a stream server under load with many clients, and measures its CPU, memory and latency."""

    def __init__(self, load: StreamLoadConfig) -> None:
        """Connect all clients to the server, and read messages until the load is steady."""
        self._load = load
        self._softirqs = _softirqs(load.pid)
        empty_kb = _rss_kb(load.pid)
        self._crowd = StreamClientPool(load)
        self.warm()
        self._full_kb = _rss_kb(load.pid)
        self._kb_a_client = (self._full_kb - empty_kb) / load.clients

    def warm(self) -> None:
        """Read messages until the connections reach a steady state."""
        if self._load.starts:
            self._crowd.acknowledge()
        self._crowd.read(self._load.warm_s, [])
        if self._load.starts:
            self._crowd.acknowledge()  # Enough for a short run; ``acks`` repeats it every second.
            self._crowd.read(min(self._load.warm_s, 0.5), [])

    def measure(self) -> StreamLoadResult:
        """Measure the server's throughput, latency, CPU and memory use under load.

        Afterwards, any clients that were deliberately not reading resume, and their recovery is timed.
        """
        load, crowd = self._load, self._crowd
        ages: list[int] = []
        cpu_s, began = _cpu_s(load, self._softirqs), time.monotonic()
        if load.signals:
            os.kill(load.pid, signal.SIGUSR1)
        messages = crowd.read(load.measure_s, ages)
        if load.signals:
            os.kill(load.pid, signal.SIGUSR1)
        cpu_s = _cpu_s(load, self._softirqs) - cpu_s
        took_s, grown_kb = time.monotonic() - began, _rss_kb(load.pid) - self._full_kb
        synced, in_sync_ms = crowd.wake_stalled() if load.stalled else (0, 0.0)
        ages.sort()
        return StreamLoadResult(
            messages=messages,
            hz=messages / took_s / (load.clients - load.stalled),
            cpu_us=cpu_s / max(messages, 1) * 1e6,
            p50_ms=ages[len(ages) // 2] / 1e6 if ages else 0.0,
            p99_ms=ages[int(len(ages) * 0.99)] / 1e6 if ages else 0.0,
            kb_a_client=self._kb_a_client,
            rss_mb=_rss_kb(load.pid) / 1024,
            grown_mb=grown_kb / 1024,
            lost=crowd.lost,
            in_sync_ms=in_sync_ms,
            synced=synced,
        )

    def measure_awake(self) -> StreamLoadResult:
        """Resume the suspended server, take one measurement, and suspend it again."""
        os.kill(self._load.pid, signal.SIGCONT)
        self.warm()
        found = self.measure()
        os.kill(self._load.pid, signal.SIGSTOP)
        return found


def main(load: StreamLoadConfig) -> None:
    """Generate the load that ``load`` describes and print the measurements."""
    measuring = StreamLoadGenerator(load)
    if not load.is_persistent:
        _print_result(measuring.measure())
        return
    os.kill(load.pid, signal.SIGSTOP)
    sys.stdout.write("\n")
    sys.stdout.flush()
    for _ in sys.stdin:
        _print_result(measuring.measure_awake())
    os.kill(load.pid, signal.SIGKILL)  # The parent of both processes has exited.


def _print_result(found: StreamLoadResult) -> None:
    sys.stdout.write(msgspec.json.encode(found).decode() + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    main(msgspec.json.decode(sys.argv[1], type=StreamLoadConfig))
