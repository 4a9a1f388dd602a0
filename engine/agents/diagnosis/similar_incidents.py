"""A small, bounded boost for hypotheses that match similar past incidents. No I/O.

Only incidents that were resolved by fixing the suspected service count, because their diagnosis was
right. Similarity uses typed signatures only: the kinds of anomalous signals, their position in the
call graph relative to the suspect, and the kind of fault. All of that is in the state machine, so
every agent has the same history. History never creates a hypothesis. It shifts existing ones by
less than a single good observation does, and is not used to assess plans.
"""

from collections.abc import Iterable, Sequence
from functools import cache
from math import exp
from typing import NamedTuple

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.incident_history import evidence_of, signals_of
from engine.consensus.state_machine.state import IncidentSignature
from engine.core.types import Hypothesis, HypothesisEvidence, ServiceName, SignalKind
from engine.observe.fleet.manifest import Manifest

MAX_WEIGHT = 0.7
"""In natural-log odds. Any number of similar incidents can at most double the odds."""
MIN_SIMILARITY = 0.5
"""Signatures with less overlap count as unrelated."""
OTHER_SERVICE_FACTOR = 0.5
"""Weight of an incident in another service, relative to one in the same service."""
MAX_CITED = 3
Signals = tuple[tuple[ServiceName, SignalKind], ...]


class SimilarIncident(NamedTuple):
    """A past incident and its similarity, from 0 to 1."""

    past: IncidentSignature
    likeness: float


def weigh_by_history(
    hypotheses: Sequence[Hypothesis],
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
) -> tuple[Hypothesis, ...]:
    """Return ``hypotheses`` reweighted by similar closed incidents, most probable first."""
    if not state_machine.memory or not hypotheses:
        return tuple(hypotheses)
    memory = _IncidentHistory(state_machine.memory, state_machine.manifest)
    likes = [memory.like(it, signals_of(incident)) for it in hypotheses]
    weights = [combined_weight(found) for found in likes]
    before = [it.probability_permille for it in hypotheses]
    raised = [permille * exp(weight) for permille, weight in zip(before, weights, strict=True)]
    whole = max(0, 1_000 - sum(before)) + sum(raised)
    found = [
        replace(
            it,
            probability_permille=int(1_000 * share / whole),
            evidence=(*it.evidence, *_history_evidence(it.service, like, weight)),
        )
        for it, share, like, weight in zip(hypotheses, raised, likes, weights, strict=True)
    ]
    return tuple(sorted(found, key=lambda it: -it.probability_permille))


def combined_weight(likes: Iterable[SimilarIncident]) -> float:
    """Return how much the given similar past incidents raise the log odds of a hypothesis.

    The result is always below ``MAX_WEIGHT``.
    """
    total = sum(it.likeness for it in likes)
    return MAX_WEIGHT * total / (total + 1)


class _IncidentHistory:
    """A fleet's past incidents that were resolved by fixing the suspected service."""

    def __init__(self, memory: Iterable[IncidentSignature], manifest: Manifest) -> None:
        self._proven = [
            it
            for it in memory
            if any(helped and service == it.service for service, _, helped in it.repairs)
        ]
        self._manifest = manifest
        # Many incidents are alike, so cache the result for each service and signature.
        self._callers = cache(manifest.callers_of)
        self._seen = cache(self._seen_from)
        self._kin = cache(self._kinship)

    def like(self, hypothesis: Hypothesis, signals: Signals) -> list[SimilarIncident]:
        """Return the past incidents that match ``hypothesis`` and ``signals``, most similar first."""
        now = self._seen(hypothesis.service, signals)
        found = []
        for past in self._proven:
            if past.fault is not hypothesis.kind:
                continue
            kinship = self._kin(past.service, hypothesis.service)
            then = self._seen(past.service, past.signals)
            shared = len(now & then) / max(1, len(now | then))
            if kinship and shared >= MIN_SIMILARITY:
                found.append(SimilarIncident(past, kinship * shared))
        return sorted(found, key=lambda it: (-it.likeness, -it.past.closed_at))

    def _kinship(self, one: ServiceName, other: ServiceName) -> float:
        if one == other:
            return 1.0
        first, second = self._manifest.spec(one), self._manifest.spec(other)
        return OTHER_SERVICE_FACTOR if first and second and first.kind == second.kind else 0.0

    def _seen_from(
        self, suspect: ServiceName, signals: Signals
    ) -> frozenset[tuple[str, SignalKind]]:
        """Label each signal by its position: at the suspect, at one of its callers, or elsewhere."""
        affected_callers = self._callers(suspect)

        def role_of(service: ServiceName) -> str:
            if service == suspect:
                return "itself"
            return "caller" if service in affected_callers else "other"

        return frozenset((role_of(service), kind) for service, kind in signals)


def _history_evidence(
    suspect: ServiceName, likes: Sequence[SimilarIncident], weight: float
) -> list[HypothesisEvidence]:
    """Return the most similar incidents as evidence, with ``weight`` divided among them."""
    named = likes[:MAX_CITED]
    total = sum(it.likeness for it in named)
    return [
        evidence_of(it.past.incident, suspect, round(1_000 * weight * it.likeness / total))
        for it in named
    ]
