"""Finds the pages that outside visitors commonly get, in the lines of access logs. No I/O."""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from engine.core.net.host_names import public_network
from engine.observe.checks.traffic.clients import is_robot
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.routes import has_long_number, segments_of

MIN_VISITORS, MAX_VISITORS = 3, 32
MAX_PAGES = 2_048
MAX_DURATION_MS = 2_000
"""A slower page is too expensive to be probed."""
_PAGE = re.compile(r"(?:/\w[\w.-]*){0,3}/(?:[\w-]+(?:\.(?:html?|php|aspx?|jsp|cgi))?)?", re.ASCII)
_REFUSALS = (403, 404, 444)


class VisitedPage(NamedTuple):
    """A page that several outside visitors have got."""

    path: str
    served_ms: int
    is_refused: bool = False
    """Whether several visitors have been refused since the last one was served."""


class _Visits:
    def __init__(self) -> None:
        self.served: set[int] = set()
        self.refused: set[int] = set()
        self.served_ms = self.count = 0


@lru_cache(maxsize=4_096)
def _is_plain_page(target: str) -> bool:
    """Check for a path without a query, and without an id, which may be a secret or short-lived."""
    return bool(_PAGE.fullmatch(target)) and ":" not in "".join(segments_of(target))


class VisitedPages:
    """The visits to each plain page, by the sites to which a line may belong."""

    def __init__(self, address_of: Callable[[Request], str]) -> None:
        self._address_of = address_of
        self._pages: dict[tuple[tuple[str, ...], str], _Visits] = {}

    def add(
        self,
        at_ms: int,
        requests: Iterable[Request],
        writers: tuple[str, ...],
        own_addresses: Collection[str],
    ) -> None:
        """Record the lines of a log to which the sites ``writers`` write."""
        for it in requests:
            if it.method != "GET" or len(it.target) > 100:
                continue
            # Ids would displace the pages from the cache.
            if has_long_number(it.target) or not _is_plain_page(it.target):
                continue
            key = ((it.site,) if it.site else writers), it.target
            is_served = it.status == 200 or (it.target == "/" and it.status < 400)
            if is_robot(it.agent) or not (is_served or key in self._pages):
                continue
            visits = self._pages.get(key) or self._added(key)
            address = self._address_of(it)
            visits.count += is_served
            if address in own_addresses or not (network := public_network(address)):
                continue
            if is_served:
                visits.served_ms = max(at_ms, visits.served_ms)
                visits.refused.clear()
                if len(visits.served) < MAX_VISITORS and it.duration_ms <= MAX_DURATION_MS:
                    visits.served.add(hash(network))
            elif it.status in _REFUSALS and len(visits.refused) < MIN_VISITORS:
                visits.refused.add(hash(network))

    def _added(self, key: tuple[tuple[str, ...], str]) -> _Visits:
        if len(self._pages) >= MAX_PAGES:
            self._pages = dict(self._ranked()[: MAX_PAGES // 2])
        return self._pages.setdefault(key, _Visits())

    def _ranked(self) -> list[tuple[tuple[tuple[str, ...], str], _Visits]]:
        return sorted(self._pages.items(), key=lambda it: (-len(it[1].served), -it[1].count))

    def common(self) -> dict[str, Sequence[VisitedPage]]:
        """Return the pages of each site, the most visited first.

        A path that is harmless on one site may be an action on another. A line that names no site
        therefore counts only if other logs, such as those of the backends, leave one site for it.
        """
        logged = {sites[0] for sites, _ in self._pages if len(sites) == 1}
        found = defaultdict[str, dict[str, VisitedPage]](dict)
        for (sites, path), visits in self._ranked():
            if len(visits.served) < MIN_VISITORS:
                break
            known = [
                it
                for it in sites
                if (own := self._pages.get(((it,), path))) and 2 * own.count >= visits.count
            ]
            possible = (it for it in sites if it not in logged or ((it,), path) in self._pages)
            if len(owners := known or list(possible)) == 1:
                page = VisitedPage(path, visits.served_ms, len(visits.refused) >= MIN_VISITORS)
                found[owners[0]].setdefault(path, page)
        return {site: list(it.values()) for site, it in found.items()}
