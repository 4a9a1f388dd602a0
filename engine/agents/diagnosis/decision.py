"""The one function that decides the cause of an incident. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.confirmation import confirmed_candidate, is_hidden
from engine.agents.diagnosis.incident_evidence import Evidence
from engine.agents.diagnosis.mechanisms import MECHANISMS
from engine.agents.diagnosis.model import Candidate, Decision, Mechanism, Objection, Strength
from engine.agents.diagnosis.rules import RULES, Effect, Rule
from engine.agents.diagnosis.waits import wait_for

_SUPPORTING = (Mechanism.PROCESS, Mechanism.LOG)
"""The mechanisms whose candidates are never listed as causes, because the ranking weighs them."""


def decide(evidence: Evidence) -> Decision:
    """Return the ranked causes of an incident, what was ruled out, and any reason to wait."""
    candidates = [candidate for mechanism in MECHANISMS for candidate in mechanism(evidence)]
    ruled_out, doubts = list[Objection](), list[Objection]()
    for rule in RULES:
        others = (
            [*candidates, *(it.candidate for it in ruled_out)]
            if rule.counts_ruled_out
            else candidates
        )
        found = _objections(rule, candidates, others, evidence)
        if rule.effect is Effect.RULES_OUT:
            candidates = [it for at, it in enumerate(candidates) if at not in found]
            ruled_out += found.values()
        else:
            candidates = [
                replace(it, strength=Strength.SUSPECTED) if at in found else it
                for at, it in enumerate(candidates)
            ]
            doubts += found.values()
    causes = tuple(
        it
        for it in candidates
        if it.strength >= Strength.SUSPECTED and it.mechanism not in _SUPPORTING
    )
    deployments = (it.deployment for it in candidates if it.service in evidence.changeable)
    symptoms = (it for it in candidates if it.mechanism is Mechanism.SYMPTOM)
    decision = Decision(
        causes=causes,
        ruled_out=tuple(ruled_out),
        doubts=tuple(doubts),
        confirmed=confirmed_candidate(causes, candidates, evidence),
        symptom=None if causes else next(symptoms, None),
        deployment=next(filter(None, deployments), None),
        is_hidden=is_hidden(causes, evidence),
        awaits_verdict=not evidence.is_blocked_by_change,
    )
    return replace(decision, wait=wait_for(decision, evidence))


def _objections(
    rule: Rule,
    active_candidates: Sequence[Candidate],
    others: Sequence[Candidate],
    evidence: Evidence,
) -> dict[int, Objection]:
    """Apply one rule to all candidates at once, and return its objections by position in ``active_candidates``."""
    subjects = {at: it for at, it in enumerate(active_candidates) if _is_subject(it, rule)}
    found = {}
    for at, subject in subjects.items():
        rivals = (it for it in others if it.mechanism in rule.by and it is not subject)
        for other in rivals if rule.by else (subject,):
            if rule.applies(subject, other, evidence):
                found[at] = Objection(subject, rule.id, other if rule.by else None)
                break
    # Findings that explain each other in a circle all remain, and a later rule weakens them.
    is_circle = rule.effect is Effect.RULES_OUT and rule.by == rule.subjects
    return {} if is_circle and len(found) == len(subjects) else found


def _is_subject(candidate: Candidate, rule: Rule) -> bool:
    if candidate.mechanism not in rule.subjects:
        return False
    if rule.effect is Effect.WEAKENS:
        return candidate.strength is Strength.CONFIRMED
    # A change that awaits its verdict can be ruled out too, which ends the wait.
    return candidate.strength >= Strength.SUSPECTED or candidate.mechanism is Mechanism.CHANGE
