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
from engine.reports.incidents.views.situation import closed_incident_summaries, troubles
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
    said = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 4_000, template)
    line = (failing, said) if template else ()
    return IncidentDiagnosed(CHECKOUT, 1, (Hypothesis(PAYMENTS, kind, permille, line),))


def told(harness: ClusterHarness, **seen: object) -> IncidentSummary:
    times = {"since_ms": BEGAN_MS, "ended_ms": BEGAN_MS + 60_000}
    return build_summary(harness.incident, harness.council, SummaryContext(**{**times, **seen}))  # type: ignore[arg-type]


def altered(
    harness: ClusterHarness, by: ChangeInitiator, service: str = "postgres", after_ms: int = 30_000
) -> None:
    what = ServiceChangeObserved(service, ServiceChangeKind.RESTARTED, by, BEGAN_MS + after_ms)
    harness.all_say(AGENTS[:2], what)


def kept(harness: ClusterHarness, feelings: ImpactTracker, folder: Path) -> IncidentHistory:
    """Return the incident history from the log and the engine's stored impact data."""
    ledger = write_ledger(harness, folder)
    sightings = StateHistory(ledger.with_name(STATE_HISTORY_FILE_NAME))
    sightings.keep_beside(feelings.beside)
    sightings.close()
    return IncidentHistory(ledger, folder / "cache")


# --- the first line -------------------------------------------------------------------------------


def test_the_first_line_says_who_is_affected_how_much_and_why() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.say(DIAGNOSIS, diagnosed(FaultKind.REFUSED, 950, REFUSED))

    account = told(harness, felt=UserImpact("checkout", 400))

    assert headline(account) == (
        "40% of checkout requests fail: payments cannot log in to its database (suspected)"
    )


def test_a_guess_is_no_headline() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.say(DIAGNOSIS, diagnosed(FaultKind.HANG, 20))

    account = told(harness)

    assert headline(account) == "90% of requests from orders to payments fail; cause not confirmed"
    assert [it.permille for it in account.suspects] == [20]


def test_a_previous_cause_needs_less_confidence() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.say(DIAGNOSIS, diagnosed(FaultKind.CRASH, 600))
    assert told(harness).cause is None
    harness.run_to_acted(restart())
    harness.recover()
    key = harness.council.next_key("checkout")
    anomaly = (Anomaly(SignalId(PAYMENTS, SignalKind.ERRORS), 900, 10, 200, 990),)
    harness.say(DETECTION, IncidentOpened(key, anomaly))
    harness.say(PREDICTION, IncidentCorroborated(key, anomaly))
    again = IncidentDiagnosed(key, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 600),))
    harness.say(DIAGNOSIS, again)

    assert (
        headline(build_summary(harness.council.incidents[key], harness.council))
        == "payments crashed (suspected)"
    )


def test_an_alert_keeps_its_own_name_everywhere(tmp_path: Path) -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST, cadence=UNDECLARED)
    alert = AlertObservation(BEGAN_MS, "payments", "b5a5", firing=True, name="HighErrorRate")
    window.add(alert)
    seen = (Anomaly(SignalId(PAYMENTS, SignalKind.ALERT), 0, 1_000, 1, 970),)
    harness.say(DETECTION, IncidentOpened(CHECKOUT, seen))
    harness.say(PREDICTION, IncidentCorroborated(CHECKOUT, seen))
    harness.all_say(AGENTS[:2], SymptomSourcesCited(CHECKOUT, sources_of(window, seen)))
    harness.say(DIAGNOSIS, diagnosed(FaultKind.HANG, 300))

    feelings = ImpactTracker()
    ((trouble,), _alarms) = troubles(harness.council, window, {}, feelings=feelings)
    assert (
        trouble.title == "The alert “HighErrorRate” about payments is firing; cause not confirmed"
    )

    harness.all_say(AGENTS[:2], SymptomSourcesCleared(CHECKOUT, sources_of(window, seen)))
    harness.recover()
    (end,) = closed_incident_summaries(harness.council, None, feelings)
    assert end.title == "The alert “HighErrorRate” about payments fired; cause not confirmed"

    past = kept(harness, feelings, tmp_path)
    assert [it.title for it in past.all()] == ["the alert “HighErrorRate” about payments fired"]
    told_later = past.postmortem(CHECKOUT)
    assert told_later.summary.startswith("The alert “HighErrorRate”")
    assert [it.who for it in told_later.timeline if "cited " in it.text] == [AGENTS[:2]] * 2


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
    harness.say(DIAGNOSIS, diagnosed(FaultKind.USED_UP, 950, template))
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)

    feelings = ImpactTracker()
    ((trouble,), _alarms) = troubles(harness.council, window, {}, feelings=feelings)
    assert (trouble.title, trouble.do) == (f"{title} (suspected)", do)

    harness.recover()
    (end,) = closed_incident_summaries(harness.council, None, feelings)
    over = title.replace(" is ", " was ")
    assert end.title == f"{over} (suspected)"

    past = kept(harness, feelings, tmp_path)
    told_later = past.postmortem(CHECKOUT)
    assert [capitalize_first(it.title) for it in past.all()] == [over]
    assert told_later.summary.startswith(f"{over} (suspected). ")
    assert told_later.tasks[0].text.startswith(f"payments: {do[0].lower()}{do[1:]}.")
    assert told_later.cause.suspect is not None
    assert told_later.cause.suspect.told == cause
    assert any(over[1:] in it.text for it in told_later.timeline if "suspected" in it.text)
    known = AnswerFacts(ParsedQuestion(), BEGAN_MS, told=told_later, before=tuple(past.all()))
    pieces = [it.text for it in build_llm_request(known, LlmTask.EXPLAIN, (PAYMENTS,)).pieces]
    assert sum(over[1:] in it for it in pieces) == 2


# --- what was done --------------------------------------------------------------------------------


def test_a_repair_that_helped_is_the_swarms() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()

    assert (
        describe_response(told(harness))
        == "Incident Commander restarted payments automatically, so nobody had to act."
    )


def test_an_unsuccessful_fix_is_never_reported_as_a_success() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.elapse(IncidentStep.RECOVER)
    harness.all_say(AGENTS[:3], IncidentRecovered(CHECKOUT, harness.attempt.number))
    assert harness.status() == "recovered"

    said = describe_response(told(harness))

    assert said.startswith("Incident Commander restarted payments, which did not help")
    assert "was resolved after 1 min, by itself or by a manual fix" in said


def test_what_somebody_restarted_is_not_credited_to_the_swarm() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    altered(harness, ChangeInitiator.PERSON)
    harness.recover()

    account = told(harness)

    assert describe_actions(account) == "restarted payments and somebody restarted postgres"
    assert (
        "it is unknown whether that helped, because other changes were made at the same time"
        in describe_response(account)
    )
    assert "nobody had to act" not in describe_response(account)


def test_the_stop_of_another_service_is_not_credited_as_the_fix() -> None:
    harness = ClusterHarness()
    harness.open()
    stop = ServiceChangeObserved(
        "postgres", ServiceChangeKind.STOPPED, ChangeInitiator.PERSON, BEGAN_MS + 58_000
    )
    harness.all_say(AGENTS[:2], stop)
    harness.all_say(AGENTS[:3], IncidentRecovered(CHECKOUT, harness.attempt.number))

    assert describe_actions(told(harness)) == ""
    assert describe_response(told(harness)) == (
        "The failure stopped after 1 min without any action by Incident Commander. "
        "Meanwhile, somebody stopped postgres; nothing shows that this helped."
    )


def test_a_fix_that_could_not_run_is_reported_as_attempted() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.decide(restart())
    harness.certify()
    harness.say(ACTUATOR, StepFailureExplained(harness.certificate_name, 0, "it did not start"))
    harness.act(OutcomeKind.UNKNOWN)
    harness.recover()

    account = told(harness)

    assert describe_actions(account) == "tried to restart payments"
    assert describe_response(account).startswith(
        "Incident Commander tried to restart payments, which did not help: it did not start."
    )


@pytest.mark.parametrize("was_mended", [False, True])
def test_a_known_cause_stays_known_after_a_manual_fix(was_mended: bool) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.say(DIAGNOSIS, diagnosed(FaultKind.CRASH, 970))
    harness.decide(restart())
    harness.certify()
    harness.act(OutcomeKind.DONE if was_mended else OutcomeKind.NOT_DONE)
    if was_mended:
        harness.elapse(IncidentStep.RECOVER)
    assert harness.attempt.number == 2
    harness.say(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 2, ()))
    harness.recover()

    account = told(harness)

    assert (account.suspects[0].kind, account.cause_status) == (FaultKind.CRASH, "suspected")


def test_what_people_did_is_not_denied() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.recover()
    assert "without any action by Incident Commander" in describe_response(told(harness))

    said = describe_response(told(harness, said=(ResponderNote("alice: I renewed it by hand"),)))

    assert said == "Notes: “alice: I renewed it by hand”. The incident was resolved after 1 min."


def test_a_manual_takeover_is_reported_and_the_fix_is_not_called_automatic() -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.say(OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version))
    harness.recover()

    said = describe_response(told(harness, taken_over_by="alice"))

    assert "it is unknown whether that helped, because alice had taken over the incident" in said
    assert "Alice responded to the incident. The incident was resolved after 1 min." in said


def test_the_person_who_acknowledged_may_have_resolved_it() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.say(OPERATOR, IncidentAcknowledged(harness.command(), CHECKOUT, 1, "ana", "slack"))
    harness.recover()

    assert (
        describe_response(told(harness))
        == "Ana responded to the incident. The incident was resolved after 1 min."
    )


def test_what_was_altered_before_is_a_change_and_no_repair() -> None:
    harness = ClusterHarness()
    harness.open()
    altered(harness, ChangeInitiator.DEPLOYMENT, after_ms=-60_000)
    altered(harness, ChangeInitiator.PERSON, "redis")

    account = told(harness)

    assert [it.text for it in account.changes] == ["a deployment restarted postgres"]
    assert describe_actions(account) == ""


def test_a_manual_close_is_reported_with_its_reason() -> None:
    harness = ClusterHarness()
    harness.open()
    how = IncidentClosedManually(
        harness.command(), CHECKOUT, harness.incident.version, ManualResolution.FALSE_ALARM
    )
    harness.say(OPERATOR, how)

    assert (
        describe_response(told(harness))
        == "An operator closed the incident as false-alarm after 1 min."
    )
    assert [it.how for it in closed_incident_summaries(harness.council)] == [
        "An operator closed the incident as false-alarm."
    ]


def test_the_number_of_failed_requests_is_reported_at_the_end() -> None:
    harness, felt = ClusterHarness(), UserImpact("checkout", 280, 341, 1_218)
    harness.run_to_acted(restart())
    assert "requests" not in describe_response(told(harness, felt=felt))
    harness.recover()

    assert describe_response(told(harness, felt=felt)).endswith(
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

    assert feeling.felt("checkout") == UserImpact("checkout", 250, 50, 200)


def test_a_clock_that_is_put_back_does_not_end_the_counting() -> None:
    feeling = ImpactMeter()
    for second in (9_001, 1, 2, 3):
        feeling.see(picture(second, 0.25))

    assert feeling.felt("checkout") == UserImpact("checkout", 250, 10, 40)


def test_the_probe_takes_precedence_over_request_counts() -> None:
    feelings = ImpactTracker()
    for second in range(11):
        feelings.see(picture(second + 1, 0.25, good=400), ["a"] if second else [])

    assert feelings.of("a", "checkout") == UserImpact("checkout", 600, failed=50, since_ms=1_000)
    assert feelings.of("b", "checkout") == UserImpact("checkout")


def test_recovery_does_not_reduce_the_reported_impact() -> None:
    feelings, now = ImpactTracker(), []
    for second in range(60):
        is_bad = second < 4
        feelings.see(picture(second + 1, 0.25 * is_bad, 200 if is_bad else 1_000), ["a"])
        now.append(feelings.of("a", "checkout"))

    assert {it.permille for it in now[3:]} == {800}
    assert [now[at].well_since_ms for at in (10, 59)] == [0, 4_000]
    assert feelings.end("a", "checkout", is_shared=False).permille == 800


def test_the_current_failure_rate_is_reported_and_not_an_old_one() -> None:
    feelings = ImpactTracker()
    for second in range(600):
        feelings.see(picture(second + 1, 0.0, 200 if second < 300 else 900), ["a"])

    assert feelings.of("a", "checkout").permille == 100
    assert 400 < feelings.end("a", "checkout", is_shared=False).permille < 500


def test_an_engine_that_began_in_the_middle_does_not_count_half_of_it() -> None:
    feelings = ImpactTracker()
    for second in range(11):
        feelings.see(picture(second + 1, 0.25), ["a"])

    assert feelings.end("a", "checkout", is_shared=False) == UserImpact("checkout", 250)


def test_all_messages_report_the_same_impact(tmp_path: Path) -> None:
    harness, feelings = ClusterHarness(), ImpactTracker()
    harness.open()
    feelings.see(picture(0, 0.0), [])
    for second in range(30):
        is_bad = second < 4
        feelings.see(picture(second + 1, 0.25 * is_bad, 200 if is_bad else 1_000), [CHECKOUT])
    ((trouble,), _alarms) = troubles(harness.council, None, {}, feelings=feelings)
    assert trouble.title == "checkout requests succeed again; the cause of the failure is unknown"
    harness.recover()

    (end,) = closed_incident_summaries(harness.council, None, feelings)
    account = kept(harness, feelings, tmp_path).postmortem(CHECKOUT).account

    assert end.title.startswith("80% of checkout requests failed: ")
    assert end.how.endswith("About 15 user requests failed.")
    assert account is not None
    assert format_user_share(account.felt.permille) == "80%"
    assert describe_response(account).endswith("About 15 user requests failed.")


def test_a_title_with_a_share_has_no_other_number_below_it() -> None:
    harness, feelings = ClusterHarness(), ImpactTracker()
    harness.open()
    for second in range(11):
        feelings.see(picture(second + 1, 0.25, good=400), [CHECKOUT])

    ((trouble,), _alarms) = troubles(harness.council, None, {}, feelings=feelings)

    broken = next(it.words for it in trouble.facts if it.label == "Symptom")
    assert broken == "requests from orders to payments fail"


def test_remaining_tasks_are_reported_at_the_end() -> None:
    harness, window, feelings = (
        ClusterHarness(),
        SlidingWindow(MANIFEST, cadence=UNDECLARED),
        ImpactTracker(),
    )
    window.add(LogObservation(BEGAN_MS, "payments", "error", REFUSED, 5, "credential-refused"))
    harness.open()
    harness.say(DIAGNOSIS, diagnosed(FaultKind.REFUSED, 950, REFUSED))
    for _ in range(harness.rules.limits.attempts):
        harness.elapse(IncidentStep.PLAN)
    found, _ = troubles(harness.council, window, {}, feelings=feelings)
    board = NotificationGrouper()
    board.step(EngineStatusReport(1_000, "shop", "00", 0, troubles=found), (), 1_000)
    harness.recover()

    over = closed_incident_summaries(harness.council, None, feelings)
    (message,) = board.step(EngineStatusReport(2_000, "shop", "00", 0, ended=over), (), 2_000)

    assert message.headline().endswith(
        "If not done yet: renew the password or key, and update it in the service's configuration."
    )


def test_an_escalated_incident_is_not_reported_as_resolving_by_itself() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.recover()

    said = describe_response(told(harness, was_handed_over=True))

    assert said == "Incident Commander had escalated the incident. It was resolved after 1 min."


def test_current_user_impact_comes_from_the_best_available_source() -> None:
    def failing(state: ScreenState) -> int | None:
        feelings = ImpactTracker()
        feelings.see(state, ())
        return feelings.failing

    assert failing(ScreenState(at_ms=1)) is None
    assert failing(picture(1, 0.25)) == 250
    assert failing(picture(1, 0.25, good=400)) == 500  # Measured over the last ten seconds.
