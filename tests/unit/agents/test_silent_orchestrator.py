"""Failures while the orchestrator does not respond, as when Docker restarts many containers."""

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import Anomaly, IncidentOpened, SignalId, SignalKind
from engine.observe.telemetry.samples import USERS
from tests.cluster_harness import AGENTS
from tests.unit.agents.checked_site import PROXY, Site

UNCONFIRMED = {IncidentStatus.CLAIMED, IncidentStatus.UNFOUNDED}


def test_an_early_claim_is_confirmed_only_if_the_failures_outlast_a_restart() -> None:
    site = Site()
    site.has_status = False
    site.fail_users()
    site.run(3)
    failing = Anomaly(SignalId(PROXY, SignalKind.ERRORS, USERS), 1_000, 0, 2, 970)
    key = site.state_machine.next_key(site.state_machine.manifest.slo.subject)
    site.harness.submit(AGENTS[0], IncidentOpened(key, (failing,)))
    site.run(20)
    assert {it.status for it in site.incidents} <= UNCONFIRMED

    site.run(12)
    assert {it.status for it in site.incidents} - UNCONFIRMED
