"""An incident summary is accurate about who did what, whether it helped, and the confidence."""

from pathlib import Path

import pytest

from engine.agents.planning.detect.sources import sources_of
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.types import (
    Anomaly,
    ChangeInitiator,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentAcknowledged,
    IncidentClosedManually,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    IncidentRecovered,
    IncidentStep,
    IncidentTakenOver,
    InstanceId,
    ManualResolution,
    OutcomeKind,
    RollBack,
    ServiceChangeKind,
    ServiceChangeObserved,
    SignalId,
    SignalKind,
    StepFailureExplained,
    SymptomSourcesCited,
    SymptomSourcesCleared,
)
from engine.llm.request import LlmTask
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.known_causes import CAUSES, cause_in
from engine.observe.telemetry.samples import AlertObservation, LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.templates import mask_variables
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_actions,
    describe_alerts,
    describe_response,
    format_user_share,
    headline,
)
from engine.outputs.summary.impact import ImpactMeter, ImpactTracker
from engine.outputs.summary.model import ExternalAlert, IncidentSummary, ResponderNote, UserImpact
from engine.outputs.summary.phrases import CAUSE_PHRASES, describe_action
from engine.reports.assistant.ask.briefing import build_llm_request
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from engine.reports.assistant.ask.question import ParsedQuestion
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.situation import closed_incident_summaries, open_problems
from engine.stream.state import Health, LinkRow, ScreenState, ServiceRow, SloRow
from tests.cluster_harness import (
    ACTUATOR,
    AGENTS,
    CHECKOUT,
    DETECTION,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    PREDICTION,
    ClusterHarness,
    restart,
)
from tests.unit.incidents.postmortem.incident_ledgers import write_ledger

BEGAN_MS = 1_790_000_000_000
REFUSED = 'FATAL: password authentication failed for user "<*>"'


def diagnosed(kind: FaultKind, permille: int, template: str = "") -> IncidentDiagnosed:
    failing = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.ERRORS, "orders"), 6_000)
    counterevidence = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 4_000, template)
    line = (failing, counterevidence) if template else ()
    return IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, kind, permille, line),))


def summary_of(harness: ClusterHarness, **seen: object) -> IncidentSummary:
    times = {"since_ms": BEGAN_MS, "ended_ms": BEGAN_MS + 60_000}
    return build_summary(
        harness.incident, harness.state_machine, SummaryContext(**{**times, **seen})
    )  # type: ignore[arg-type]


def altered(
    harness: ClusterHarness, by: ChangeInitiator, service: str = "postgres", after_ms: int = 30_000
) -> None:
    what = ServiceChangeObserved(service, ServiceChangeKind.RESTARTED, by, BEGAN_MS + after_ms)
    harness.submit_from_all(AGENTS[:2], what)


def kept(
    harness: ClusterHarness, impact_tracker: ImpactTracker, directory: Path
) -> IncidentHistory:
    """Return the incident history from the log and the engine's stored impact data."""
    ledger = write_ledger(harness, directory)
    state_history = StateHistory(ledger.with_name(STATE_HISTORY_FILE_NAME))
    state_history.keep_beside(impact_tracker.beside)
    state_history.close()
    return IncidentHistory(ledger, directory / "cache")


# --- the first line -------------------------------------------------------------------------------


def test_the_first_line_states_who_is_affected_how_much_and_why() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.REFUSED, 950, REFUSED))

    summary = summary_of(harness, user_impact=UserImpact("checkout", 400))

    assert headline(summary) == (
        "40% of checkout requests fail: payments cannot log in to its database (suspected)"
    )


def test_a_guess_is_no_headline() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.HANG, 20))

    summary = summary_of(harness)

    assert headline(summary) == "90% of requests from orders to payments fail; cause not confirmed"
    assert [it.permille for it in summary.suspects] == [20]


def test_a_previous_cause_needs_less_confidence() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.CRASH, 600))
    assert summary_of(harness).cause is None
    harness.run_to_acted(restart())
    harness.recover()
    key = harness.state_machine.next_key("checkout")
    anomaly = (Anomaly(SignalId(PAYMENTS, SignalKind.ERRORS), 900, 10, 200, 990),)
    harness.submit(DETECTION, IncidentOpened(key, anomaly))
    harness.submit(PREDICTION, IncidentCorroborated(key, anomaly))
    again = IncidentDiagnosed(key, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 600),))
    harness.submit(DIAGNOSIS, again)

    assert (
        headline(build_summary(harness.state_machine.incidents[key], harness.state_machine))
        == "payments crashed (suspected)"
    )


def test_an_alert_keeps_its_own_name_everywhere(tmp_path: Path) -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST, cadence=UNDECLARED)
    alert = AlertObservation(BEGAN_MS, "payments", "b5a5", firing=True, name="HighErrorRate")
    window.add(alert)
    seen = (Anomaly(SignalId(PAYMENTS, SignalKind.ALERT), 0, 1_000, 1, 970),)
    harness.submit(DETECTION, IncidentOpened(CHECKOUT, seen))
    harness.submit(PREDICTION, IncidentCorroborated(CHECKOUT, seen))
    harness.submit_from_all(AGENTS[:2], SymptomSourcesCited(CHECKOUT, sources_of(window, seen)))
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.HANG, 300))

    impact_tracker = ImpactTracker()
    ((problem,), _alarms) = open_problems(
        harness.state_machine, window, {}, impact_tracker=impact_tracker
    )
    assert (
        problem.title == "The alert “HighErrorRate” about payments is firing; cause not confirmed"
    )

    harness.submit_from_all(AGENTS[:2], SymptomSourcesCleared(CHECKOUT, sources_of(window, seen)))
    harness.recover()
    (end,) = closed_incident_summaries(harness.state_machine, None, impact_tracker)
    assert end.title == "The alert “HighErrorRate” about payments fired; cause not confirmed"

    past = kept(harness, impact_tracker, tmp_path)
    assert [it.title for it in past.all()] == ["the alert “HighErrorRate” about payments fired"]
    postmortem = past.postmortem(CHECKOUT)
    assert postmortem.summary.startswith("The alert “HighErrorRate”")
    assert [it.who for it in postmortem.timeline if "cited " in it.text] == [AGENTS[:2]] * 2


def test_external_names_are_shown_in_full() -> None:
    name = "High latency [p95|p99] {a}"
    back = RollBack(PAYMENTS, InstanceId(1, 2, "v[1|2]{}"), "v[0|1]")

    assert (
        describe_alerts([ExternalAlert(name, PAYMENTS)], over=False)
        == f"the alert “{name}” about payments is firing"
    )
    assert describe_action(back) == "rolled payments back from v[1|2]{} to v[0|1]"


@pytest.mark.parametrize("cause", CAUSES)
def test_every_log_cause_has_a_phrase_that_names_its_service_once(cause: str) -> None:
    assert CAUSE_PHRASES[cause].count("{}") == 1


@pytest.mark.parametrize(
    ("permille", "words"),
    [(1000, "nearly 100%"), (430, "40%"), (97, "10%"), (31, "3%")],
)
def test_a_share_is_formatted_as_a_rounded_percentage(permille: int, words: str) -> None:
    assert format_user_share(permille) == words


@pytest.mark.parametrize(
    ("raw", "cause", "title", "do"),
    [
        (
            "OSError: [Errno 28] No space left on device: '/dev/shm/torch_1'",
            "shared-memory-full",
            "The shared memory of payments is full",
            "Give the container more shared memory (shm_size), or reduce its usage",
        ),
        (
            "tls: certificate is expired or not yet valid",
            "certificate-out-of-time",
            "A certificate that payments needs is expired or not yet valid",
            "Compare the certificate's dates with the machine's clock",
        ),
    ],
)
def test_the_first_line_and_its_remedy_come_from_one_reading(
    raw: str, cause: str, title: str, do: str, tmp_path: Path
) -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST, cadence=UNDECLARED)
    template = mask_variables(raw)
    assert cause_in(raw) == cause
    window.add(LogObservation(BEGAN_MS, PAYMENTS, "error", template, 5, cause_in(raw)))
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.USED_UP, 950, template))
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)

    impact_tracker = ImpactTracker()
    ((problem,), _alarms) = open_problems(
        harness.state_machine, window, {}, impact_tracker=impact_tracker
    )
    assert (problem.title, problem.do) == (f"{title} (suspected)", do)

    harness.recover()
    (end,) = closed_incident_summaries(harness.state_machine, None, impact_tracker)
    over = title.replace(" is ", " was ")
    assert end.title == f"{over} (suspected)"

    past = kept(harness, impact_tracker, tmp_path)
    postmortem = past.postmortem(CHECKOUT)
    assert [capitalize_first(it.title) for it in past.all()] == [over]
    assert postmortem.summary.startswith(f"{over} (suspected). ")
    assert postmortem.tasks[0].text.startswith(f"payments: {do[0].lower()}{do[1:]}.")
    assert postmortem.cause.suspect is not None
    assert postmortem.cause.suspect.cause_id == cause
    assert any(over[1:] in it.text for it in postmortem.timeline if "suspected" in it.text)
    known = AnswerFacts(ParsedQuestion(), BEGAN_MS, postmortem=postmortem, before=tuple(past.all()))
    pieces = [it.text for it in build_llm_request(known, LlmTask.EXPLAIN, (PAYMENTS,)).pieces]
    assert sum(over[1:] in it for it in pieces) == 2


# --- what was done --------------------------------------------------------------------------------


def test_a_repair_that_helped_is_the_swarms() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()

    assert (
        describe_response(summary_of(harness))
        == "Incident Commander restarted payments automatically, so nobody had to act."
    )


def test_an_unsuccessful_fix_is_never_reported_as_a_success() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.elapse(IncidentStep.RECOVER)
    harness.submit_from_all(AGENTS[:3], IncidentRecovered(CHECKOUT, harness.attempt.number))
    assert harness.status() == "recovered"

    text = describe_response(summary_of(harness))

    assert text.startswith("Incident Commander restarted payments, which did not help")
    assert "was resolved after 1 min, by itself or by a manual fix" in text


def test_what_somebody_restarted_is_not_credited_to_the_swarm() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    altered(harness, ChangeInitiator.PERSON)
    harness.recover()

    summary = summary_of(harness)

    assert describe_actions(summary) == "restarted payments and somebody restarted postgres"
    assert (
        "it is unknown whether that helped, because other changes were made at the same time"
        in describe_response(summary)
    )
    assert "nobody had to act" not in describe_response(summary)


def test_the_stop_of_another_service_is_not_credited_as_the_fix() -> None:
    harness = ClusterHarness()
    harness.open()
    stop = ServiceChangeObserved(
        "postgres", ServiceChangeKind.STOPPED, ChangeInitiator.PERSON, BEGAN_MS + 58_000
    )
    harness.submit_from_all(AGENTS[:2], stop)
    harness.submit_from_all(AGENTS[:3], IncidentRecovered(CHECKOUT, harness.attempt.number))

    assert describe_actions(summary_of(harness)) == ""
    assert describe_response(summary_of(harness)) == (
        "The failure stopped after 1 min without any action by Incident Commander. "
        "Meanwhile, somebody stopped postgres; nothing shows that this helped."
    )


def test_a_fix_that_could_not_run_is_reported_as_attempted() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    harness.submit(ACTUATOR, StepFailureExplained(harness.certificate_name, 0, "it did not start"))
    harness.act(OutcomeKind.UNKNOWN)
    harness.recover()

    summary = summary_of(harness)

    assert describe_actions(summary) == "tried to restart payments"
    assert describe_response(summary).startswith(
        "Incident Commander tried to restart payments, which did not help: it did not start."
    )


@pytest.mark.parametrize("was_fixed", [False, True])
def test_a_known_cause_stays_known_after_a_manual_fix(was_fixed: bool) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.CRASH, 970))
    harness.decide(restart())
    harness.certify()
    harness.act(OutcomeKind.DONE if was_fixed else OutcomeKind.NOT_DONE)
    if was_fixed:
        harness.elapse(IncidentStep.RECOVER)
    assert harness.attempt.number == 2
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 2, ()))
    harness.recover()

    summary = summary_of(harness)

    assert (summary.suspects[0].kind, summary.cause_status) == (FaultKind.CRASH, "suspected")


def test_what_people_did_is_not_denied() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.recover()
    assert "without any action by Incident Commander" in describe_response(summary_of(harness))

    text = describe_response(
        summary_of(harness, notes=(ResponderNote("alice: I renewed it by hand"),))
    )

    assert text == "Notes: “alice: I renewed it by hand”. The incident was resolved after 1 min."


def test_a_manual_takeover_is_reported_and_the_fix_is_not_called_automatic() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )
    harness.recover()

    text = describe_response(summary_of(harness, taken_over_by="alice"))

    assert "it is unknown whether that helped, because alice had taken over the incident" in text
    assert "Alice responded to the incident. The incident was resolved after 1 min." in text


def test_the_person_who_acknowledged_may_have_resolved_it() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, 1, "ana", "slack"))
    harness.recover()

    assert (
        describe_response(summary_of(harness))
        == "Ana responded to the incident. The incident was resolved after 1 min."
    )


def test_what_was_altered_before_is_a_change_and_no_repair() -> None:
    harness = ClusterHarness()
    harness.open()
    altered(harness, ChangeInitiator.DEPLOYMENT, after_ms=-60_000)
    altered(harness, ChangeInitiator.PERSON, "redis")

    summary = summary_of(harness)

    assert [it.text for it in summary.changes] == ["a deployment restarted postgres"]
    assert describe_actions(summary) == ""


def test_a_manual_close_is_reported_with_its_reason() -> None:
    harness = ClusterHarness()
    harness.open()
    how = IncidentClosedManually(
        harness.command(), CHECKOUT, harness.incident.version, ManualResolution.FALSE_ALARM
    )
    harness.submit(OPERATOR, how)

    assert (
        describe_response(summary_of(harness))
        == "An operator closed the incident as false-alarm after 1 min."
    )
    assert [it.how for it in closed_incident_summaries(harness.state_machine)] == [
        "An operator closed the incident as false-alarm."
    ]


def test_the_number_of_failed_requests_is_reported_at_the_end() -> None:
    harness, impact = ClusterHarness(), UserImpact("checkout", 280, 341, 1_218)
    harness.run_to_acted(restart())
    assert "requests" not in describe_response(summary_of(harness, user_impact=impact))
    harness.recover()

    assert describe_response(summary_of(harness, user_impact=impact)).endswith(
        "About 340 of 1,200 user requests failed."
    )


# --- user impact ----------------------------------------------------------------------------------


def picture(at_s: int, errors: float, good: int | None = None) -> ScreenState:
    link = LinkRow("customers", "gateway", 20.0, errors, 0.0)
    inner = LinkRow("gateway", "orders", 20.0, 1.0, 0.0)
    row = ServiceRow("gateway", Health.OK, "1", 1, 20.0, errors, 0.0)
    return ScreenState(
        at_ms=1_000 * at_s,
        services={"gateway": row},
        links={"a": link, "b": inner},
        slo=None if good is None else SloRow("checkout", False, 0, 0.5, (good,)),
    )


def test_requests_of_users_are_counted_once() -> None:
    feeling = ImpactMeter()
    for second in range(11):
        feeling.see(picture(second + 1, 0.25))

    assert feeling.user_impact("checkout") == UserImpact("checkout", 250, 50, 200)


def test_a_clock_that_is_put_back_does_not_end_the_counting() -> None:
    feeling = ImpactMeter()
    for second in (9_001, 1, 2, 3):
        feeling.see(picture(second, 0.25))

    assert feeling.user_impact("checkout") == UserImpact("checkout", 250, 10, 40)


def test_the_probe_takes_precedence_over_request_counts() -> None:
    impact_tracker = ImpactTracker()
    for second in range(11):
        impact_tracker.see(picture(second + 1, 0.25, good=400), ["a"] if second else [])

    assert impact_tracker.of("a", "checkout") == UserImpact(
        "checkout", 600, failed=50, since_ms=1_000
    )
    assert impact_tracker.of("b", "checkout") == UserImpact("checkout")


def test_recovery_does_not_reduce_the_reported_impact() -> None:
    impact_tracker, now = ImpactTracker(), []
    for second in range(60):
        is_bad = second < 4
        impact_tracker.see(picture(second + 1, 0.25 * is_bad, 200 if is_bad else 1_000), ["a"])
        now.append(impact_tracker.of("a", "checkout"))

    assert {it.permille for it in now[3:]} == {800}
    assert [now[at].healthy_since_ms for at in (10, 59)] == [0, 4_000]
    assert impact_tracker.end("a", "checkout", is_shared=False).permille == 800


def test_the_current_failure_rate_is_reported_and_not_an_old_one() -> None:
    impact_tracker = ImpactTracker()
    for second in range(600):
        impact_tracker.see(picture(second + 1, 0.0, 200 if second < 300 else 900), ["a"])

    assert impact_tracker.of("a", "checkout").permille == 100
    assert 400 < impact_tracker.end("a", "checkout", is_shared=False).permille < 500


def test_an_engine_that_began_in_the_middle_does_not_count_half_of_it() -> None:
    impact_tracker = ImpactTracker()
    for second in range(11):
        impact_tracker.see(picture(second + 1, 0.25), ["a"])

    assert impact_tracker.end("a", "checkout", is_shared=False) == UserImpact("checkout", 250)


def test_all_messages_report_the_same_impact(tmp_path: Path) -> None:
    harness, impact_tracker = ClusterHarness(), ImpactTracker()
    harness.open()
    impact_tracker.see(picture(0, 0.0), [])
    for second in range(30):
        is_bad = second < 4
        impact_tracker.see(picture(second + 1, 0.25 * is_bad, 200 if is_bad else 1_000), [CHECKOUT])
    ((problem,), _alarms) = open_problems(
        harness.state_machine, None, {}, impact_tracker=impact_tracker
    )
    assert problem.title == "checkout requests succeed again; the cause of the failure is unknown"
    harness.recover()

    (end,) = closed_incident_summaries(harness.state_machine, None, impact_tracker)
    summary = kept(harness, impact_tracker, tmp_path).postmortem(CHECKOUT).incident_summary

    assert end.title.startswith("80% of checkout requests failed: ")
    assert end.how.endswith("About 15 user requests failed.")
    assert summary is not None
    assert format_user_share(summary.user_impact.permille) == "80%"
    assert describe_response(summary).endswith("About 15 user requests failed.")


def test_a_title_with_a_share_has_no_other_number_below_it() -> None:
    harness, impact_tracker = ClusterHarness(), ImpactTracker()
    harness.open()
    for second in range(11):
        impact_tracker.see(picture(second + 1, 0.25, good=400), [CHECKOUT])

    ((problem,), _alarms) = open_problems(
        harness.state_machine, None, {}, impact_tracker=impact_tracker
    )

    broken = next(it.words for it in problem.facts if it.label == "Symptom")
    assert broken == "requests from orders to payments fail"


def test_remaining_tasks_are_reported_at_the_end() -> None:
    harness, window, impact_tracker = (
        ClusterHarness(),
        SlidingWindow(MANIFEST, cadence=UNDECLARED),
        ImpactTracker(),
    )
    window.add(LogObservation(BEGAN_MS, "payments", "error", REFUSED, 5, "credential-refused"))
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(FaultKind.REFUSED, 950, REFUSED))
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)
    found, _ = open_problems(harness.state_machine, window, {}, impact_tracker=impact_tracker)
    grouper = NotificationGrouper()
    grouper.step(EngineStatusReport(1_000, "shop", "00", 0, problems=found), (), 1_000)
    harness.recover()

    over = closed_incident_summaries(harness.state_machine, None, impact_tracker)
    (message,) = grouper.step(EngineStatusReport(2_000, "shop", "00", 0, ended=over), (), 2_000)

    assert message.headline().endswith(
        "If not done yet: renew the password or key, and update it in the service's configuration."
    )


def test_an_escalated_incident_is_not_reported_as_resolving_by_itself() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.recover()

    text = describe_response(summary_of(harness, was_escalated=True))

    assert text == "Incident Commander had escalated the incident. It was resolved after 1 min."


def test_current_user_impact_comes_from_the_best_available_source() -> None:
    def failing(state: ScreenState) -> int | None:
        impact_tracker = ImpactTracker()
        impact_tracker.see(state, ())
        return impact_tracker.failing

    assert failing(ScreenState(at_ms=1)) is None
    assert failing(picture(1, 0.25)) == 250
    assert failing(picture(1, 0.25, good=400)) == 500  # Measured over the last ten seconds.
