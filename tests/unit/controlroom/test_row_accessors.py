"""The UI works with reworded texts."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from controlroom.console.draw.timeline import mark_of
from controlroom.shared import drills, row_accessors
from controlroom.shared.command_signing import OperatorCommandSigner
from controlroom.shared.recording_player import StreamConnection
from controlroom.window.captions import cues
from controlroom.window.scene.incident_timing import compute_incident_timing
from controlroom.window.timeline import TimelineMark
from engine.core.types import Digest
from engine.remediation.actuator.socket_reply import format_refusal, parse_reply
from engine.stream.commands import Operator
from engine.stream.connection import LinkEvent
from engine.stream.state import DrillRow, TimelineEntry
from engine.stream.wire import CommandReply
from tests.cluster_harness import OPERATOR, signer_of
from tests.incident_states import all_states, calm

BYZANTINE_AGENT = "detection-1"


def entry(kind: str, text: str, outcome: str = "", *about: str) -> TimelineEntry:
    return TimelineEntry(1, 1, kind, "diagnosis-1", text, outcome, about)


def test_a_quarantined_agent_is_recognised_regardless_of_the_notice_text() -> None:
    agents = {
        name: replace(row, quarantined=name == BYZANTINE_AGENT)
        for name, row in calm().agents.items()
    }
    state = replace(calm(), agents=agents, notices=("nobody is convicted",))

    assert row_accessors.quarantined_agents(state) == (BYZANTINE_AGENT,)


@pytest.mark.parametrize(
    ("row", "verdict"),
    [
        (entry("assessed", "yes, 0.93", "accept"), "accept"),
        (entry("assessed", "accepting this would be wrong", "reject"), "reject"),
        (entry("noted", "accept it, please"), ""),
    ],
)
def test_a_vote_is_counted_regardless_of_its_text(row: TimelineEntry, verdict: str) -> None:
    assert row_accessors.accepts(row) == (verdict == "accept")


def test_a_vote_is_drawn_regardless_of_its_text() -> None:
    assert mark_of(entry("assessed", "no", "accept")) != mark_of(entry("assessed", "no", "reject"))


@pytest.mark.parametrize(
    ("row", "is_resolved"),
    [
        (entry("closed", "all is back to habit", "recovered"), True),
        (entry("closed", "recovered", "handed over"), False),
        (entry("closed", "", "subsided"), True),
    ],
)
def test_an_end_is_good_regardless_of_its_text(row: TimelineEntry, is_resolved: bool) -> None:
    (cue,) = cues([TimelineMark(0.0, row, "shop/checkout#1")])

    assert (cue.caption.title == "The incident is resolved") == is_resolved


def test_a_caption_names_the_quarantined_agent_regardless_of_the_entry_text() -> None:
    (cue,) = cues(
        [TimelineMark(0.0, entry("convicted", "two tales are signed", "", BYZANTINE_AGENT), "")]
    )

    assert cue.caption.title == f"{BYZANTINE_AGENT} is proven faulty"


@pytest.mark.parametrize(
    ("row", "concerned"),
    [
        (entry("opened", "it does not answer", "", "payments"), True),
        (entry("opened", "not payments but orders", "", "orders"), False),
        (entry("noted", "I look at payments"), True),
    ],
)
def test_an_entry_is_about_a_service_regardless_of_its_text(
    row: TimelineEntry, concerned: bool
) -> None:
    assert row_accessors.concerns(row, "payments") == concerned


def test_suspect_and_target_are_known_regardless_of_cause_and_plan_text() -> None:
    state = next(it for it in all_states() if it.incident is not None and it.incident.plan)
    assert state.incident is not None
    reworded = replace(
        state.incident,
        hypotheses=("a crash of orders",),
        plan="start orders anew",
        suspect="payments",
        target="payments",
    )

    for row in (state.incident, reworded):
        seen = compute_incident_timing(0.0, replace(state, incident=row))
        assert seen is not None
        assert (seen.service, seen.target) == ("payments", "payments")


@pytest.mark.parametrize(
    ("row", "good"),
    [
        (DrillRow(False, last="✖ is only a glyph", passed=True), True),
        (DrillRow(False, last="it was not mended", passed=False), False),
    ],
)
def test_a_drill_is_good_news_regardless_of_its_text(row: DrillRow, good: bool) -> None:
    assert drills.finished_drill(calm(), replace(calm(), drill=row)) == drills.DrillResultMessage(
        row.last, good
    )


class Desk:
    """A fake environment whose operator can sign commands."""

    def operator(self) -> Operator:
        return Operator(OPERATOR, signer_of(OPERATOR), Digest(bytes(32)), 0)

    def link(self, on_event: Callable[[LinkEvent], None]) -> StreamConnection:
        raise NotImplementedError


@pytest.mark.parametrize("what", ["drill", "the drill", "deploy dev", "note"])
def test_a_command_bound_for_the_log_is_reported_whatever_its_name(what: str) -> None:
    hand = OperatorCommandSigner(Desk(), lambda: 1)
    rehearsal = hand.sign(what, lambda by, now_ms: by.drill("quiet", 1, now_ms), 1)
    logged = hand.sign(what, lambda by, now_ms: by.freeze(now_ms), 1)

    assert hand.summarize_reply(CommandReply(rehearsal.id, True)) == (f"{what} sent", True)
    assert hand.summarize_reply(CommandReply(logged.id, True)) == (
        f"{what} sent to the ledger",
        True,
    )


@pytest.mark.parametrize("why", ["frozen by somebody else", "", "not refused"])
def test_a_refusal_is_read_as_one_whatever_its_reason(why: str) -> None:
    assert parse_reply(format_refusal(why)).refused


@pytest.mark.parametrize("line", ["frozen", "thawed", "{}", '{"generation":1}', "not refused"])
def test_what_is_granted_is_no_refusal(line: str) -> None:
    answer = parse_reply(line)

    assert (answer.words, answer.refused) == (line, False)


def test_a_peer_that_exits_before_replying_has_not_answered() -> None:
    with pytest.raises(ConnectionError):
        parse_reply("")
