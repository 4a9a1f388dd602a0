"""What the window stops showing when it is over."""

from msgspec.structs import replace

from controlroom.window.captions import Caption, Cue, Presenter
from controlroom.window.cards import card_text, incident_card
from controlroom.window.scene.agent_ring import RingAnimation, seats
from engine.stream.state import ScreenState
from tests.window.scene.test_failing_path import INCIDENT, fleet


def test_a_replaced_agent_returns_to_the_ring_and_can_be_quarantined_again() -> None:
    plan, ring = seats([("a", "detection"), ("b", "diagnosis")]), RingAnimation()
    for t_s, quarantined in enumerate(((), ("b",), ("b",), (), ("b",))):
        ring.note(t_s, "a", quarantined)

    assert [ring.quarantine_progress(plan, it + 0.5, still=True)[1] for it in range(5)] == [
        0,
        1,
        1,
        0,
        1,
    ]


def test_a_resolved_incident_makes_room_after_a_while() -> None:
    row = replace(INCIDENT, status="recovered", closed_ms=1_000)
    state = replace(fleet("users>db", ""), incident=row)

    assert "No incident" not in card_text(incident_card(replace(state, at_ms=2_000)))
    later = card_text(incident_card(replace(state, at_ms=60_000)))
    assert "No incident" in later
    assert "db is locked" in later


def test_an_old_caption_does_not_return_after_a_jump() -> None:
    presenter, old = Presenter(), Caption("CLOSED", "The incident is resolved", "", (0, 0, 0))

    for now_s in (0.0, 0.1):
        assert presenter.step(now_s, 100 + now_s, [Cue(1.0, old)], ScreenState()).caption != old
