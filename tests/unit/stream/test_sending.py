"""Sending one frame to many sockets, tested against the real kernel."""

import errno
import os
import socket
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack

import pytest

from engine.stream.sending import SEND_BATCH, send_frame

Pair = tuple[socket.socket, socket.socket]
FRAME = bytes(range(256)) * 16


@pytest.fixture
def connected() -> Generator[Callable[[], Pair]]:
    """Yield a factory of loopback TCP connections, each a non-blocking server socket and a client socket."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))

        def connect() -> Pair:
            client = stack.enter_context(socket.create_connection(listener.getsockname()))
            server = stack.enter_context(listener.accept()[0])
            server.setblocking(False)
            return server, client

        yield connect


def _fill(server: socket.socket, client: socket.socket) -> int:
    """Write until the connection is full and return the number of bytes written."""
    # Fix the buffer sizes. Otherwise the kernel would enlarge them and the connection would no
    # longer be full.
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    server.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    written = 0
    while True:
        try:
            written += server.send(bytes(65536))
        except BlockingIOError:
            return written


def _read(client: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        data += client.recv(size - len(data))
    return data


def _numbers(pairs: Sequence[Pair]) -> list[int]:
    return [server.fileno() for server, _ in pairs]


def test_a_frame_reaches_every_socket_whole(connected: Callable[[], Pair]) -> None:
    pairs = [connected() for _ in range(SEND_BATCH)]

    # Try batches of different sizes.
    for number in range(30):
        crowd = pairs[: 1 + number * 41 % SEND_BATCH]
        frame = bytes((number,)) + FRAME
        assert send_frame(_numbers(crowd), frame) == [len(frame)] * len(crowd)
        assert all(_read(client, len(frame)) == frame for _, client in crowd)


def test_a_send_that_does_not_fit_is_partial_and_does_not_block(
    connected: Callable[[], Pair],
) -> None:
    server, client = connected()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    giant = os.urandom(16 << 20)

    (taken,) = send_frame([server.fileno()], giant)

    assert 0 < taken < len(giant)
    assert _read(client, taken) == giant[:taken]


def test_a_full_socket_takes_nothing(connected: Callable[[], Pair]) -> None:
    server, client = connected()
    written = _fill(server, client)

    assert send_frame([server.fileno()], FRAME) == [-errno.EAGAIN]
    assert _read(client, written) == bytes(written)
    client.setblocking(False)
    with pytest.raises(BlockingIOError):
        client.recv(1)


def test_a_peer_that_has_gone_is_an_error_and_no_signal(connected: Callable[[], Pair]) -> None:
    server, client = connected()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
    client.close()  # This sends a reset, which arrives before the call returns.

    (first,) = send_frame([server.fileno()], FRAME)
    (second,) = send_frame([server.fileno()], FRAME)

    assert first == -errno.ECONNRESET
    assert second == -errno.EPIPE


def test_a_descriptor_that_is_not_an_open_socket_is_an_error() -> None:
    with socket.socket() as unconnected:
        closed = os.dup(unconnected.fileno())
        os.close(closed)
        found = send_frame([closed, unconnected.fileno()], FRAME)

    assert found == [-errno.EBADF, -errno.EPIPE]


def test_each_socket_in_a_mixed_batch_gets_its_own_result(connected: Callable[[], Pair]) -> None:
    pairs = [connected() for _ in range(SEND_BATCH)]
    for number, (server, client) in enumerate(pairs):
        if number % 4 == 1:
            _fill(server, client)
        elif number % 4 == 3:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
            client.close()

    taken = send_frame(_numbers(pairs), FRAME)

    assert taken == [len(FRAME), -errno.EAGAIN, len(FRAME), -errno.ECONNRESET] * (SEND_BATCH // 4)
    assert all(_read(client, len(FRAME)) == FRAME for _, client in pairs[::2])
