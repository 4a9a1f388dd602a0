"""Presentation mode: the captions of an incident, and the time allowed to read them."""

import itertools

from controlroom.window.captions import (
    DWELL_S,
    MAX_CAPTION_S,
    SLOWEST_SPEED,
    CaptionStatus,
    Cue,
    Presenter,
    cues,
    pace,
)
from controlroom.window.timeline import Timeline, TimelineMark
from engine.stream.state import ScreenState, TimelineEntry
from tests.incident_states import START_MS, all_states, calm


def timeline_and_cues() -> tuple[Timeline, list[Cue]]:
    timeline = Timeline()
    for state in all_states():
        timeline.show((state.at_ms - START_MS) / 1000, state)
    return timeline, cues(timeline.marks())


def test_captions_cover_an_incident_from_its_detection_to_its_end() -> None:
    _, found = timeline_and_cues()

    assert [cue.caption.eyebrow for cue in found] == [
        "DETECTED", "DIAGNOSED", "PROPOSED", "VOTING", "DECIDED", "CERTIFIED", "ACTED",
        "VERIFYING", "CLOSED",
    ]  # fmt: skip


def test_a_caption_shown_long_enough_is_replaced_by_the_next() -> None:
    timeline, found = timeline_and_cues()
    presenter = Presenter()
    now_s, t_s = 0.0, timeline.first_s
    read: list[tuple[str, float]] = []
    while now_s < 90.0:
        state = timeline.state_at(t_s)
        caption_status = presenter.step(now_s, t_s, found, state)
        if not read or read[-1][0] != caption_status.caption.eyebrow:
            read.append((caption_status.caption.eyebrow, now_s))
        t_s = min(timeline.last_s, t_s + 0.125 * pace(caption_status, state))
        now_s += 0.125

    order = [eyebrow for eyebrow, _ in read if eyebrow not in ("NOW", "INCIDENT", "")]
    assert order == [cue.caption.eyebrow for cue in found]
    for (eyebrow, begun_s), (_, ended_s) in itertools.pairwise(read):
        assert ended_s - begun_s >= DWELL_S or eyebrow not in order


def test_no_caption_appears_before_its_event() -> None:
    timeline, found = timeline_and_cues()
    presenter = Presenter()
    presenter.step(0.0, timeline.first_s, found, calm())

    caption_status = presenter.step(50.0, found[0].at_s - 0.01, found, calm())

    assert caption_status.caption.title == "All services are healthy"


def test_scrubbing_shows_the_caption_of_that_moment() -> None:
    timeline, found = timeline_and_cues()
    presenter = Presenter()
    presenter.step(0.0, timeline.last_s, found, all_states()[-1])

    back = presenter.step(0.1, found[2].at_s, found, all_states()[5])

    assert back.caption == found[2].caption
    assert back.waiting == 0


def test_a_sentence_that_nothing_follows_leaves() -> None:
    timeline, found = timeline_and_cues()
    presenter = Presenter()
    presenter.step(0.0, timeline.last_s, found, all_states()[-1])

    later = presenter.step(MAX_CAPTION_S + 1.0, timeline.last_s, found, all_states()[-1])

    assert later.caption.title == "All services are healthy"


def test_a_recording_is_slowed_down_while_sentences_wait() -> None:
    _, found = timeline_and_cues()
    presenter = Presenter()
    presenter.step(0.0, found[0].at_s, found, calm())
    caption_status = presenter.step(0.1, found[4].at_s, found, all_states()[8])

    assert caption_status.waiting == 4
    assert pace(caption_status, all_states()[8]) == SLOWEST_SPEED


def test_the_caption_matches_the_scene_on_screen() -> None:
    timeline, found = timeline_and_cues()
    presenter = Presenter()
    now_s, t_s = 0.0, timeline.first_s
    late: list[float] = []
    while t_s < timeline.last_s:
        state = timeline.state_at(t_s)
        caption_status = presenter.step(now_s, t_s, found, state)
        late += [t_s - cue.at_s for cue in found if cue.at_s <= t_s][-1:] * bool(
            caption_status.waiting
        )
        t_s = min(timeline.last_s, t_s + 0.125 * pace(caption_status, state))
        now_s += 0.125

    # A queued caption is always recent, so the scene barely runs ahead of its captions.
    assert max(late, default=0.0) < 0.25


def test_a_live_presentation_comes_back_to_the_present() -> None:
    _, found = timeline_and_cues()
    reading = CaptionStatus(found[0].caption, 0, 2.0)

    assert (
        pace(CaptionStatus(found[0].caption, 3, 2.0), all_states()[8], live=True) == SLOWEST_SPEED
    )
    assert pace(reading, all_states()[8], live=True) == 1.0
    assert pace(CaptionStatus(found[-1].caption, 0), calm(), live=True) > 1.0


def test_an_action_that_was_not_done_is_not_captioned_as_done() -> None:
    def caption_for(outcome: str) -> str:
        entry = TimelineEntry(0, 1, "acted", "actuator", "step 1", outcome)
        return cues([TimelineMark(1.0, entry, "shop/checkout#1")])[0].caption.title

    assert "runs the fix" in caption_for("done")
    assert "could not" in caption_for("not-done")
    assert "It is unknown" in caption_for("unknown")


def test_a_quarantine_gets_a_caption_and_unknown_kinds_do_not() -> None:
    def mark(kind: str, text: str) -> TimelineMark:
        entry = TimelineEntry(0, 1, kind, "council", text, about=("detection-1",))
        return TimelineMark(1.0, entry, "shop/checkout#1")

    (cue,) = cues([mark("noted", "hello"), mark("convicted", "detection-1: two PREPAREs")])

    assert cue.caption.title == "detection-1 is proven faulty"


def test_before_anything_is_known_it_waits() -> None:
    caption_status = Presenter().step(0.0, 0.0, [], ScreenState())

    assert caption_status.caption.title == "Waiting for an engine"
