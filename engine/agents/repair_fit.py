"""The mapping from actions to the kinds of fault that they fix. No I/O.

A restart fixes only faults within one process. A bad change is reverted, an exhausted resource is
enlarged, a blocking session is ended, and a broken route is bypassed.
"""

from collections.abc import Mapping
from types import MappingProxyType

from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import FaultKind, Repair

_OF_RUNS = frozenset(
    {
        *(FaultKind.CRASH, FaultKind.HANG, FaultKind.ERRORS, FaultKind.SLOW, FaultKind.LEAK),
        # A restart releases open files and memory.
        FaultKind.USED_UP,
    }
)
_OF_LOAD = frozenset({FaultKind.OVERLOADED, FaultKind.SLOW})
_OF_WAYS = frozenset({FaultKind.UNREACHABLE, FaultKind.SLOW, FaultKind.ERRORS})
_OF_ONE_RUN = frozenset({FaultKind.SLOW, FaultKind.ERRORS, FaultKind.HANG, FaultKind.CRASH})
FITTING: Mapping[str, frozenset[FaultKind]] = MappingProxyType(
    {
        "restart-service": _OF_RUNS,
        "roll-back": frozenset({FaultKind.BAD_DEPLOY, FaultKind.ERRORS, FaultKind.LEAK}),
        "settings": frozenset({FaultKind.BAD_SETTINGS, FaultKind.ERRORS}),
        "end-session": frozenset({FaultKind.LOCKED, FaultKind.USED_UP}),
        "cache-mb": frozenset({FaultKind.USED_UP}),
        "flush-cache": frozenset({FaultKind.USED_UP}),
        "admitted": _OF_LOAD,
        "retries": _OF_LOAD,
        "replicas": _OF_LOAD,
        "route": _OF_WAYS,
        "instance": _OF_ONE_RUN,
    }
)
"""The kinds of fault that each action fixes, by the action's name in the catalogue."""


def fits(action: Repair, kind: FaultKind) -> bool:
    """Check whether ``action`` is a remedy for a fault of this kind."""
    return kind in FITTING.get(tag_of(action), ())
