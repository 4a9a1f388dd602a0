"""The ledger records from which ``incident explain`` shows a decision. They affect no decision. No I/O."""

from collections.abc import Iterator, Mapping

from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.model import Candidate, Decision, Mechanism, Objection, Wait
from engine.core.types import MAX_TEXT, FactsRecorded, IncidentKey, RecordedFact

CANDIDATE, WAIT = "diagnosis-candidate", "diagnosis-wait"
RECORD_KINDS = frozenset({CANDIDATE, WAIT})
MAX_CAUSES, MAX_RULED_OUT = 4, 4
"""The limits for one diagnosis, because every agent stores the ledger for ever."""


def wait_record(incident: IncidentKey, wait: Wait, now_ms: int) -> FactsRecorded:
    """Return the record that an agent has begun to wait."""
    return FactsRecorded(
        WAIT,
        now_ms,
        incident,
        _facts({"reason": wait.reason.value, "deadline_ms": wait.deadline_ms}),
    )


def candidate_records(
    incident: IncidentKey, decision: Decision, now_ms: int
) -> Iterator[FactsRecorded]:
    """Yield a record for each of the leading causes, and then for each candidate that was ruled out."""
    permille = {(it.service, it.kind): it.probability_permille for it in hypotheses_of(decision)}
    listed = set[tuple[str, str]]()
    for it in decision.causes:
        # The ranking also names the service of a finding or a change, which is no second cause.
        is_repeat = it.hypothesis is not None and (it.service, it.fault) in listed
        is_negligible = it.hypothesis is not None and (it.service, it.fault) not in permille
        if is_repeat or is_negligible or len(listed) >= MAX_CAUSES:
            continue
        listed.add((it.service, it.fault))
        doubt = next(
            (
                each
                for each in decision.doubts
                if it.finding and each.candidate.finding == it.finding
            ),
            None,
        )
        values = _values(it, doubt) | {"permille": permille.get((it.service, it.fault), 0)}
        yield FactsRecorded(CANDIDATE, now_ms, incident, _facts(values))
    if decision.symptom is not None:
        yield FactsRecorded(CANDIDATE, now_ms, incident, _facts(_values(decision.symptom, None)))
    for objection in [it for it in decision.ruled_out if not _is_restated(it)][:MAX_RULED_OUT]:
        values = _values(objection.candidate, objection) | {"strength": "ruled-out"}
        yield FactsRecorded(CANDIDATE, now_ms, incident, _facts(values))


def _is_restated(objection: Objection) -> bool:
    """Check for a walk's cause whose service another candidate blames too, so that it is not refuted."""
    walked, by = objection.candidate, objection.by
    return walked.mechanism is Mechanism.WALK and by is not None and by.service == walked.service


def _values(candidate: Candidate, objection: Objection | None) -> dict[str, str | int]:
    by = objection.by if objection is not None else None
    return {
        "mechanism": candidate.mechanism.value,
        "cause": candidate.cause,
        "service": candidate.service,
        "fault": candidate.fault.value,
        "object": candidate.object,
        "onset_ms": candidate.onset_ms,
        "change": candidate.change.hex() if candidate.change else "",
        "strength": candidate.strength.name.lower(),
        "rule": objection.rule if objection is not None else "",
        "by": f"{by.service or 'host'} {by.cause}" if by is not None else "",
    }


def _facts(values: Mapping[str, str | int]) -> tuple[RecordedFact, ...]:
    return tuple(
        RecordedFact(name, it[:MAX_TEXT]) if isinstance(it, str) else RecordedFact(name, number=it)
        for name, it in values.items()
        if it
    )
