"""The report of what the swarm would have done, compared with what actually happened."""

import argparse

import msgspec
import pytest

from engine.cli.incident.report import format_markdown, format_text, since_ms
from engine.consensus.cluster.policy import DRILL_RULES, Automation, Rules
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    AutomationFrozen,
    AutomationUnfrozen,
    FaultKind,
    Hypothesis,
    IncidentDiagnosed,
    NoteAdded,
    OutcomeKind,
    Policy,
)
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.state_history import StateHistory, read_process_changes
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.reports.incidents.views.report import (
    IncidentReportBuilder,
    ProcessChange,
    actual_outcome,
    tally_plan_accuracy,
)
from engine.stream.state import Health, ScreenState, ServiceRow
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    restart,
    roll_back,
)

OBSERVE = Rules(automation=Automation(Policy.OBSERVE, Policy.OBSERVE, Policy.OBSERVE))
RESOURCES = {PAYMENTS: Supervisord("/s", "pay")}
BEGAN_MS = 1_800_000_000_000
EARLIER = ProcessChange(BEGAN_MS - 5_000, PAYMENTS, 4711, "1.1.0")
HOSTILE = "\x1b[31mdisk *full* | <b>"


class ReportedCluster(ClusterHarness):
    """A test cluster whose log feeds a report, at one entry per second."""

    def __post_init__(self):
        super().__post_init__()
        self.accounts = IncidentReportBuilder(self.state_machine, RESOURCES)
        self.now_ms = BEGAN_MS

    def submit(self, author, *operations):
        events = super().submit(author, *operations)
        self.now_ms += 1_000
        self.accounts.ordered(events, self.now_ms)
        return events

    @property
    def account(self):
        (account,) = self.accounts.since(0)
        return account


def observed(plan=None):
    harness = ReportedCluster(OBSERVE)
    harness.open()
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 970),))
    )
    harness.propose(plan or restart())
    harness.accept(*AGENTS[:3])
    return harness


def ended(plan=None):
    harness = observed(plan)
    harness.recover()
    return harness


def test_a_record_has_the_plan_its_command_and_the_confidence():
    account = ended().account

    assert account.plan == (
        "would restart payments (pid 4711, release 1.0.0): supervisord restarts pay "
        "(the first 3 votes in favor, payments crash)"
    )
    assert account.opened_ms < account.planned_ms < account.closed_ms
    assert account.status is IncidentStatus.UNAIDED
    assert not account.done


def test_a_restart_by_others_is_what_the_swarm_would_have_done():
    account = ended().account
    run = ProcessChange(account.planned_ms, PAYMENTS, 5000, "1.1.0")

    other = actual_outcome(account, [EARLIER, run], 0)

    assert other == (("payments was restarted, not by the agents",), True)


def test_what_the_swarm_did_for_another_incident_is_not_put_down_to_others():
    account = ended().account
    run = ProcessChange(account.planned_ms, PAYMENTS, 5000, "1.1.0")

    assert actual_outcome(account, [EARLIER, run], 0, {5000}).words == ()


def test_a_new_release_by_others_does_not_match_the_plan():
    account = ended().account
    run = ProcessChange(account.planned_ms, PAYMENTS, 5000, "1.2.0")

    other = actual_outcome(account, [EARLIER, run], 0)

    assert other.words == ("payments went from release 1.1.0 to 1.2.0, not by the agents",)
    assert other.fits is False


def test_a_roll_back_fits_when_people_went_back_to_that_release():
    account = ended(roll_back()).account
    back = ProcessChange(account.planned_ms, PAYMENTS, 5000, "1.0.0")

    assert actual_outcome(account, [EARLIER, back], 0).fits is True
    assert actual_outcome(account, [EARLIER, back._replace(release="0.9")], 0).fits is False


def test_what_nobody_saw_is_unknown_and_what_did_not_change_is_known():
    account = ended().account

    assert actual_outcome(account, [], 0).fits is None
    assert actual_outcome(account, [], 0).words[0].startswith("unknown")
    assert actual_outcome(account, [EARLIER], 0) == (("no service was restarted",), False)


def test_the_swarms_own_restart_is_not_put_down_to_others():
    harness = ReportedCluster(DRILL_RULES)
    harness.run_to_acted(restart())
    harness.recover()
    account = msgspec.structs.replace(harness.account, own_pids=frozenset({5000}))

    other = actual_outcome(
        account, [EARLIER, ProcessChange(account.closed_ms, PAYMENTS, 5000, "1.1.0")], 0
    )

    assert (account.done, other) == (True, ((), True))
    ((key, fit),) = tally_plan_accuracy([(account, other)]).items()
    assert (key, fit.fits, fit.fails) == ((PAYMENTS, "restart-service"), 1, 0)


def test_a_repair_that_could_not_be_done_is_not_called_right():
    harness = ReportedCluster()
    harness.run_to_acted(restart())
    failed = ReportedCluster()
    failed.open()
    failed.decide(restart())
    failed.certify()
    failed.act(OutcomeKind.UNKNOWN)

    found = []
    for it in (harness, failed):
        it.recover()
        outcomes = [(it.account, actual_outcome(it.account, [EARLIER], it.now_ms))]
        (fit,) = tally_plan_accuracy(outcomes).values()
        found.append((fit.fits, fit.fails, fit.unknown))

    assert found == [(1, 0, 0), (0, 0, 1)]
    assert "the fix was attempted, but failed" in "\n".join(format_text(outcomes, 0))


def test_an_incident_that_ended_before_is_left_out():
    harness = ended()

    assert not harness.accounts.since(harness.now_ms + 1)


def test_user_text_is_escaped_for_the_terminal_and_for_markdown():
    harness = observed()
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, HOSTILE))
    outcomes = [(harness.account, actual_outcome(harness.account, [EARLIER], harness.now_ms))]

    text, markdown = "\n".join(format_text(outcomes, 0)), "\n".join(format_markdown(outcomes, 0))

    assert "alice: noted  [31mdisk *full* | <b>" in text
    assert "\x1b" not in text + markdown
    assert r"disk \*full\* \| \<b\>" in markdown


def test_the_owner_of_a_fleet_is_notified_that_a_plan_awaits_approval():
    harness = ReportedCluster(Rules(automation=Automation(low=Policy.ASK)))
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])

    (alarm,) = escalation_alarms(
        harness.state_machine, SlidingWindow(MANIFEST, cadence=UNDECLARED), 0, RESOURCES
    )

    assert alarm.kind == "asks"
    assert "supervisord restarts pay" in alarm.remedy
    assert not escalation_alarms(harness.state_machine, SlidingWindow(MANIFEST))


def test_process_changes_are_stored_and_survive_an_engine_restart(tmp_path):
    def see(at_ms, pid):
        state_history = StateHistory(tmp_path / "sightings.sqlite")
        row = ServiceRow(PAYMENTS, Health.OK, "1.1.0", pid, 0.0, 0.0, 0.0)
        state_history.see(ScreenState(at_ms=at_ms, services={PAYMENTS: row}), at_ms * 1_000_000)
        state_history.close()

    for at_ms, pid in ((1_000, 7), (2_000, 7), (3_000, 0), (4_000, 8)):
        see(at_ms, pid)

    assert read_process_changes(tmp_path / "sightings.sqlite") == [
        ProcessChange(1_000, PAYMENTS, 7, "1.1.0"),
        ProcessChange(4_000, PAYMENTS, 8, "1.1.0"),
    ]
    assert read_process_changes(tmp_path / "none.sqlite") == []


@pytest.mark.parametrize("text", ["yesterday", "", "3", "2026-13-01", "-1h"])
def test_an_invalid_time_is_rejected_with_the_expected_format(text):
    with pytest.raises(argparse.ArgumentTypeError, match="Examples: 2026-05-01"):
        since_ms(text)


def test_a_report_begins_at_the_requested_time():
    assert since_ms("2026-05-02T03:00+00:00") == 1_777_690_800_000
    assert since_ms("90d") < since_ms("36h")


def test_observe_mode_gives_the_command_to_run_instead_of_reporting_a_failure():
    (alarm,) = escalation_alarms(observed().state_machine, None, 0, RESOURCES)

    assert (alarm.kind, alarm.why) == ("handed-over", "the policy for this service is observe-only")
    assert "supervisord restarts pay" in alarm.remedy


def test_under_a_freeze_the_plan_dates_from_the_vote_and_the_unfreeze_is_reported():
    harness = ReportedCluster()
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))
    harness.open()
    harness.submit(
        DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 970),))
    )
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    voted_ms = harness.now_ms
    harness.accept(*AGENTS[3:])
    harness.submit(OPERATOR, AutomationUnfrozen(harness.command()))

    assert harness.account.planned_ms == voted_ms
    assert "5 of 5 agents agree" in harness.account.plan
    assert harness.account.notes == (f"{OPERATOR}: reported that automation is unfrozen",)
