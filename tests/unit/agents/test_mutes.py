"""Five agents and the notifier respect known problems, mutes and false alarms."""

import msgspec
import pytest
from msgspec.structs import replace

from engine.agents.symptoms.known_problems import KnownProblemsConfig
from engine.agents.symptoms.mute_targets import finding_target
from engine.cli import CommandError
from engine.cli.mute import find_target
from engine.config.discovery.known_problems import known_problems_text
from engine.config.loader import EngineSettings
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.mutes import MAX_MUTES
from engine.core.lifecycle import CLEAN_EXIT, OrchestratorPhase
from engine.core.types import (
    IncidentClosedManually,
    IncidentDeclared,
    ManualResolution,
    MuteEnded,
    MuteOrigin,
    MuteStarted,
    MuteSuggested,
)
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.samples import AlertObservation, ChecksObservation, LogObservation
from engine.observe.topology import model
from engine.observe.topology.health import Availability, SiteHealth
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.warnings import WarningGrouper
from engine.reports.incidents.views.mutes import MuteView
from engine.reports.incidents.views.situation import open_problems
from engine.reports.incidents.views.warnings import active_warnings
from tests.cluster_harness import AGENTS, OPERATOR
from tests.unit.agents.checked_site import (
    CHECKS,
    DB,
    DISK,
    FLEET,
    LOCK,
    PROXY,
    QUEUE,
    REDIS,
    WEB,
    WIKI,
    WORKER,
    Site,
)

SITES = ("a.example", "b.example")


class Server(Site):
    """A fleet whose proxy serves two static sites, with the engine's view and the notifier."""

    def __init__(self, **options):
        self.known, self.view, self.sent = (), None, []
        self.incident_groups, self.warning_groups = NotificationGrouper(), WarningGrouper()
        super().__init__(checks={**CHECKS, SITE_DOWN.id: SITE_DOWN}, **options)

    def connect(self, *services):
        self.known = (KnownProblemsConfig(self.now_ms // 1_000, services, findings=True),)
        self.restart_agents()
        self.run(70)

    def restart_agents(self):
        super().restart_agents()
        for it in self._planners:
            it.mutes.known_problems = self.known

    def run(self, seconds, step_s=2):
        for _ in range(seconds // step_s):
            super().run(step_s, step_s)
            state_machine, window, now_ms = self.state_machine, self.windows[0], self.now_ms
            self.view = MuteView(state_machine, window, now_ms, before=self.view)
            warnings = active_warnings(state_machine, window, {}, now_ms)
            self.targets = self.view.target_rows(warnings)
            status = self.view.in_situation(
                EngineStatusReport(
                    at_ms=now_ms,
                    epoch=0,
                    fleet="site",
                    cluster="c",
                    problems=open_problems(state_machine, window, {}, now_ms=now_ms)[0],
                    warnings=self.view.in_warnings(warnings),
                )
            )
            self.sent += self.incident_groups.step(status, (), now_ms)
            self.warnings = self.warning_groups.step(status, now_ms)

    def mute(self, name, seconds=0):
        target = find_target(name, self.targets, "a target").target
        self.harness.submit(
            OPERATOR,
            MuteStarted(self.harness.command(), target, seconds and self.now_ms + 1_000 * seconds),
        )
        self.sent = []

    def false_alarm(self, index=-1):
        it = self.state_machine.open_incidents[index]
        self.harness.submit(
            OPERATOR,
            IncidentClosedManually(
                self.harness.command(), it.key, it.version, ManualResolution.FALSE_ALARM
            ),
        )

    def break_site(self, name):
        self.find(SITE_DOWN, PROXY, value=403, site=name, object=CheckedObject("site", name))
        self.findings[name] = self.findings.pop(SITE_DOWN.id)

    @property
    def has_paged(self):
        return any(it.is_open_page for it in self.sent)

    def _observe(self):
        *others, checks = super()._observe()
        system = model.SystemMap(sites=tuple(model.Site(it, PROXY) for it in SITES))
        health = tuple(
            SiteHealth(
                it, Availability.DOWN if it in self.findings else Availability.UP, has_worked=True
            )
            for it in SITES
        )
        return [
            *others,
            ChecksObservation(self.now_ms, replace(checks.report, system_map=system, sites=health)),
        ]


def with_dead(service, **options):
    server = Server(**options)
    server.kill(service)
    server.connect(service)
    return server


def test_a_known_problem_survives_a_reboot_in_which_it_runs_for_a_moment():
    server = with_dead(WORKER)
    server.restart_agents()
    server.restart(WORKER)
    server.run(30)
    server.kill(WORKER)
    server.run(80)
    assert not server.incidents
    assert [(it.name, it.origin) for it in server.view.rows(server.targets, {}).values()] == [
        (WORKER, "known-problem")
    ]


def test_a_recovered_known_problem_that_is_down_after_a_reboot_opens_an_incident():
    server = with_dead(WORKER)
    server.restart(WORKER)
    server.run(70)
    server.kill(WORKER)
    server.restart_agents()
    server.run(30)
    assert server.cause.service == WORKER


@pytest.mark.parametrize(("result", "is_known"), [("stopped", True), (CLEAN_EXIT, False)])
def test_a_failed_job_recovers_only_by_a_successful_run(result, is_known):
    services = tuple(replace(it, job=it.name == WORKER) for it in FLEET.service)
    server = with_dead(WORKER, fleet=replace(FLEET, service=services))
    server.processes[WORKER] = ObservedState(
        False, "next", exit=result, phase=OrchestratorPhase.ENDED
    )
    read = server._status
    server._status = lambda: replace(
        found := read(), services=tuple(replace(it, exit=result) for it in found.services)
    )
    server.run(70)
    assert bool(server.state_machine.mutes) is is_known


def test_an_unrelated_outage_is_not_blamed_on_a_known_problem_and_ends():
    server = with_dead(WIKI)
    server.fail_users()
    server.run(60)
    assert server.cause.service != WIKI
    assert not any(it.acknowledged for it in server.sent)
    server.heal()
    server.run(120)
    assert not server.state_machine.open_incidents


def test_a_known_problem_that_a_failing_service_needs_is_named_but_not_fixed():
    server = with_dead(DB)
    server.fail_users()
    server.run(90)
    assert (server.cause.service, server.has_paged) == (DB, True)
    assert not any(it.proposals for it in server.incidents[0].attempts)


def test_an_unmuted_known_problem_opens_an_incident():
    server = with_dead(WORKER)
    server.harness.submit(OPERATOR, MuteEnded(server.harness.command(), "service:worker"))
    server.run(20)
    assert server.cause.service == WORKER


def test_known_findings_are_announced_once_and_a_warning_that_gets_critical_pages():
    server = Server()
    server.find(DISK, severity=FindingSeverity.WARNING, preexisting=True)
    server.find(QUEUE, WORKER, preexisting=True)
    server.connect()
    assert ([len(it.warnings) for it in server.warnings], server.incidents) == ([2], [])
    server.find(DISK)
    server.run(60)
    assert server.has_paged


def test_a_mute_stops_the_pages_of_an_open_incident_until_it_expires():
    server = Server()
    server.fail_users()
    server.find(LOCK, DB)
    server.run(40)
    assert server.has_paged
    server.mute(DB, 100)
    server.run(96)
    assert {it.state for it in server.sent} == {"Acknowledged by alice (muted)"}
    server.run(10)
    assert server.has_paged


@pytest.mark.parametrize("open_for_s", [0, 60])
def test_a_muted_site_does_not_silence_another_site_of_its_proxy(open_for_s):
    server = Server()
    server.break_site(SITES[0])
    server.run(open_for_s)
    server.mute(SITES[0])
    server.run(80)
    assert not server.has_paged
    server.break_site(SITES[1])
    server.run(60)
    assert server.has_paged


def test_a_muted_incident_ends_without_a_page_and_so_does_its_mute():
    server = Server()
    server.break_site(SITES[0])
    server.run(60)
    server.mute(SITES[0])
    server.run(10)
    server.heal()
    server.run(100)
    assert (server.has_paged, server.sent[-1].is_over, server.state_machine.mutes) == (
        False,
        True,
        {},
    )


def test_a_muted_warning_is_not_cleared_and_is_notified_when_the_mute_expires():
    server = Server()
    server.find(DISK, severity=FindingSeverity.WARNING)
    server.run(40)
    server.mute(server.warnings[0].facts[-1].words.split()[-1], 300)
    server.run(290, 10)
    assert [it.state for it in server.warnings] == ["Warning"]
    server.run(60, 10)
    assert [it.state for it in server.warnings] == ["Warning"] * 2


def test_a_check_that_cannot_run_ends_no_mute():
    server = Server()
    server.find(QUEUE, WORKER, preexisting=True)
    server.connect()
    server.check_error = "denied"
    server.restart_agents()
    server.run(100)
    assert server.state_machine.mutes


def test_a_false_alarm_reopens_only_after_a_recovery():
    server = Server()
    for count in (1, 2):
        server.fail_users()
        server.find(LOCK, DB)
        server.run(40)
        server.false_alarm()
        server.run(80)
        assert [it.status for it in server.incidents] == [IncidentStatus.ENDED] * count
        server.heal()
        server.run(80)


@pytest.mark.parametrize(
    "fail",
    [
        lambda it: it.kill(WEB),
        lambda it: it.find(QUEUE, DB),
        lambda it: setattr(it, "probe_failure", "HTTP status 502"),
    ],
)
def test_a_different_failure_after_a_false_alarm_opens_an_incident(fail):
    server = Server()
    server.fail_users()
    server.find(LOCK, DB)
    server.run(40)
    server.false_alarm()
    server.run(4)
    server.restart_agents()
    server.run(30)
    assert len(server.incidents) == 1
    fail(server)
    server.run(20)
    assert len(server.incidents) == 2


def test_one_agent_cannot_mute_and_operators_mutes_are_bounded():
    harness = Server().harness
    harness.submit(AGENTS[0], MuteSuggested("service:web", MuteOrigin.KNOWN_PROBLEM, 1))
    assert not harness.state_machine.mutes
    for number in range(MAX_MUTES + 1):
        harness.submit(OPERATOR, MuteStarted(harness.command(), f"site:{number}"))
    assert len(harness.state_machine.mutes) == MAX_MUTES


def test_an_unknown_target_gets_close_matches():
    with pytest.raises(CommandError, match="Close matches: worker"):
        find_target("workerr", Server().targets, "a target")


def test_a_false_alarm_outlasts_the_mute_of_its_incident():
    server = Server()
    server.find(LOCK, DB)
    server.run(30)
    server.mute(DB, 20)
    server.run(10)
    server.false_alarm()
    server.run(40)
    assert len(server.incidents) == 1


def test_connect_stores_only_the_broken_services_as_known_problems():
    states = {
        "sync": "down (exit-code)",
        "Old": "stopped",
        "cache": "unhealthy",
        "cluster": "1 instance errored",
        "web": "",
        "api": "1 of 2 ready",
        "job": "completed",
    }
    found = [
        DiscoveredService(name=name, location="", resource={}, state=it)
        for name, it in states.items()
    ]
    settings = msgspec.toml.decode(
        known_problems_text(found, 9, is_first=True), type=EngineSettings
    )
    assert settings.known_problems == (KnownProblemsConfig(9, ("sync", "old"), findings=True),)
    assert not known_problems_text(found[2:], 9, is_first=False)


@pytest.mark.parametrize("logged", ["disk-full", ""])
def test_a_disk_that_was_full_at_connect_explains_a_later_outage_that_logs_it(logged):
    server = Server()
    server._checks[DISK.id] = replace(DISK, cause="disk-full")
    server.find(DISK, preexisting=True, affected=(DB,))
    server.connect()
    server.fail_users()
    for _ in range(15):
        for window in server.windows:
            window.add(LogObservation(server.now_ms, WEB, "error", "write failed", 9, logged))
        server.run(4)
    assert server.has_paged
    assert (DISK.id in str(server.cause)) is bool(logged)


def test_the_incident_of_a_muted_site_pages_when_the_probe_fails_later():
    server = Server()
    server.break_site(SITES[0])
    server.run(50)
    server.mute(SITES[0])
    server.fail_users()
    server.run(4)
    server.probe_failure = ""
    server.run(20)
    assert not server.has_paged
    server.fail_users()
    server.run(60)
    assert server.has_paged


def test_the_incident_of_a_muted_service_does_not_hide_a_later_fault_of_its_database():
    server = Server()
    server.kill(WEB)
    server.fail_users()
    server.run(50)
    server.mute(WEB)
    server.run(20)
    server.find(LOCK, DB)
    server.run(200)
    assert server.has_paged


def fire_alert(server, service, fingerprint="disk"):
    for window in server.windows:
        window.add(AlertObservation(server.now_ms, service, fingerprint, firing=True))


def log_faults(server, service, seconds):
    for _ in range(seconds // 2):
        for window in server.windows:
            window.add(LogObservation(server.now_ms, service, "error", "failed", 9, "disk-full"))
        server.run(2)


@pytest.mark.parametrize("delay_s", [2, 120])
def test_the_incident_of_a_muted_site_does_not_hide_a_later_alert_of_its_proxy(delay_s):
    server = Server()
    server.break_site(SITES[0])
    server.run(16)
    server.mute(SITES[0])
    server.run(delay_s)
    assert not server.has_paged
    fire_alert(server, PROXY)
    server.run(90)
    assert server.has_paged


def test_a_muted_cause_covers_the_earlier_alerts_of_its_callers_but_no_later_one():
    server = Server()
    server.kill(DB)
    server.fail_users()
    server.run(14)
    fire_alert(server, WEB, "errors")
    server.run(30)
    server.mute(DB)
    fire_alert(server, DB)
    log_faults(server, WEB, 60)
    assert not server.has_paged
    fire_alert(server, WEB)
    server.run(300, 4)
    assert server.has_paged


def test_a_restart_of_the_engine_does_not_put_a_later_alert_under_a_mute():
    server = Server()
    server.kill(DB)
    server.fail_users()
    server.run(44)
    server.mute(DB)
    server.run(60)
    fire_alert(server, WEB)
    server.view = None
    server.run(300, 4)
    assert server.has_paged


def test_a_muted_finding_does_not_hide_a_later_fault_in_its_services_log():
    server = Server()
    server.find(QUEUE, WORKER)
    server.run(10)
    (tracked,) = server.windows[0].checks.current(server.now_ms)
    server.harness.submit(OPERATOR, MuteStarted(server.harness.command(), finding_target(tracked)))
    server.run(60)
    server.sent = []
    log_faults(server, WORKER, 90)
    assert server.has_paged


def test_the_log_of_a_muted_sites_proxy_does_not_page_while_the_site_recovers():
    server = Server()
    server.break_site(SITES[0])
    server.run(30)
    server.mute(SITES[0])
    log_faults(server, PROXY, 30)
    server.heal()
    server.run(100)
    assert not server.has_paged


@pytest.mark.parametrize("subject", [PROXY, DB])
def test_closing_a_declared_incident_mutes_no_symptom_of_a_real_one(subject):
    server = Server()
    server.kill(WEB)
    server.fail_users()
    server.run(40)
    server.harness.submit(OPERATOR, IncidentDeclared(server.harness.command(), subject, 2, "odd"))
    server.run(10)
    assert len(server.state_machine.open_incidents) == 2
    server.false_alarm()
    server.run(10)
    assert not server.state_machine.mutes


def test_a_false_alarm_mutes_no_symptom_that_another_open_incident_has():
    server = Server()
    server.find(LOCK, DB)
    server.fail_users()
    server.run(60)
    server.kill(REDIS)
    server.run(40)
    assert len(server.state_machine.open_incidents) == 2
    server.false_alarm(0)
    server.run(10)
    assert [it.partition("/")[0] for it in server.state_machine.mutes] == [f"finding:{LOCK.id}"]


def test_a_service_that_was_down_at_connect_is_announced_until_it_runs():
    server = with_dead(WORKER)
    [message] = server.warnings
    assert (message.finding.service, message.ended_ms, server.has_paged) == (WORKER, 0, False)
    assert find_target(message.facts[-1].words.split()[-1], server.targets, "").name == WORKER
    server.mute(WORKER)
    server.run(70)
    assert not server.warnings[0].ended_ms
    server.restart(WORKER)
    server.run(70)
    assert server.warnings[0].ended_ms
