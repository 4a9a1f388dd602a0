"""The limit on the size of a store's responses."""

import socket
import threading
from contextlib import suppress

import pytest

from engine.integrations.mysql.read.connection import MysqlConnection
from engine.integrations.postgres.read.connection import PostgresConnection
from engine.integrations.redis.read.connection import RedisConnection
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host import sockets
from engine.observe.host.sockets import Endpoint, open_socket

LIMIT = 1 << 20


@pytest.fixture
def listener(monkeypatch):
    monkeypatch.setattr(sockets, "MAX_RESPONSE_BYTES", LIMIT)
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server, Endpoint(host="127.0.0.1", port=server.getsockname()[1])


@pytest.mark.parametrize(
    ("kind", "driver", "header"),
    [
        (StoreType.REDIS, RedisConnection, b"$900000000\r\n"),
        (StoreType.MYSQL, MysqlConnection, b"\xff\xff\xff\0"),
        (StoreType.POSTGRES, PostgresConnection, b"NN\x01\0\0\0"),
    ],
)
def test_an_oversized_response_is_an_error(listener, kind, driver, header):
    server, endpoint = listener

    def flood():
        with suppress(OSError), server.accept()[0] as client:
            client.sendall(header + bytes(4 * LIMIT))
            while client.recv(4_096):
                pass

    threading.Thread(target=flood, daemon=True).start()
    access = StoreAccess(
        service="db", type=kind, config=DatastoreConfig(), server=None, endpoints=(endpoint,)
    )
    with pytest.raises(StoreError, match="exceeds 1 MiB"):
        driver(access, Login(endpoint=endpoint))


def test_the_limit_applies_to_each_response(listener):
    server, endpoint = listener
    with open_socket(endpoint, 30) as opened, server.accept()[0] as client:
        for _ in range(2 * LIMIT // 4_096):
            opened.sendall(b"?")
            client.sendall(bytes(4_096))
            assert opened.recv(4_096)
