"""The effect of each toxic on bytes in transit, tested with explicit timestamps."""

import random

import pytest

from chaos.faults.toxics import (
    KINDS,
    ConnectionEnd,
    InvalidToxic,
    ScheduledDelivery,
    Toxic,
    ToxicDirection,
    ToxicPipeline,
)

NOW_S = 100.0
DATA = b"x" * 1_000


def toxics(type_: str, toxicity: float = 1.0, **attributes: int) -> dict[str, Toxic]:
    toxic = Toxic(type_, attributes=attributes, toxicity=toxicity).checked()
    return {toxic.name: toxic}


def make_pipeline() -> ToxicPipeline:
    return ToxicPipeline(random.Random(1))


def test_latency_delays_and_keeps_the_order() -> None:
    slow, link = toxics("latency", latency=300, jitter=200), make_pipeline()

    arrivals = [
        due
        for number in range(50)
        for due in link.take(b"%d " % number, slow, NOW_S + number / 100)
    ]

    assert b"".join(due.data for due in arrivals) == b"".join(b"%d " % n for n in range(50))
    times = [due.at_s for due in arrivals]
    assert times == sorted(set(times))
    assert NOW_S + 0.1 <= times[0] <= NOW_S + 0.5


def test_a_bandwidth_limit_delivers_the_configured_bytes_per_second() -> None:
    arrivals = make_pipeline().take(DATA * 4, toxics("bandwidth", rate=2), NOW_S)

    assert b"".join(due.data for due in arrivals) == DATA * 4
    assert arrivals[-1].at_s == pytest.approx(NOW_S + 2, abs=0.01)
    assert arrivals[0].at_s <= NOW_S + 0.11


def test_a_slicer_cuts_and_loses_nothing() -> None:
    cut = toxics("slicer", average_size=100, size_variation=20, delay=1_000)

    arrivals = make_pipeline().take(DATA, cut, NOW_S)

    assert b"".join(due.data for due in arrivals) == DATA
    assert 8 <= len(arrivals) <= 13
    assert all(80 <= len(due.data) <= 120 for due in arrivals[:-1])


def test_limited_data_ends_the_connection_after_the_last_byte_that_is_allowed() -> None:
    link, limited = make_pipeline(), toxics("limit_data", bytes=1_500)

    arrivals = [*link.take(DATA, limited, NOW_S), *link.take(DATA, limited, NOW_S)]

    assert sum(len(due.data) for due in arrivals) == 1_500
    assert arrivals[-1].end is ConnectionEnd.CLOSE
    assert arrivals[-1].at_s > arrivals[-2].at_s


@pytest.mark.parametrize(
    ("type_", "end"), [("timeout", ConnectionEnd.CLOSE), ("reset_peer", ConnectionEnd.RESET)]
)
def test_a_blocking_toxic_ends_the_connection_on_time(type_: str, end: ConnectionEnd) -> None:
    link, broken = make_pipeline(), toxics(type_, timeout=700)

    assert link.began(broken, NOW_S) == [ScheduledDelivery(NOW_S + 0.7, end=end)]
    assert link.take(DATA, broken, NOW_S) == []
    assert link.lost


def test_a_timeout_of_zero_never_ends() -> None:
    assert make_pipeline().began(toxics("timeout"), NOW_S) == []


def test_an_answer_gets_another_status_and_its_body_stays() -> None:
    answer = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"

    (due,) = make_pipeline().take(answer, toxics("http_status", status=503), NOW_S)
    (more,) = make_pipeline().take(b"more of a body", toxics("http_status"), NOW_S)

    assert due.data == b"HTTP/1.1 503 Failed\r\nContent-Length: 2\r\n\r\nhi"
    assert more.data == b"more of a body"


def test_toxicity_is_the_share_of_connections_and_is_fixed_per_connection() -> None:
    half, chance = toxics("latency", 0.5, latency=10), random.Random(3)
    links = [ToxicPipeline(chance) for _ in range(400)]

    concerned = [bool(link.concerning(half)) for link in links]

    assert 160 < sum(concerned) < 240
    assert [bool(link.concerning(half)) for link in links] == concerned


def test_a_slow_close_holds_the_connection() -> None:
    assert make_pipeline().closing_s(toxics("slow_close", delay=250)) == 0.25


@pytest.mark.parametrize(
    "toxic",
    [
        Toxic("curse"),
        Toxic("latency", attributes={"later": 1}),
        Toxic("latency", attributes={"latency": -1}),
        Toxic("latency", toxicity=1.5),
        Toxic("http_status", attributes={"status": 99}),
    ],
)
def test_an_invalid_toxic_is_rejected(toxic: Toxic) -> None:
    with pytest.raises(InvalidToxic):
        toxic.checked()


def test_every_kind_has_a_name_and_its_attributes() -> None:
    for kind, attributes in KINDS.items():
        checked = Toxic(kind, stream=ToxicDirection.UPSTREAM).checked()
        assert (checked.name, checked.attributes) == (f"{kind}_upstream", attributes)
