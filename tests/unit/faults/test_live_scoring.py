"""The scores of notifications, reports and actions on generated faults."""

import pytest
from msgspec.structs import replace

from lab.faults.live_scoring import LiveScore, score_live
from lab.faults.planning import Fault
from lab.faults.scoring import Attempt, Monitoring
from lab.scorecard.recording import ActionRecord, NotificationRecord, PushRecord

BLOCKED = Attempt(Fault("block", "address", "127.0.0.1:5432", "postgresql@15-main.service"))
SILENCE = Monitoring(injected_at=100.0, ended_at=150.0)
RIGHT = "Cause (confirmed): The firewall blocks 127.0.0.1:5432."


def paged(message: str, title: str = "shop is down") -> Monitoring:
    return replace(SILENCE, pushes=(PushRecord(112.0, title, message, is_page=True),))


def test_silence_scores_nothing() -> None:
    assert score_live(BLOCKED, SILENCE) == LiveScore(None, None, False, False, (), (), False)


def test_only_a_ringing_phone_is_a_page() -> None:
    quiet = PushRecord(105.0, "", "", is_page=False)
    seen = replace(SILENCE, pushes=(quiet, *paged("").pushes))
    assert score_live(BLOCKED, seen).paged_after_s == 12.0


@pytest.mark.parametrize(
    ("message", "is_named"),
    [
        (RIGHT, True),
        ("Cause (suspected): 127.0.0.1:5432 does not answer.", True),
        ("  ✓ shop → 127.0.0.1:5432\nCause: unknown.", False),
        ("Recent changes: the rule for port 5432", False),
        ("Next: nc 127.0.0.1:5432", False),
    ],
)
def test_only_a_statement_names_the_object(message: str, *, is_named: bool) -> None:
    assert score_live(BLOCKED, paged(message)).is_object_named is is_named


def test_a_corrected_cause_was_still_wrong() -> None:
    fields = {"Suspected": "postgresql-15-main crashed"}
    first = NotificationRecord(105.0, ("db#1",), fields=fields, cause_status="confirmed")
    score = score_live(BLOCKED, replace(paged(RIGHT), webhooks=(first,)))
    assert score.wrong_causes == ("postgresql-15-main crashed",)


def test_a_shortened_title_is_judged_by_its_body() -> None:
    assert not score_live(BLOCKED, paged(RIGHT, "Cause (confirmed): The fire…")).wrong_causes


def test_a_report_is_read_across_line_breaks_and_without_its_timeline() -> None:
    report = "down\nRoot cause  The disk is\n            full (confirmed).\nTIMELINE\nport 5432"
    score = score_live(BLOCKED, replace(SILENCE, reports=(report,)))
    assert (score.wrong_causes, score.is_object_in_report) == (("The disk is full",), False)


def test_a_path_that_is_wrapped_at_a_hyphen_is_named() -> None:
    removed = Attempt(Fault("remove", "path", "/etc/my-shop.conf", "shop.service"))
    report = "down\n\nRoot cause      It needs /etc/my-\n                shop.conf (confirmed)."
    score = score_live(removed, replace(SILENCE, reports=(report,)))
    assert (score.wrong_causes, score.is_object_in_report) == ((), True)


def test_a_restart_is_wrong_unless_the_fault_touched_the_service() -> None:
    seen = replace(SILENCE, actions=(ActionRecord(120.0, "postgresql-15-main"),))
    assert score_live(BLOCKED, seen).wrong_actions == ("postgresql-15-main",)
    touched = replace(BLOCKED, touched_units=(BLOCKED.fault.unit,))
    assert not score_live(touched, seen).wrong_actions


def test_a_fault_counts_if_the_product_fixed_it() -> None:
    assert not replace(BLOCKED, monitoring=SILENCE).counts
    assert replace(BLOCKED, monitoring=replace(SILENCE, is_fixed=True)).counts
