"""A recovery is reported and shown as soon as it has happened."""

from types import SimpleNamespace

from engine.agents.planning.planner import RESUBMIT_INTERVAL_MS
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    IncidentOpened,
    IncidentRecovered,
    SourceKind,
    SymptomSource,
    SymptomSourcesCited,
)
from engine.reports.incidents.views.incident import LINGER_WITH_OTHERS_MS, incident_to_show
from tests.cluster_harness import AGENTS
from tests.unit.agents.checked_site import WEB, Site
from tests.unit.agents.test_success_needs_evidence import restart_and_heal, run_until


def test_a_withdrawn_recovery_is_reported_again_without_a_delay(monkeypatch):
    monkeypatch.setattr(
        "engine.agents.planning.planner.RESUBMIT_INTERVAL_MS", 1_000 * RESUBMIT_INTERVAL_MS
    )
    site = Site()
    submit = site.harness.submit

    def lose_other_reports(agent, operation):
        is_lost = isinstance(operation, IncidentRecovered) and agent != AGENTS[0]
        return [] if is_lost else submit(agent, operation)

    site.kill(WEB)
    restart_and_heal(site)
    monkeypatch.setattr(site.harness, "submit", lose_other_reports)
    site.run(20)
    [incident] = site.incidents
    assert incident.attempt.recovered == {AGENTS[0]}

    source = SymptomSource(SourceKind.ORCHESTRATOR, WEB)
    submit(AGENTS[0], SymptomSourcesCited(incident.key, (source,)))
    assert not incident.attempt.recovered
    site.run(3)

    assert incident.attempt.recovered == {AGENTS[0]}


def test_the_claim_of_one_agent_does_not_hide_a_recovery():
    site = Site()
    site.kill(WEB)
    run_until(restart_and_heal(site), IncidentStatus.RECOVERED)
    [recovered] = site.incidents
    site.harness.submit(
        AGENTS[0], IncidentOpened(site.state_machine.next_key(WEB), recovered.anomalies)
    )
    timelines = SimpleNamespace(closed_ms={recovered.key: site.now_ms})

    def shown(after_ms, failing=()):
        return incident_to_show(
            site.state_machine, timelines, site.now_ms + after_ms, failing
        ).status

    assert shown(1_000) is IncidentStatus.RECOVERED
    assert shown(1_000, failing={WEB}) is IncidentStatus.CLAIMED
    assert shown(LINGER_WITH_OTHERS_MS + 1) is IncidentStatus.CLAIMED
