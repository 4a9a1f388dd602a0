"""The diagnosis of failures that begin with a restart or a release."""

import pytest

from engine.agents.symptoms.traffic_suspects import traffic_suspects
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import FaultKind, IncidentDiagnosed, RollBack
from engine.observe.telemetry.probe_failures import TIMEOUT, status_reason
from engine.observe.telemetry.samples import LogObservation
from tests.unit.agents.checked_site import ERRORS, PROXY, WEB, Site


@pytest.mark.parametrize(("release", "kind"), [("2", FaultKind.BAD_DEPLOY), ("", FaultKind.ERRORS)])
def test_new_errors_behind_a_failing_probe_are_dated(release: str, kind: FaultKind) -> None:
    site = Site()
    site.probe_failure = status_reason(503)
    site.run(3)
    site.restart(WEB, release)
    for _ in range(40):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, WEB, "error", "LoadError: no such gem", 1))
        site.run(1)

    best = next(it for it in site.submitted if isinstance(it, IncidentDiagnosed)).hypotheses[0]
    assert (best.service, best.kind) == (WEB, kind)


@pytest.mark.parametrize(("status", "blamed"), [(503, PROXY), (500, WEB)])
def test_a_proxy_that_reaches_nothing_since_its_restart_is_blamed(status: int, blamed: str) -> None:
    site = Site()
    site.restart(WEB, "2")
    site.run(20)
    site.restart(PROXY)
    site.failing_per_s, site.failure_status = 10, status
    site.run(20)
    site.find(ERRORS, WEB, limit=9)
    site.run(2)

    assert list(traffic_suspects(site.windows[0], site.now_ms)) == [blamed]


def test_a_release_that_runs_out_of_memory_is_rolled_back() -> None:
    site = Site()
    site.restart(WEB, "2")
    site.run(50)
    line = "NoMemoryError: failed to allocate memory"
    for _ in range(12):
        for window in site.windows:
            window.add(LogObservation(site.now_ms, WEB, "error", line, 2, "memory-used-up"))
        site.run(1)

    assert [type(it) for it in site.actions] == [RollBack]
    assert site.incidents[0].status is not IncidentStatus.ESCALATED


@pytest.mark.parametrize(("reason", "is_early"), [(TIMEOUT, False), (status_reason(502), True)])
def test_a_service_that_queues_requests_may_load_for_longer(reason: str, *, is_early: bool) -> None:
    site = Site()
    site.restart(WEB)
    site.probe_failure = reason
    site.run(40)
    assert bool(site.incidents) is is_early

    site.run(15)
    assert site.incidents


def test_a_first_timeout_that_comes_late_in_a_start_opens_no_claim() -> None:
    site = Site()
    site.restart(WEB)
    site.probe_failure = status_reason(502)
    site.run(24)
    site.fail_users()
    site.run(16)

    assert not site.incidents
