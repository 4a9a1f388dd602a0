"""Aliases for services whose telemetry uses another name than their orchestrator. No I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator

import msgspec

from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.telemetry.service_names import ServiceNames


def with_unique_aliases(services: Iterable[DiscoveredService]) -> Iterator[DiscoveredService]:
    """Yield ``services``, keeping only aliases that are unique and match no service's name."""
    known = tuple(services)
    names = ServiceNames(it.name for it in known)
    count = Counter(alias for it in known for alias in it.aliases)
    for service in known:
        own = (it for it in service.aliases if count[it] == 1 and names.match(it) is None)
        yield msgspec.structs.replace(service, aliases=tuple(own))
