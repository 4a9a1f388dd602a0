"""How slow clients are handled, and what a reconnecting client receives."""

import pytest

from engine.stream.pace import ClientPace, PaceDecision, TokenBucket, rate_class_for
from engine.stream.publication import NO_STATE, STATE_RING_SIZE, Cursor, EventRing, Publication
from engine.stream.state import ScreenState
from engine.stream.wire import (
    BINARY,
    JSON,
    Delta,
    Lane,
    LaneEvent,
    ResumePosition,
    decode_from_server,
)
from tests.incident_states import all_states
from tests.unit.stream.frames import messages_in

NOTE = LaneEvent(Lane.TIMELINE, "shop/checkout#1", timeline=all_states()[-1].timeline[0])
LANES = (Lane.TIMELINE,)


@pytest.mark.parametrize(
    ("requested", "given"), [(60, 60), (59, 20), (20, 20), (7, 5), (1, 1), (0, 1)]
)
def test_a_client_gets_the_fastest_class_that_it_can_take(requested: int, given: int) -> None:
    assert rate_class_for(requested) == given


def test_a_stalled_client_is_demoted_then_evicted() -> None:
    pace = ClientPace(20, 0.0)
    verdicts = {at: pace.stalled(at) for at in (1.0, 2.0, 3.1, 5.2, 7.3, 11.2)}

    assert verdicts[2.0] is PaceDecision.KEEP
    assert verdicts[3.1] is PaceDecision.DEMOTED
    assert verdicts[5.2] is PaceDecision.DEMOTED
    assert verdicts[11.2] is PaceDecision.EVICT
    assert pace.hz == 1


def test_too_many_demotions_in_a_minute_end_a_client() -> None:
    pace = ClientPace(60, 0.0)
    verdicts = []
    for began in (0.0, 4.0, 8.0, 12.0):
        pace.acked = began
        pace.stalled(began)
        verdicts.append(pace.stalled(began + 2.5))
        pace.drained(began + 2.6)

    assert verdicts[-1] is PaceDecision.EVICT


def test_a_client_that_keeps_up_again_gets_its_rate_back() -> None:
    pace = ClientPace(20, 0.0)
    pace.stalled(0.0)
    assert pace.stalled(2.5) is PaceDecision.DEMOTED
    pace.acked = 40.0

    assert pace.drained(30.0) is PaceDecision.KEEP
    assert pace.drained(33.0) is PaceDecision.PROMOTED
    assert pace.hz == 20


def test_a_client_that_never_acknowledges_is_demoted_but_not_evicted() -> None:
    pace = ClientPace(20, 0.0)
    verdicts = [pace.drained(at / 2) for at in range(200)]

    assert verdicts.count(PaceDecision.DEMOTED) == 2
    assert PaceDecision.EVICT not in verdicts
    assert pace.hz == 1


def test_a_client_is_not_penalised_for_time_when_the_hub_could_not_read() -> None:
    silent, stalled = ClientPace(20, 0.0), ClientPace(20, 0.0)
    stalled.stalled(0.0)
    for pace in (silent, stalled):
        pace.reset(60.0)

    assert silent.drained(62.0) is PaceDecision.KEEP
    assert silent.drained(63.5) is PaceDecision.DEMOTED
    assert stalled.stalled(61.0) is PaceDecision.KEEP
    assert stalled.stalled(62.5) is PaceDecision.DEMOTED


def test_a_bucket_lets_a_burst_through_and_then_a_rate() -> None:
    bucket = TokenBucket(2, 3, 0.0)

    assert [bucket.take(0.0) for _ in range(4)] == [True, True, True, False]
    assert bucket.take(0.6)
    assert not bucket.take(0.7)


# --- states --------------------------------------------------------------------------------------


def _publication() -> Publication:
    publication = Publication(7)
    for number, frame in enumerate(all_states()):
        publication.offer(frame)
        assert publication.commit(number, number)
    return publication


@pytest.mark.parametrize("form", [BINARY, JSON])
@pytest.mark.parametrize("seq", range(1, 15))
def test_a_client_that_reconnects_in_time_gets_one_merged_delta(form: str, seq: int) -> None:
    publication = _publication()
    cursor = publication.cursor(ResumePosition(7, seq))

    frames, after = publication.bundle(form, (), cursor)
    (message,) = messages_in(frames, all_states()[seq - 1], 7, seq)

    assert message == publication.current
    assert after == Cursor(publication.current.seq, 0)


def test_an_update_needed_by_two_clients_is_encoded_once() -> None:
    publication = _publication()
    first, second = (publication.cursor(ResumePosition(7, 3)) for _ in range(2))

    assert publication.bundle(BINARY, (), first) is publication.bundle(BINARY, (), second)
    assert publication.encoded == 1


@pytest.mark.parametrize(
    "resume",
    [
        None,
        ResumePosition(6, 3),
        ResumePosition(7, 99),
        ResumePosition(7, 0),
        ResumePosition(7, -5),
    ],
)
def test_a_client_without_state_from_this_epoch_gets_a_snapshot(
    resume: ResumePosition | None,
) -> None:
    assert _publication().cursor(resume).seq == NO_STATE


def test_a_client_whose_state_has_left_the_ring_gets_a_snapshot() -> None:
    publication = Publication(7)
    for number in range(1, STATE_RING_SIZE + 10):
        publication.offer(ScreenState(at_ms=number))
        assert publication.commit(number, number)
    frame, _ = publication.bundle(JSON, (), publication.cursor(ResumePosition(7, 3)))

    assert not isinstance(decode_from_server(frame[frame.index(b"{") :]), Delta)


def test_a_state_that_differs_only_in_time_waits_for_the_heartbeat() -> None:
    publication = Publication(7)
    publication.offer(ScreenState(at_ms=1))
    assert publication.commit(0.0, 0)
    publication.offer(ScreenState(at_ms=2))

    assert not publication.commit(0.5, 0)
    assert publication.commit(1.0, 0)


# --- events --------------------------------------------------------------------------------------


def test_the_ring_counts_what_has_left_it() -> None:
    ring = EventRing(size=3)
    ring.extend([NOTE] * 5)

    assert (ring.first, ring.last) == (3, 5)
    assert ring.after(3, 10) == [NOTE, NOTE]


@pytest.mark.parametrize("form", [BINARY, JSON])
def test_every_event_arrives_once_and_in_order_however_many_there_are(form: str) -> None:
    publication = _publication()
    cursor = publication.cursor(None)
    batch = LaneEvent(Lane.LEDGER, ledger=all_states()[-1].ledger[0])
    publication.happened([NOTE, batch] * 700)

    events: list[LaneEvent] = []
    while not publication.is_current(cursor, LANES):
        frames, cursor = publication.bundle(form, LANES, cursor)
        for message in messages_in(frames):
            events += getattr(message, "events", ())

    assert events == [NOTE] * 700
    assert cursor.eseq == 1400


def test_events_that_left_the_ring_before_a_reconnect_are_reported_as_lost() -> None:
    publication = _publication()
    publication.events = EventRing(size=10)
    publication.happened([NOTE] * 25)
    cursor = publication.cursor(ResumePosition(7, 0, 4))

    bundle, after = publication.bundle(JSON, LANES, cursor)

    assert b'"op":"events_lost","first":5,"last":15' in bundle
    assert after.eseq == 25
