"""One request against a server that sends given bytes."""

import socket
import threading

import pytest

from engine.observe.host.effects import RequestTest
from engine.observe.host.http_exchange import PageRequest
from engine.observe.host.http_messages import ExchangeFault
from engine.observe.host.local import LocalHost
from engine.observe.host.sockets import Endpoint

OK = b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n"


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        (b"", (0, b"", ExchangeFault.DROPPED)),
        (b"\0\0\0\4\0\0\0\0\0", (0, b"", ExchangeFault.HTTP2)),
        (b"220 mail\r\n", (0, b"", ExchangeFault.INVALID)),
        (b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK + b"\r\nab", (200, b"ab", None)),
        (OK + b"Content-Length: 3\r\n\r\nab", (200, b"ab", ExchangeFault.CUT_OFF)),
        (OK + b"Content-Length: 6\r\n\r\nabcdef", (200, b"abcd", None)),
        (OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", (200, b"a", None)),
    ],
)
def test_the_reply_shows_how_far_the_exchange_got(sent, expected):
    def answer():
        with server.accept()[0] as client:
            client.recv(4_096)
            client.sendall(sent)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=answer, daemon=True).start()
        endpoint = Endpoint(host="127.0.0.1", port=server.getsockname()[1])
        reply = LocalHost().request_page(
            RequestTest.FRONT_PAGE, PageRequest(endpoint, "/", (), 60, 4)
        )
    assert (reply.status, reply.body, reply.fault) == expected
