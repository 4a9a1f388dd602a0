"""History of closed incidents: a summary of each, and the success record of each action. No I/O.

The history is derived from the log, so it is the same in every agent. It contains no free text.
"""

import re
from collections.abc import Collection, Iterable, Mapping

from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.action_guards import trust_suffix
from engine.consensus.cluster.effective_policy import EffectivePolicy
from engine.consensus.state_machine.earned_trust import sharing_trust
from engine.consensus.state_machine.state import (
    ActionTrackRecord,
    IncidentLifecycleState,
    IncidentSignature,
    IncidentStatus,
    record_key,
)
from engine.core.types import (
    HypothesisEvidence,
    IncidentKey,
    OutcomeKind,
    ServiceName,
    SignalId,
    SignalKind,
)

Effects = Mapping[int, bool | None]
"""By attempt, whether its fix helped. None if that is unknown."""

MAX_REMEMBERED = 4096
MAX_SIGNALS = 8
_KEY = re.compile(r"[^/\s]+/[^#\s]+#\d+")


def signals_of(incident: IncidentLifecycleState) -> tuple[tuple[ServiceName, SignalKind], ...]:
    """Return the distinct (service, signal kind) pairs that were anomalous when ``incident`` opened."""
    found = dict.fromkeys((it.signal.service, it.signal.kind) for it in incident.anomalies)
    return tuple(found)[:MAX_SIGNALS]


def evidence_of(
    incident: IncidentKey, suspect: ServiceName, weight_permille: int
) -> HypothesisEvidence:
    """Return evidence that ``suspect`` is the cause, because it caused the similar past ``incident``.

    The evidence has the signal kind of orchestrator events, so that agents do not try to find it in the logs.
    """
    return HypothesisEvidence(SignalId(suspect, SignalKind.EVENTS), weight_permille, incident)


def incident_in(evidence: HypothesisEvidence) -> str:
    """Return the key of the earlier incident that ``evidence`` cites, or an empty string."""
    named = evidence.signal.kind is SignalKind.EVENTS and _KEY.fullmatch(evidence.template)
    return evidence.template if named else ""


def signature_of(
    incident: IncidentLifecycleState,
    at: int,
    eased: Collection[int] = (),
    effects: Effects | None = None,
) -> IncidentSignature:
    """Summarize a closed incident: its symptoms, its diagnosis and the results of its actions.

    The summary records the ledger entry that closed the incident (``at``). Repair attempts in which
    the service was already recovering before the action ran (``eased``) are left out. From format
    4.2 on, ``effects`` decides which fixes helped, and those with an unknown effect are left out too.
    """
    diagnosis = incident.last_diagnosis
    first = diagnosis.hypotheses[0] if diagnosis is not None and diagnosis.hypotheses else None
    return IncidentSignature(
        incident=incident.key,
        closed_at=at,
        status=incident.status,
        signals=signals_of(incident),
        service=first.service if first is not None else ServiceName(""),
        fault=first.kind if first is not None else None,
        repairs=tuple(_repairs_of(incident, eased, effects)),
    )


def _repairs_of(
    incident: IncidentLifecycleState, eased: Collection[int], effects: Effects | None
) -> list[tuple[ServiceName, str, bool]]:
    """Return each executed action with its service and whether it resolved the incident."""
    found = []
    for attempt in incident.attempts:
        plan = attempt.certificate.plan if attempt.certificate is not None else None
        if plan is None or OutcomeKind.DONE not in attempt.outcomes.values():
            continue
        if attempt.number in eased:
            continue
        is_last = attempt is incident.attempt and incident.status is IncidentStatus.RECOVERED
        helped = is_last if effects is None else effects[attempt.number]
        if helped is not None:
            found += [
                (
                    it.service,
                    tag_of(it) + ("" if effects is None else trust_suffix(it, plan)),
                    helped,
                )
                for it in plan.actions
            ]
    return found


def newest_results(
    memory: Iterable[IncidentSignature], limit: int, policy: EffectivePolicy | None = None
) -> dict[str, tuple[bool, ...]]:
    """Return, by service and action, whether each of the latest executions helped, oldest first.

    The number of executions is limited to the given maximum. With ``policy``, the instances of a
    service share their results, and a fix that ran on several of them counts once.
    """
    found: dict[str, tuple[bool, ...]] = {}
    for it in memory:
        counted: dict[tuple[str, bool], str] = {}
        for service, repair, helped in it.repairs:
            for key in (record_key(name, repair) for name in sharing_trust(service, policy)):
                if counted.setdefault((key, helped), service) == service:
                    found[key] = (*found.get(key, ()), helped)[-limit:]
    return found


def record_closed_incident(
    incident: IncidentLifecycleState,
    at: int,
    memory: list[IncidentSignature],
    records: dict[str, ActionTrackRecord],
    eased: Collection[int] = (),
    effects: Effects | None = None,
    *,
    defers_successes: bool = False,
) -> None:
    """Add a closed incident to the incident history, and update the success counts of its actions."""
    signature = signature_of(incident, at, eased, effects)
    memory.append(signature)
    del memory[:-MAX_REMEMBERED]
    for service, repair, helped in signature.repairs:
        record = records.setdefault(record_key(service, repair), ActionTrackRecord())
        if helped:
            record.helped += not defers_successes
        else:
            record.failed += 1
