"""An inspection waits for a silent name server only once."""

import errno
import os
import socket
import threading

import pytest

from engine.observe.host import names
from engine.observe.host.local import HOST, remembering_silence


@pytest.fixture
def server(monkeypatch):
    """A name server's socket, behind a C library that waits until the test releases it."""
    released = threading.Event()
    with socket.socket(type=socket.SOCK_DGRAM) as link:
        link.bind(("127.0.0.1", 0))
        link.settimeout(60)
        monkeypatch.setattr(names, "DNS_PORT", link.getsockname()[1])
        monkeypatch.setattr(names.ProcessResolver, "servers", ["127.0.0.1"])
        monkeypatch.setattr(names.ProcessResolver, "obstacle", lambda *_: "")
        monkeypatch.setattr(names, "SLOW_S", 0.01)
        monkeypatch.setattr(names, "_library_lookup", lambda _: released.wait(60) and ("::1",))
        yield link, released
        released.set()


def test_a_silent_server_is_tested_once(server, monkeypatch):
    monkeypatch.setattr(names, "SERVER_TEST_S", 0.05)
    link, _ = server
    with remembering_silence():
        for name in ("first.test", "second.test"):
            with pytest.raises(socket.gaierror) as raised:
                HOST.look_up(name)
            assert raised.value.errno == socket.EAI_AGAIN
    link.sendto(b"end", link.getsockname())
    queries = b"".join(iter(lambda: link.recv(512), b"end"))
    assert (b"first" in queries, b"second" in queries) == (True, False)


def test_a_slow_name_is_awaited_if_the_server_answers_others(server, monkeypatch):
    monkeypatch.setattr(names, "SERVER_TEST_S", 60)
    link, released = server

    def answer():
        query, client = link.recvfrom(512)
        link.sendto(query, client)
        threading.Timer(0.5, released.set).start()

    threading.Thread(target=answer, daemon=True).start()
    with remembering_silence():
        assert HOST.look_up("slow.test") == ("::1",)


@pytest.mark.parametrize(
    ("text", "is_blamed"), [("nameserver 127.0.0.1\n", False), ("search example.test\n", True)]
)
def test_a_file_without_a_server_is_named(server, monkeypatch, text, is_blamed):
    monkeypatch.setattr(names, "regular_text", lambda _: text)
    error = names.ProcessResolver(os.getpid(), None).server_error("127.0.0.1", [], 0.01)
    assert ("/etc/resolv.conf names no server" in error) is is_blamed


def test_a_name_server_that_was_not_asked_is_not_called_silent(monkeypatch):
    def refuse(*_):
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(names, "regular_text", lambda _: "nameserver 127.0.0.1\n")
    monkeypatch.setattr(names, "socket_in_network", refuse)
    assert list(names.ProcessResolver(os.getpid(), None).dns_problems(0.01)) == []
