"""The columns that timeline entries have gained, in new entries and in older snapshots."""

import msgspec

from engine.consensus.ledger.replay import Replay
from engine.core.types import ExternalNoteAdded
from engine.reports.incidents.views.timelines import IncidentTimelines
from tests.cluster_harness import CHECKOUT, OPERATOR, ClusterHarness
from tests.laws.test_snapshots import entries_of


def timelines_with_notes(*notes):
    harness = ClusterHarness()
    harness.open()
    for text, person in notes:
        harness.submit(
            OPERATOR, ExternalNoteAdded(harness.command(), CHECKOUT, text, person, "Slack")
        )
    replay = Replay(harness.new_state_machine())
    timelines = IncidentTimelines(replay.state_machine)
    for entry in entries_of(harness):
        timelines.ordered(entry, replay.apply(entry), entry.sequence_number)
    return timelines, replay.state_machine


def test_a_colon_in_a_note_or_a_name_does_not_change_its_author():
    timelines, _ = timelines_with_notes(("cause: the disk", ""), ("on it", "On call: Eve"))
    assert [it.note for it in timelines.timeline(CHECKOUT) if it.note] == [
        (OPERATOR, "cause: the disk"),
        ("On call: Eve (Slack)", "on it"),
    ]


def without_new_columns(value):
    if isinstance(value, dict):
        return {key: it for key, it in value.items() if key not in ("title", "note")}
    if isinstance(value, list):
        return [without_new_columns(it) for it in value]
    return value


def test_a_snapshot_from_before_these_columns_is_still_used():
    timelines, machine = timelines_with_notes(("on it", "Eve"))
    older = without_new_columns(msgspec.msgpack.decode(timelines.state()))

    restored = IncidentTimelines(machine)
    restored.resume(msgspec.msgpack.encode(older))

    last = restored.timeline(CHECKOUT)[-1]
    assert (last.text, last.note) == ("Eve (Slack): on it", ("Eve (Slack)", "on it"))
