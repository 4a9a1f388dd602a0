"""An open incident does not hide a second fault, and old log lines do not reopen an incident."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import IncidentClosedManually, ManualResolution
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.probe_failures import CERTIFICATE_EXPIRED, TIMEOUT
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    EscalationAlarm,
    Failure,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.novelty import AlarmCauses, CauseHistory, FailureHistory
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import UserImpact
from engine.reports.incidents.views.situation import open_problems
from tests.cluster_harness import MANIFEST, OPERATOR
from tests.unit.agents.test_exception_surges import CATALOG, THROWN, LoggedFleet
from tests.unit.notify.notifier_harness import notifier_harness
from tests.unit.notify.test_never_silent import more, rung
from tests.unit.notify.test_new_causes import CHANNELS, acknowledge

ENTRY = "gateway"
REFUSED = ("password authentication failed for user <text>", "credential-refused")
DISK_FULL = ("write failed: no space left on device", "disk-full")
ERROR = "HTTP status 500"


class Users(ImpactTracker):
    """The share of failing requests, as the test sets it."""

    peak = healthy_since_ms = 0

    def of(self, incident: str, subject: str) -> UserImpact:
        return UserImpact(subject, self.peak, healthy_since_ms=self.healthy_since_ms)


class Site(LoggedFleet):
    """Five agents, the engine's own window and the notifier's grouping."""

    def __init__(self) -> None:
        super().__init__()
        self.window, self.grouper = (
            SlidingWindow(MANIFEST, cadence=UNDECLARED),
            NotificationGrouper(),
        )
        self.users, self.requests, self.failed, self.revision = Users(), 0, 0, 0
        self.opened_ms: dict = {}
        self.live(200)

    def log(self, line: tuple[str, str], seconds: int) -> None:
        for _ in range(seconds):
            for window in (self.window, *self.windows.values()):
                window.add(
                    LogObservation(self.stream.now_ms, CATALOG, "error", line[0], 2, line[1])
                )
            self.live(1)
            for incident in self.incidents:
                self.opened_ms.setdefault(incident.key, self.stream.now_ms)

    def escalate(self) -> None:
        while not self.harness.state_machine.open_incidents:
            self.log(REFUSED, 1)
        self.log(REFUSED, 6)
        assert self.incidents[-1].status is IncidentStatus.ESCALATED

    def resolve(self) -> None:
        (incident,) = self.harness.state_machine.open_incidents
        ended = IncidentClosedManually(
            self.harness.command(), incident.key, incident.version, ManualResolution.FIXED
        )
        self.harness.submit(OPERATOR, ended)
        assert not self.harness.state_machine.open_incidents

    def probe(self, reason: str, after_s: int = 12) -> None:
        self.live(after_s)
        self.requests, self.failed = self.requests + 1, self.failed + bool(reason)
        seen = LinkObservation(
            self.stream.now_ms, USERS, ENTRY, self.requests, self.failed, reason=reason
        )
        self.window.add(seen)

    def state(self) -> tuple[tuple[OpenProblem, ...], tuple[EscalationAlarm, ...]]:
        state_machine, now_ms = self.harness.state_machine, self.stream.now_ms
        return open_problems(
            state_machine, self.window, self.opened_ms, now_ms=now_ms, impact_tracker=self.users
        )

    def news(self) -> str:
        """Return the title of the notification that is due for a new cause, or ""."""
        now_ms = self.stream.now_ms
        situation = EngineStatusReport(now_ms, "shop", "c", 0, problems=self.state()[0])
        (message,) = self.grouper.step(situation, (), now_ms)
        before, self.revision = self.revision, message.revision
        return message.title if message.revision > before else ""


def escalated(first_probe: str | None = "") -> Site:
    site = Site()
    site.escalate()
    if first_probe is not None:
        site.probe(first_probe, 0)
    assert site.news()
    return site


@pytest.mark.parametrize("first_probe", ["", ERROR])
@pytest.mark.parametrize("is_acknowledged", [False, True])
async def test_an_expired_certificate_behind_an_escalated_incident_is_sent_once(
    tmp_path: Path, first_probe: str, is_acknowledged: bool
) -> None:
    site = escalated(first_probe)
    async with notifier_harness(tmp_path, *CHANNELS) as it:
        await it.play(5, *site.state()[0])
        if is_acknowledged:
            acknowledge(it)
        await it.play(5, *site.state()[0])
        before = rung(it)
        site.probe(CERTIFICATE_EXPIRED)
        await it.play(5, *site.state()[0])

        assert CERTIFICATE_EXPIRED in it.office.mail.mails[-1]["Subject"]
        assert CERTIFICATE_EXPIRED in it.office.slack.replies[-1]["text"]
        assert is_acknowledged or more(it, before) == set(before)
        before = rung(it)
        it.restart(*CHANNELS)
        site.probe(CERTIFICATE_EXPIRED)
        await it.play(5, *site.state()[0])
        assert more(it, before) == set()


def test_a_reason_that_may_be_chance_must_occur_twice() -> None:
    site, sent = escalated(ERROR), []
    for reason in (ERROR, TIMEOUT, TIMEOUT, ERROR):
        site.log(REFUSED, 1)
        site.probe(reason)
        sent.append(site.news().partition(".")[0])

    assert sent == ["", "", "New failure: gateway probe: timeout", ""]


def test_a_late_first_result_of_the_probe_is_not_a_new_failure() -> None:
    site = escalated(None)
    for after_s in (1, 12):
        site.probe(TIMEOUT, after_s)
        assert site.news() == ""


@pytest.mark.parametrize("reason", [ERROR, CERTIFICATE_EXPIRED])
def test_a_repeated_incident_is_sent_if_the_probe_fails_for_another_reason(reason: str) -> None:
    site = escalated(ERROR)
    site.resolve()
    site.news()
    site.escalate()
    site.probe(reason, 0)

    assert (reason in site.news()) is (reason != ERROR)


def test_an_outage_of_an_earlier_incident_is_new_once_users_were_served() -> None:
    site = escalated(ERROR)
    site.resolve()
    site.escalate()
    site.probe("", 0)
    assert site.news() == ""
    site.probe(ERROR)

    assert ERROR in site.news()


def test_an_outage_that_returns_is_sent_until_it_flaps() -> None:
    site, sent = escalated(ERROR), []
    site.users.peak = 1_000
    for _ in range(5):
        site.log(REFUSED, 1)
        site.probe("", 1)
        site.users.healthy_since_ms = site.stream.now_ms
        assert site.news() == ""
        site.users.healthy_since_ms = 0
        site.probe(ERROR, 1)
        site.probe(ERROR, 1)
        sent.append(ERROR in site.news())

    assert sent == [True, True, True, False, False]


@pytest.mark.parametrize(("passed_s", "is_sent"), [(5, False), (25, True)])
def test_an_outage_that_returns_is_sent_although_the_incident_has_no_user_impact(
    passed_s: int, is_sent: bool
) -> None:
    site = escalated(ERROR)
    site.probe("", 1)
    site.log(REFUSED, passed_s)
    site.probe("", 1)
    assert (site.news(), site.state()[0][0].healthy_since_ms) == ("", 0)
    site.probe(ERROR, 1)
    site.probe(ERROR, 1)

    assert (ERROR in site.news()) is is_sent
    site.probe(ERROR, 1)
    assert site.news() == ""


def test_a_health_check_that_starts_to_fail_is_sent() -> None:
    site = escalated()
    for answer in (HealthCheckResult.HEALTHY, HealthCheckResult.UNWELL, HealthCheckResult.UNWELL):
        site.live(1)
        site.window.add(HealthObservation(site.stream.now_ms, CATALOG, answer, reason=ERROR))

    assert site.news().startswith("New failure: catalog health check: HTTP status 500")


def test_failing_requests_are_sent_where_there_is_no_probe() -> None:
    site = escalated(None)
    site.log(REFUSED, 20)
    assert site.news() == ""
    site.users.failing = site.users.peak = 900

    assert site.news().startswith("New failure: requests of users fail")


def test_another_cause_in_the_log_of_an_escalated_incident_is_sent() -> None:
    site = escalated()
    site.log(DISK_FULL, 20)

    assert "disk" in site.news().partition(".")[0]
    assert site.news() == ""


def test_a_handover_alarm_names_the_new_failure_under_a_new_id() -> None:
    site, causes = escalated(), AlarmCauses()
    (first,) = causes.renamed(*reversed(site.state()))
    site.probe(CERTIFICATE_EXPIRED)
    (second,) = causes.renamed(*reversed(site.state()))

    assert second.id != first.id
    assert CERTIFICATE_EXPIRED in second.why


@pytest.mark.parametrize("line", [REFUSED, (THROWN, "")])
@pytest.mark.parametrize("goes_on", [False, True])
def test_only_new_log_lines_reopen_an_incident(line: tuple[str, str], goes_on: bool) -> None:
    site = Site()
    site.log(line, 70)
    site.resolve()
    if goes_on:
        site.log(line, 10)
    else:
        site.live(90)

    assert len(site.incidents) == 1 + goes_on


@pytest.mark.parametrize(
    ("status", "step"), [("confirmed", "Run df"), ("suspected", "Check proxy first")]
)
def test_a_new_failure_does_not_replace_the_first_step_for_a_confirmed_cause(status, step) -> None:
    failure = Failure("proxy probe: HTTP status 500", "proxy")
    problem = OpenProblem(
        *("shop/db#1", "db", "The disk is full", NotificationStage.PEOPLE),
        do="Run df",
        failures=(failure,),
        cause_status=status,
    )

    assert FailureHistory(newest={problem.key: failure.text}).named(problem).do == step


@pytest.mark.parametrize("is_revised", [False, True])
def test_a_cause_that_returns_is_notified_only_after_a_revision(is_revised):
    (first,) = escalated().state()[0]
    first, history = replace(first, is_revised=is_revised), CauseHistory()
    history.observe(first)
    assert history.observe(replace(first, fault="postgres locked"))
    assert history.observe(first) is is_revised
    assert not history.observe(first)
