"""Events that say nothing of a fault: they accompany what works as well, or were over long before others (pure)."""

import re
from collections.abc import Sequence

from engine._compat.kept.former_judge.events import Event

_OF_ALL = re.compile(
    r"FailedToUpdateEndpoint|PolicyViolation|DNSConfigForming|MissingClusterDNS|CheckLimits|InvalidDisk"
)
"""In the reasons of what is told of things that work, too, or was done anyway."""
_NOT_YET_READ = re.compile(r'object "\S{1,320}" not registered$|failed to sync \w{1,20} cache')
"""How a node says that it will look again in a moment."""
LASTING_MS = 120_000
"""After so long a node has tried again whatever did not succeed."""


def says_something(event: Event) -> bool:
    """Whether something may be wrong where this is told."""
    return not _OF_ALL.match(event.reason or "") and not _NOT_YET_READ.search(event.text)


def lasting(events: Sequence[Event]) -> list[Event]:
    """Those that were still told when the newest of them was: a pod's first minute often has others."""
    newest_ms = max((it.last_ms for it in events), default=0)
    return [it for it in events if newest_ms - it.last_ms <= LASTING_MS]
