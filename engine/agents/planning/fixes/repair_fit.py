"""The mapping from actions to the kinds of fault that they fix. No I/O.

A restart fixes only faults within one process. A bad change is reverted, an exhausted resource is
enlarged, a blocking session is ended, and a broken route is bypassed.
"""

from collections.abc import Mapping
from types import MappingProxyType

from engine.agents.diagnosis.citations import cited_id
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import CitationKind, FaultKind, Hypothesis, Repair, RollBack

_FIXED_BY_RESTART = frozenset(
    {
        *(FaultKind.CRASH, FaultKind.HANG, FaultKind.ERRORS, FaultKind.SLOW, FaultKind.LEAK),
        # A restart releases open files and memory.
        FaultKind.USED_UP,
    }
)
_LOAD_FAULTS = frozenset({FaultKind.OVERLOADED, FaultKind.SLOW})
_ROUTE_FAULTS = frozenset({FaultKind.UNREACHABLE, FaultKind.SLOW, FaultKind.ERRORS})
_REPLICA_FAULTS = frozenset({FaultKind.SLOW, FaultKind.ERRORS, FaultKind.HANG, FaultKind.CRASH})
FAULTS_BY_ACTION: Mapping[str, frozenset[FaultKind]] = MappingProxyType(
    {
        "restart-service": _FIXED_BY_RESTART,
        "roll-back": frozenset({FaultKind.BAD_DEPLOY, FaultKind.ERRORS, FaultKind.LEAK}),
        "settings": frozenset({FaultKind.BAD_SETTINGS, FaultKind.ERRORS}),
        "end-session": frozenset({FaultKind.LOCKED, FaultKind.USED_UP}),
        "cache-mb": frozenset({FaultKind.USED_UP}),
        "flush-cache": frozenset({FaultKind.USED_UP}),
        "admitted": _LOAD_FAULTS,
        "retries": _LOAD_FAULTS,
        "replicas": _LOAD_FAULTS,
        "route": _ROUTE_FAULTS,
        "instance": _REPLICA_FAULTS,
    }
)
"""The kinds of fault that each action fixes, by the action's name in the catalogue."""
_LEAKS = frozenset({"memory-used-up", "threads-used-up", "files-used-up"})
"""Logged causes that a leak in a service's own code leads to."""


def is_remedy_for(action: Repair, kind: FaultKind) -> bool:
    """Check whether ``action`` is a remedy for a fault of this kind."""
    return kind in FAULTS_BY_ACTION.get(tag_of(action), ())


def fixes_hypothesis(action: Repair, hypothesis: Hypothesis) -> bool:
    """Check whether ``action`` is a remedy if ``hypothesis`` is right.

    A rollback fixes an exhausted resource only if the evidence shows one that a release can leak.
    """
    is_leak = hypothesis.kind is FaultKind.USED_UP and any(
        cited_id(it, CitationKind.LOG) in _LEAKS for it in hypothesis.evidence
    )
    return is_remedy_for(action, hypothesis.kind) or (is_leak and isinstance(action, RollBack))
