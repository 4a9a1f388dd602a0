"""Warnings about a cluster's workloads that are degraded but have no incident. No I/O."""

import hashlib
import shlex
from collections.abc import Iterator, Mapping, Sequence

from engine.agents.diagnosis.scope import causes_of
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import ActiveWarning
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.reports.incidents.views.warnings import MAX_WARNINGS
from engine.stream.findings import DEGRADED_CHECK, FindingObject, ShownFinding


def workload_warnings(
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    resources: Mapping[str, Binding],
    now_ms: int,
) -> tuple[ActiveWarning, ...]:
    """Return one warning for each degraded workload and for each faulty object that routes to one.

    A warning is held back while its service is in maintenance, or is the subject or the cause of an
    incident.
    """
    incidents = [
        it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
    ]
    troubled = {name for it in incidents for name in (it.subject, *causes_of(it))}
    found: dict[str, ActiveWarning] = {}
    for spec in state_machine.manifest.service:
        status, binding = window.status(spec.name), resources.get(spec.name)
        if status is None or not status.findings or not window.knows_status(spec.name, now_ms):
            continue
        is_incident = spec.name in troubled
        is_muted = is_incident or spec.name in state_machine.planned
        namespace = binding.cluster_namespace if isinstance(binding, LocalBinding) else ""
        for it, summary in _due(status.findings, now_ms):
            # A workload has one degraded state at a time, and a change of that state is no news.
            problem = "degraded" if it.meaning.is_state else it.kind
            key = " ".join((DEGRADED_CHECK, spec.node, namespace, it.thing, problem))
            kind, _, name = it.thing.partition(" ")
            finding = ShownFinding(
                id=hashlib.sha256(key.encode()).hexdigest(),
                check=DEGRADED_CHECK,
                object=FindingObject(kind.lower(), name),
                summary=summary,
                next_command=_next_command(it, binding),
                service=spec.name,
                node=spec.node,
                since_ms=it.since_ms,
            )
            if is_incident or key not in found:
                found[key] = ActiveWarning(key, finding, is_muted, is_incident)
    return tuple(found.values())[:MAX_WARNINGS]


def _due(
    findings: Sequence[OrchestratorFinding], now_ms: int
) -> Iterator[tuple[OrchestratorFinding, str]]:
    """Yield the findings that have lasted long enough for a warning, each with its summary."""
    cause = next((it for it in findings if it.meaning.keeps_from_work), None)
    for it in findings:
        after_ms = it.meaning.warn_after_ms
        if after_ms is not None and now_ms - it.since_ms >= after_ms and not it.is_guess:
            because = f": {cause.in_words}" if cause is not None and it.meaning.is_state else ""
            yield it, f"{it.in_words}{because}."


def _next_command(finding: OrchestratorFinding, binding: Binding | None) -> str:
    """Return a read-only command that shows the object of ``finding``."""
    kind, _, name = finding.thing.partition(" ")
    thing = f"{kind.lower()}/{name}"
    tool, *words = finding.meaning.command.format(thing=thing, kind=kind.lower(), name=name).split()
    client = (binding.cluster_command if isinstance(binding, LocalBinding) else ()) or (tool,)
    is_read_only = words[0] in ("get", "describe", "logs")
    return shlex.join((*client, *(words if is_read_only else ("describe", thing))))
