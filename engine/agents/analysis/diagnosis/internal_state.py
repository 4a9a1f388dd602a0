"""Evidence from a service's internal state: configuration, locks, capacity and load. No I/O.

The data comes from the orchestrator's status and from request counts. Each item identifies a type
of fault that a restart does not fix.
"""

from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import NamedTuple

from engine.agents.analysis.diagnosis.evidence import CauseEvidence, EvidenceKind
from engine.core.types import FaultKind

REPORTED_WEIGHT = 7.0
"""Weight of a blocking session or a full data store, on a par with an orchestrator finding."""
OVERLOAD_WEIGHT = 3.0
CERTAIN_WEIGHT = 14.0
"""Weight of an explicitly reported fault type. It outweighs all others, such as crash or hang."""
WEIGHT_PER_LOAD_MULTIPLE = 14.0
"""Weight of overload per multiple of normal load above 1. Below about 1.5 times, errors are as likely."""
EXPLICIT_WEIGHT = 11.0
"""Weight of a cause named in a log, or of resource exhaustion.

It outweighs the symptoms seen by callers and a preceding release.
"""
UNREACHABLE_WEIGHT = 9.0
"""Weight of an unreachable service, and the cap for a hang, which looks the same to callers.

It outweighs a preceding release.
"""
FAULT_KIND_BY_CAUSE: Mapping[str, FaultKind] = MappingProxyType(
    {
        "disk-full": FaultKind.USED_UP,
        "database-full": FaultKind.USED_UP,
        "inodes-used-up": FaultKind.USED_UP,
        "shared-memory-full": FaultKind.USED_UP,
        "kernel-limit": FaultKind.USED_UP,
        "threads-used-up": FaultKind.USED_UP,
        "quota-used-up": FaultKind.USED_UP,
        "memory-limit": FaultKind.USED_UP,
        "memory-used-up": FaultKind.USED_UP,
        "files-used-up": FaultKind.USED_UP,
        "connections-used-up": FaultKind.USED_UP,
        "locked": FaultKind.LOCKED,
        "credential-refused": FaultKind.REFUSED,
        "certificate-expired": FaultKind.REFUSED,
        "certificate-out-of-time": FaultKind.REFUSED,
        "license-expired": FaultKind.REFUSED,
        "name-not-resolved": FaultKind.UNREACHABLE,
    }
)
"""Fault type for each known cause that a log can name."""


class ServiceInternals(NamedTuple):
    """Conditions inside one service that can explain a fault, such as held locks or full storage."""

    settings_ms: int | None = None
    """Time of the latest configuration change, if it is recent."""
    waiting: int = 0
    """Number of sessions blocked by one session that holds a lock."""
    is_full: bool = False
    """Whether the service's storage is full."""
    load_factor: float = 0.0
    """Load as a multiple of the baseline, if the service receives more requests than it answers."""
    is_cut_off: bool = False
    """Whether callers cannot reach the service although it is up and counts no errors itself."""
    has_unhealthy_instance: bool = False
    """Whether one of the service's instances is unresponsive while others respond."""
    named: str = ""
    """ID in ``engine.observe.telemetry.known_causes`` of the cause that the service's log names."""
    full_by_check: str = ""
    """Title of the direct check that found a resource of the service used up, if one did."""


def internal_state_evidence(service: str, inside: ServiceInternals) -> Iterator[CauseEvidence]:
    """Yield evidence that ``service`` is the root cause, such as held locks or full storage."""
    if inside.waiting:
        words = f"{inside.waiting} sessions are blocked by a session that holds a lock"
        yield CauseEvidence(service, EvidenceKind.EVENTS, REPORTED_WEIGHT, words)
    if inside.is_full:
        words = inside.full_by_check or "it is full and rejects new data"
        yield CauseEvidence(service, EvidenceKind.EVENTS, REPORTED_WEIGHT, words)
    if inside.has_unhealthy_instance:
        yield CauseEvidence(
            service, EvidenceKind.EVENTS, REPORTED_WEIGHT, "one of its replicas is not responding"
        )
    if inside.load_factor:
        yield CauseEvidence(service, EvidenceKind.RESOURCE, OVERLOAD_WEIGHT, "requests")


def internal_fault_weights(inside: ServiceInternals) -> dict[FaultKind, float]:
    """Return the weight of each fault type that the internal state indicates, if any."""
    weights = {
        FaultKind.HANG: CERTAIN_WEIGHT if inside.has_unhealthy_instance else 0.0,
        FaultKind.LOCKED: CERTAIN_WEIGHT if inside.waiting else 0.0,
        FaultKind.USED_UP: CERTAIN_WEIGHT if inside.is_full else 0.0,
        FaultKind.UNREACHABLE: UNREACHABLE_WEIGHT if inside.is_cut_off else 0.0,
        FaultKind.OVERLOADED: min(
            EXPLICIT_WEIGHT, WEIGHT_PER_LOAD_MULTIPLE * max(0.0, inside.load_factor - 1.0)
        ),
    }
    if inside.named in FAULT_KIND_BY_CAUSE:
        kind = FAULT_KIND_BY_CAUSE[inside.named]
        weights[kind] = max(EXPLICIT_WEIGHT, weights.get(kind, 0.0))
    return {kind: weight for kind, weight in weights.items() if weight}
