"""The scorecard reports the claimed response times over all faults, including the unfixed ones."""

from msgspec.structs import replace

from lab.scorecard.judge import Score, judge
from lab.scorecard.recording import ActionRecord
from lab.scorecard.table import response_time_lines
from tests.unit.scorecard.test_judge import FAULT, INCIDENT, NOTIFICATION, recording


def test_a_fault_that_is_late_or_never_fixed_counts_against_the_claim():
    faults = [
        Score(noticed_after_s=5, explained_after_s=9, recovered_after_s=20),
        Score(noticed_after_s=31, explained_after_s=120),
        Score(),
    ]

    assert list(response_time_lines(faults)) == [
        "Detected within 30 s: 1 of 3 (median 18 s, slowest 31 s, never 1)",
        "Explained by a notification within 120 s: 2 of 3 (median 64 s, slowest 120 s, never 1)",
        "Fixed within 168 s: 1 of 3 (median 20 s, slowest 20 s, never 2)",
    ]


def test_a_fault_is_explained_when_its_last_object_has_been_named():
    scenario = replace(FAULT, explained_by=("disk", "dump"))
    failing = recording((30, "500"), incidents=(INCIDENT,))
    began = failing.visits[0].started_at
    sent = [
        replace(NOTIFICATION, at=began + after_s, headline=text)
        for after_s, text in ((4, "a disk is full"), (12, "a dump fills it"), (20, "the disk"))
    ]

    score = judge(scenario, replace(failing, notifications=tuple(sent)))

    assert (score.explained_after_s, score.recovered_after_s) == (12, None)


def test_a_fix_is_timed_from_the_first_failed_visit_to_the_last():
    played = recording((10, "500"), (30, "ok"), incidents=(INCIDENT,))
    first, *_, last = (it.started_at for it in played.visits if it.failed)

    score = judge(FAULT, replace(played, actions=(ActionRecord(last, FAULT.services[0]),)))

    assert score.recovered_after_s == last - first
