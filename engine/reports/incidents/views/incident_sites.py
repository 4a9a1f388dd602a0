"""Finds the sites of an open incident before the agents have cited their outages. No I/O."""

from engine.agents.diagnosis.scope import causes_of, initial_services, is_about_findings
from engine.agents.symptoms.site_outages import only_site_of, services_behind
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import ServiceName
from engine.observe.fleet.finding_refs import is_site_subject, site_subject
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.findings import failing_sites, findings_of

SAME_OUTAGE_MS = 60_000
"""A site that went down longer than this before an incident opened has another problem."""


def down_sites(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    opened_ms: int,
    now_ms: int,
) -> tuple[str, ...]:
    """Return the sites that are down, need the failing services and belong to no other incident."""
    if is_site_subject(incident.subject):
        return tuple(it for it in window.checks.sites if site_subject(it) == incident.subject)
    others = [it for it in state_machine.open_incidents if it.key != incident.key]
    taken = {name for it in others for name in failing_sites(findings_of(it, state_machine))}
    subjects = {it.subject for it in others}
    failing = _failing_services(incident, state_machine, window)
    if is_about_findings(incident):
        failing -= _running_proxies(window)  # A finding about a proxy does not explain every site.

    def is_own(outage: TrackedFinding) -> bool:
        is_taken = outage.site in taken or not subjects.isdisjoint(
            (outage.service, site_subject(outage.site))
        )
        is_recent = outage.onset_ms >= (opened_ms or now_ms) - SAME_OUTAGE_MS
        return is_recent and not is_taken and bool(failing & services_behind(outage, window))

    outages = (it for it in window.checks.critical(now_ms) if it.is_site_outage)
    return tuple(sorted({it.site for it in outages if is_own(it)}))


def only_site(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, window: SlidingWindow
) -> str:
    """Return the site that leads to the failing services, or "" unless there is exactly one."""
    return only_site_of(window, _failing_services(incident, state_machine, window))


def _failing_services(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, window: SlidingWindow
) -> frozenset[ServiceName]:
    """Return the failing services, without a proxy that only passes on their errors."""
    failing = causes_of(incident) or initial_services(incident, state_machine.manifest)
    return failing - _running_proxies(window) or failing


def _running_proxies(window: SlidingWindow) -> set[ServiceName]:
    proxies = {ServiceName(it.proxy) for it in window.checks.sites.values()}
    return {it for it in proxies if (status := window.status(it)) is None or status.alive}
