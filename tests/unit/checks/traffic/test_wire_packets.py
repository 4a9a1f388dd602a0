"""The parser of packets, the pairing of requests with responses, and the choice of the sampling."""

import math
import random
import struct
from ipaddress import ip_address

import msgspec
import pytest

from engine.observe.checks.traffic.routes import is_long_poll
from engine.observe.checks.traffic.wire.attempts import Attempts, Observation
from engine.observe.checks.traffic.wire.exchanges import MAX_OPEN, Exchanges
from engine.observe.checks.traffic.wire.hops import PACKETS_PER_S, Hop, sampling
from engine.observe.checks.traffic.wire.packets import Segment, parse_packets
from engine.observe.checks.traffic.wire.socket_filter import ACK, FIN, RST, TLS_RECORD

GET = b"GET /cart HTTP/1.1\r\nHost: Shop.test:8080\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\n\r\n"
VISITOR = "203.0.113.9"


def packet(
    payload,
    at_ms,
    *,
    is_outgoing=False,
    flags=ACK,
    number=7,
    client="10.0.0.2",
    port=4000,
    server_port=80,
):
    server = "fd00::1" if ":" in client else "10.0.0.1"
    ends = [(ip_address(client).packed, port), (ip_address(server).packed, server_port)]
    (source, from_port), (target, to_port) = reversed(ends) if is_outgoing else ends
    numbers = (number, 99) if is_outgoing else (99, number)
    tcp = struct.pack("!HHIIBB6x", from_port, to_port, *numbers, 0x50, flags) + payload
    if ":" in client:
        head = struct.pack("!B3xHBB", 0x60, len(tcp), 6, 64)
    else:
        head = struct.pack("!BxH5xB2x", 0x45, 20 + len(tcp), 6)
    stamp = struct.pack("qq", *divmod(at_ms * 1_000, 1_000_000))
    return head + source + target + tcp, stamp, is_outgoing


def reply(payload, at_ms, **options):
    return packet(payload, at_ms, is_outgoing=True, **options)


def ended(*packets):
    return list(filter(None, map(Exchanges().add, parse_packets(list(packets)))))


def outcomes(*packets):
    return [(it.status, it.duration_ms) for it in ended(*packets)]


@pytest.mark.parametrize("client", ["10.0.0.2", "fd00::2"])
def test_a_response_ends_its_request(client):
    (request,) = ended(packet(GET, 0, client=client), reply(OK, 1_250, client=client))
    assert (request.method, request.target, request.host) == ("GET", "/cart", "shop.test")
    assert (request.status, request.duration_ms, request.client) == (200, 1_250, client)


def test_no_query_cookie_or_body_leaves_the_parser():
    head = b"POST /pay?token=hunter2 HTTP/1.1\r\nCookie: id=hunter2\r\nAuthorization: hunter2\r\n"
    (segment,) = parse_packets([packet(head + b"\r\nhunter2\r\nHost: hunter2\r\n", 0)])
    assert segment.request.target == "/pay"
    assert b"hunter2" not in msgspec.msgpack.encode(segment)


@pytest.mark.parametrize("query", ["key=hunter2&timeout=30&x=1", "key=hunter2&transport=polling"])
def test_a_long_poll_is_still_recognised(query):
    (segment,) = parse_packets([packet(f"GET /events?{query} HTTP/1.1\r\n".encode(), 0)])
    assert is_long_poll(segment.request.target, 30_000)
    assert "hunter2" not in segment.request.target


def test_repeated_packets_count_once():
    packets = packet(GET, 0), packet(GET, 200), reply(OK, 300), reply(OK, 301)
    assert outcomes(*packets) == [(200, 300)]


def test_an_interim_response_is_not_the_result():
    interim = b"HTTP/1.1 100 Continue\r\n\r\n"
    final = reply(b"HTTP/1.1 500 Oops\r\n", 80, number=7 + len(interim))
    assert outcomes(packet(GET, 0), reply(interim, 1), final) == [(500, 80)]


def test_a_final_response_is_found_in_the_packet_of_an_interim_one():
    both = b"HTTP/1.1 100 Continue\r\n\r\n" + OK
    closes = reply(b"", 5_000, flags=FIN | ACK, number=7 + len(both))
    assert outcomes(packet(GET, 0), reply(both, 3), closes) == [(200, 3)]


def test_a_final_response_is_found_after_an_interim_one_of_several_packets():
    start = b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>"
    assert outcomes(packet(GET, 0), reply(start, 1), reply(OK, 80, number=3_000)) == [(200, 80)]


def test_a_server_that_closes_without_a_response_has_failed():
    assert outcomes(packet(GET, 0), reply(b"", 40, flags=FIN | ACK)) == [(502, 40)]


def test_a_client_that_gives_up_is_counted_before_the_server_responds():
    gives_up = packet(b"", 5_000, flags=FIN | ACK)
    assert outcomes(packet(GET, 0), gives_up) == [(499, 5_000)]
    assert outcomes(packet(GET, 0), gives_up, reply(OK, 9_000)) == [(499, 5_000)]


def test_a_client_that_only_closes_its_sending_side_gets_its_response():
    packets = packet(GET, 0), packet(b"", 1, flags=FIN | ACK), reply(OK, 2_000)
    assert outcomes(*packets) == [(200, 2_000)]


def test_a_lost_response_causes_no_failure():
    closes = packet(b"", 60_000, flags=FIN | ACK, number=500)
    assert outcomes(packet(GET, 0), closes, reply(b"", 60_001, flags=FIN | ACK, number=500)) == []


def test_packets_without_a_connection_cause_no_failure():
    request, leaves = packet(GET, 0, client=VISITOR), packet(b"", 3_000, flags=FIN, client=VISITOR)
    assert outcomes(request, reply(b"", 1, flags=RST, client=VISITOR), leaves) == []
    assert outcomes(request, leaves) == []
    assert outcomes(request, leaves, reply(OK, 4_000, client=VISITOR)) == [(499, 3_000)]


def test_the_oldest_unanswered_request_makes_room():
    requests = [packet(GET, 0, port=1 + it) for it in range(MAX_OPEN + 1)]
    assert outcomes(*requests, reply(OK, 1, port=1), reply(OK, 2, port=2)) == [(200, 2)]


def visitors_statuses(*packets):
    """Return what counts for a proxy on port 443, whose backend is on port 80."""
    attempts, exchanges = Attempts(), Exchanges()
    observations = [
        Observation(it, Hop("proxy", is_encrypted=it.port == 443), exchanges.add(it), 1)
        for it in parse_packets(list(packets))
    ]
    counted = attempts.add(observations, (), math.inf) + attempts.add((), (), math.inf)
    return [request.status for request, _ in counted]


def test_a_refusal_fails_only_the_visitor_whose_reply_follows():
    visitor = {"client": VISITOR, "server_port": 443}
    asks, refusal = packet(TLS_RECORD, 1, **visitor), reply(b"", 2, flags=RST | ACK, number=0)
    record = reply(TLS_RECORD, 3, **visitor)
    assert visitors_statuses(asks, refusal, record, record) == [502]
    assert visitors_statuses(asks, refusal) == []
    assert visitors_statuses(refusal, packet(TLS_RECORD, 3, **visitor), record) == []
    served = packet(GET, 4), reply(OK, 5), reply(TLS_RECORD, 6, number=500, **visitor)
    assert visitors_statuses(asks, refusal, record, *served) == [200]


def test_a_retransmitted_session_ticket_is_no_reply():
    visitor = {"client": VISITOR, "server_port": 443}
    asks, ticket = packet(TLS_RECORD, 1, **visitor), reply(TLS_RECORD, 2, **visitor)
    refusal = reply(b"", 3, flags=RST | ACK, number=0)
    assert visitors_statuses(asks, ticket, refusal, reply(TLS_RECORD, 4, **visitor)) == []


def test_damaged_packets_give_valid_segments():
    rng, exchanges, statuses = random.Random(0), Exchanges(), set()
    forwarded = GET.replace(b"\r\n", b"\r\nX-Forwarded-For: 1.2.3.4\r\nUser-Agent: a\r\n", 1)
    seeds = [
        packet(forwarded, 0),
        reply(OK, 9),
        packet(GET, 0, client="::2"),
        reply(b"", 9, flags=17),
        reply(b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n" + OK, 9),
    ]
    decode = msgspec.msgpack.Decoder(list[Segment]).decode
    for _ in range(20_000):
        data, stamp, is_outgoing = rng.choice(seeds)
        damaged = bytearray(data[: rng.choice((len(data), rng.randrange(1, len(data))))])
        for _ in range(rng.randrange(4)):
            at = rng.randrange(len(damaged))
            damaged[at : at + 1] = rng.randbytes(rng.choice((1, 1, 1, 2, 300)))
        parsed = parse_packets([(bytes(damaged), stamp, is_outgoing)])
        for segment in decode(msgspec.msgpack.encode(parsed)):
            if request := exchanges.add(segment):
                statuses.add(request.status)
    assert {200, 502} <= statuses <= set(range(101, 600))


def test_a_busy_service_is_sampled_and_a_quiet_one_is_not():
    chosen = sampling({"busy": 40_000, "quiet": 90}, {})
    assert chosen["quiet"] == 1
    assert PACKETS_PER_S / 2 < 40_000 / chosen["busy"] <= PACKETS_PER_S
    assert sampling({"busy": 35_000}, chosen) == {"busy": chosen["busy"]}
    assert sampling({"busy": 0}, chosen) == {"busy": chosen["busy"] // 2}
