"""A service that keeps crashing and recovering gets one notification, and planned restarts get none."""

from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace

from engine.core.types import ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.systemd.binding import Systemd
from engine.observe.fleet.manifest import FleetStatus
from engine.outputs.notify.engine_status import (
    ActiveWarning,
    EngineStatusReport,
    FieldLabel,
    StatedCause,
)
from engine.outputs.notify.grouping import NotificationGrouper
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.warnings import WarningGrouper
from engine.reports.incidents.views.repeated_crashes import CRASH_WINDOW_MS, RepeatedCrashes
from tests.unit.agents.checked_site import WEB, WORKER, Site
from tests.unit.notify.notifier_harness import CLUSTER, open_problem

if TYPE_CHECKING:
    from engine.remediation.resources.bindings import Binding


class RestartingSite(Site):
    """A site whose orchestrator restarts services, and the notifications about its warnings."""

    def __init__(self) -> None:
        super().__init__()
        self.resources: dict[str, Binding] = {WEB: Systemd("web.service")}
        self.sent = dict[str, NotificationMessage]()
        self.warnings: tuple[ActiveWarning, ...] = ()
        self._crashes, self._grouper = RepeatedCrashes(), WarningGrouper()
        self.wait(5)

    def crash(self, service: ServiceName, how: str, times: int = 1, release: str = "") -> None:
        for number in range(times):
            restarts = self.processes[service].restarts + 1
            self.restart(service, release and f"{release}.{number}")
            self.processes[service] = replace(
                self.processes[service], restarts=restarts, last_exit=how
            )
            self.wait(25)

    def wait(self, seconds: int) -> None:
        for _ in range(seconds // 5):
            self.run(5, step_s=5)
            self.warnings = self._crashes.warnings(
                self.state_machine, self.windows[0], self.resources, self.now_ms
            )
            for it in self._grouper.step(self.report, self.now_ms):
                self.sent[it.name] = it

    @property
    def report(self) -> EngineStatusReport:
        return EngineStatusReport(self.now_ms, "site", CLUSTER, 0, warnings=self.warnings)

    def _status(self) -> FleetStatus:
        pairs = zip(super()._status().services, self.processes.values(), strict=True)
        return FleetStatus(
            tuple(replace(a, restarts=b.restarts, last_exit=b.last_exit) for a, b in pairs)
        )


def test_one_notification_has_the_count_the_time_the_reason_and_the_next_step() -> None:
    site = RestartingSite()

    site.crash(WEB, "signal 11", times=18)

    [message] = site.sent.values()
    assert message.title == (
        "web keeps crashing and restarting: 4 times in 1 min 15 s, last with signal 11 (SIGSEGV). "
        "Look for the cause in its log"
    )
    facts = {it.label: it.words for it in message.facts}
    assert facts[FieldLabel.NEXT_COMMAND] == "journalctl --unit=web.service --lines=50"


def test_the_warning_ends_after_an_hour_without_a_crash() -> None:
    site = RestartingSite()
    site.crash(WORKER, "code 1", times=3)
    assert site.warnings

    site.now_ms += CRASH_WINDOW_MS
    site.wait(5)

    assert not site.warnings


@pytest.mark.parametrize(
    ("service", "how", "times", "is_warned"),
    [
        (WEB, "signal 11", 2, False),
        (WEB, "code 0", 4, False),
        (WEB, "code 0", 5, True),
        (WORKER, "code 0", 8, False),
    ],
)
def test_clean_exits_count_only_for_a_server_and_only_if_they_are_frequent(
    service: ServiceName, how: str, times: int, *, is_warned: bool
) -> None:
    site = RestartingSite()

    site.crash(service, how, times)

    assert ["keeps exiting" in it.finding.summary for it in site.warnings] == [True] * is_warned


def test_manual_restarts_and_deployments_stay_quiet() -> None:
    site = RestartingSite()
    for _ in range(6):
        site.restart(WEB)
        site.wait(10)

    site.crash(WEB, "signal 9", times=6, release="2")

    assert not site.sent


def test_a_kubernetes_workload_is_left_to_its_own_warning() -> None:
    site = RestartingSite()
    site.resources[WEB] = Kubernetes("", "shop", "web")

    site.crash(WEB, "code 1", times=3)

    assert not site.warnings


def test_restarts_during_a_gap_in_the_monitoring_are_not_counted() -> None:
    site = RestartingSite()
    site.has_status = False
    site.crash(WEB, "code 1", times=4)
    site.has_status = True

    site.wait(10)

    assert not site.warnings


def test_crashes_during_an_incident_are_in_its_notification_and_get_no_second_one() -> None:
    site, grouper = RestartingSite(), NotificationGrouper()
    site.kill(WEB)
    site.fail_users()
    site.wait(20)
    site.crash(WEB, "signal 11", times=3)
    problem = replace(open_problem(1), cause=StatedCause(WEB, "crash"))

    [opened] = grouper.step(replace(site.report, problems=(problem,)), (), site.now_ms)
    site.heal()
    site.wait(120)
    [resolved] = grouper.step(site.report, (), site.now_ms)

    assert not site.state_machine.open_incidents
    assert not site.sent
    for message in (opened, resolved):
        facts = {it.label: it.words for it in message.facts}
        assert facts[FieldLabel.RESTARTS].endswith(
            "restarted 3 times in 50 s, last with signal 11 (SIGSEGV)."
        )


@pytest.mark.parametrize("is_replaced", [True, False])
def test_the_crashes_of_a_replaced_container_end_with_their_incident(*, is_replaced: bool) -> None:
    site = RestartingSite()
    site.kill(WEB)
    site.fail_users()
    site.wait(20)
    site.crash(WEB, "code 2", times=3)
    if is_replaced:
        site.restart(WEB)
    site.wait(5)
    assert site.warnings

    site.heal()
    site.wait(120)

    assert not site.state_machine.open_incidents
    assert bool(site.warnings) != is_replaced
