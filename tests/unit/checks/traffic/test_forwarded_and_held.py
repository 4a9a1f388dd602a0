"""Clients behind several proxies, and requests that a server holds on purpose."""

import pytest

from engine.observe.checks.traffic.clients import ClientResolver
from engine.observe.checks.traffic.formats import parse_common
from engine.observe.checks.traffic.routes import is_long_poll


@pytest.mark.parametrize(
    ("peer", "forwarded", "expected"),
    [
        ("198.51.100.N", "203.0.113.1", 1),
        ("10.0.0.N", "203.0.113.1", 1),
        ("10.0.0.1", "203.0.113.1, 104.16.0.N", 1),
        ("198.51.100.1", "203.0.113.N", 1),
        ("198.51.100.N", "203.0.113.N", 5),
        ("198.51.100.N", "127.0.0.1", 5),
    ],
)
def test_neither_a_cdn_nor_a_forged_header_multiplies_a_client(peer, forwarded, expected):
    line = f'{peer} - - [01/Jan/2026:00:00:00 +0000] "GET / HTTP/1.1" 503 1 "-" "a" "{forwarded}"'
    requests = (parse_common(line.replace("N", it)) for it in "12345")
    assert len(set(map(ClientResolver().claimed_client_of, requests))) == expected


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ("/hub/poll?transport=longPolling&id=1", True), ("/longpolling/poll", True),
        ("/chat/123/abc/xhr?t=1", True), ("/db/_changes?feed=longpoll", True),
        ("/poll/7", False), ("/search?q=/sse", False), ("/order?transport=ship", False),
    ],
)  # fmt: skip
def test_a_protocol_that_waits_for_events_is_not_slow(target, expected):
    assert is_long_poll(target, 30_000) is expected
