"""A place's word counts for its own services, at the time when it was said, and once."""

import pytest
from msgspec.structs import replace

from engine.agents.detecting_window import window_of
from engine.agents.firsthand import is_relayed_only
from engine.consensus.cluster.effective_policy import Amendments, Posted
from engine.consensus.cluster.epoch_config import Charter
from engine.consensus.cluster.fleet_manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    Objective,
    ServiceSpec,
    ServiceStatus,
)
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import Post
from engine.server.nodes.reports import (
    Clocks,
    Report,
    in_frames,
    read_report,
    signed_report,
    told,
    without_moved,
)
from engine.telemetry.records import Point
from engine.telemetry.samples import HealthAnswer, HealthSeen, LinkSeen, Missed, StatusSeen
from tests.court import charter_with

KEY = Ed25519Signer.from_seed(bytes(32))
FLEET = Manifest(
    "shop",
    Objective("customers", 990, 1_000, 5_000),
    (ServiceSpec("front", "http", "1"), ServiceSpec("stock", "http", "1", place="db1")),
)


@pytest.fixture
def charter() -> Charter:
    posts = {"db1": Posted(Post.HANDS, KEY.public_key)}
    return charter_with(Amendments(posts=posts, places={"db1": "db1"}))


def said(charter: Charter, **but: object) -> Report:
    seen = (
        StatusSeen(
            5_000, FleetStatus(tuple(ServiceStatus(it, True, None) for it in ("front", "stock")))
        ),
        HealthSeen(5_000, "front", HealthAnswer.SILENT),
        HealthSeen(5_000, "stock", HealthAnswer.WELL),
        Missed(5_000, "status"),
    )
    points = (Point(5.0, "stock", "cpu", 1.0), Point(5.0, "front", "cpu", 1.0))
    return replace(Report(charter.cluster, "db1", 5_100, in_frames(seen), points), **but)


def test_what_is_said_of_others_services_is_left_out(charter: Charter) -> None:
    report = read_report(signed_report(said(charter), KEY), charter, Ed25519Verifier())

    seen, records = told(report, charter, FLEET, 2_000)

    assert [type(it) for it in seen] == [StatusSeen, HealthSeen]
    assert [it.name for it in seen[0].status.services] == ["stock"]
    assert {it.at_ms for it in seen} == {7_000}
    assert [(it.service, it.t) for it in records] == [("stock", 7.0)]


def test_what_is_left_of_a_service_that_was_moved_says_nothing_of_it() -> None:
    names = ("front", "stock", "newcomer")
    both = StatusSeen(1, FleetStatus(tuple(ServiceStatus(it, False, None) for it in names)))

    def known(place: str) -> list[str]:
        return [it.name for it in without_moved(both, FLEET, place).status.services]

    assert known("") == ["front", "newcomer"]
    assert known("db1") == ["stock", "newcomer"]


def test_no_place_has_a_service_elsewhere_repaired_by_its_word_alone(charter: Charter) -> None:
    fleet = replace(FLEET, call=(CallSpec("stock", "front"),))
    window = window_of(fleet, awaits_all=False)
    for second in range(400):
        now_ms, failed = 1_000_000 + 1_000 * second, 10 * max(0, second - 340)
        calls = in_frames([LinkSeen(now_ms, "stock", "front", 10 * second, failed)])
        report = said(charter, seen=calls, points=(), said_ms=now_ms)
        for it in told(report, charter, fleet, 0)[0]:
            window.add(it)

    assert is_relayed_only(window, ["front"], now_ms)


def test_nothing_was_seen_later_than_it_was_said(charter: Charter) -> None:
    seen = in_frames([HealthSeen(10**15, "stock", HealthAnswer.SILENT)])
    report = said(charter, seen=seen, points=(Point(1e12, "stock", "cpu", 1.0),))

    (health,), (point,) = told(report, charter, FLEET, 2_000)

    assert (health.at_ms, point.t) == (7_100, 7.1)


@pytest.mark.parametrize(
    ("but", "why"),
    [({"author": "db2"}, "no place"), ({"cluster": bytes(32)}, "no place"), ({}, "verify")],
)
def test_whoever_holds_another_key_is_not_heard(
    charter: Charter, but: dict[str, object], why: str
) -> None:
    signer = KEY if but else Ed25519Signer.from_seed(bytes([1]) * 32)

    with pytest.raises(Malformed, match=why):
        read_report(signed_report(said(charter, **but), signer), charter, Ed25519Verifier())


def test_a_report_is_heard_once_and_its_clock_may_be_wrong(charter: Charter) -> None:
    clocks, report = Clocks(), said(charter)

    assert clocks.is_new(report)
    assert not clocks.is_new(report)
    assert clocks.behind_ms(report, 6_000) == 900
    late = said(charter, said_ms=6_100)
    assert clocks.behind_ms(late, 7_500) == 900
    assert clocks.behind_ms(said(charter, said_ms=100), 8_000) == 7_900
