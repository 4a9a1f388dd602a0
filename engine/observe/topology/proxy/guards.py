"""Applies the access and cache rules that a proxy states apart from its routes. No I/O."""

import posixpath
import re
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.matching import rules_for
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    UNREAD_PATHS,
    Address,
    Location,
    RouteKind,
)

_LITERAL = re.compile(r"(?:if \S+ |rule \d+: )*(?:= |~ \^|~ .* in )?(/.*)")


class Guard(NamedTuple):
    """A rule for some paths, whatever serves them. None keeps what an earlier rule has set."""

    path: str
    is_restricted: bool | None = None
    needs_login: bool | None = None
    is_cached: bool | None = None
    audience: Audience = Audience.LISTED
    login_servers: tuple[Address, ...] = ()

    def applied_to(self, location: Location) -> Location:
        """Return ``location`` with the values that this rule sets."""
        if self.is_restricted is False:
            location = replace(location, audience=Audience.LISTED)
        elif self.is_restricted and location.audience is not Audience.LOOPBACK:
            location = replace(location, audience=self.audience)
        if self.login_servers:
            location = replace(location, login_servers=self.login_servers)
        return replace(
            location, **{key: it for key, it in self._asdict().items() if isinstance(it, bool)}
        )


def guarded(locations: Sequence[Location], guards: Sequence[Guard]) -> tuple[Location, ...]:
    """Return ``locations`` under ``guards``, with a location for each path that has its own rules."""
    found, known = list(locations), {it.path for it in locations}
    for guard in guards[:MAX_LOCATIONS]:
        if guard.path not in known:
            part = _part_of(found, guard)
            if guard.applied_to(part) != part:
                found.append(part)
                known.add(guard.path)
        found = [guard.applied_to(it) if _covers(guard.path, it.path) else it for it in found]
    return (*found, UNREAD_PATHS) if guards[MAX_LOCATIONS:] else tuple(found)


def _literal(path: str) -> str:
    found = _LITERAL.fullmatch(path)
    return found[1] if found else "/"


def _covers(outer: str, inner: str) -> bool:
    return outer == inner or _literal(inner).startswith(outer)


def _part_of(locations: Sequence[Location], guard: Guard) -> Location:
    """Return a location for the paths of ``guard``, which is served like the one around it."""
    path, is_pattern = _literal(guard.path), guard.path.startswith("~")
    outer = next(iter(rules_for([it for it in locations if it.path.startswith("/")], path)), None)
    if outer is None or (is_pattern and guard.is_restricted):
        return Location(guard.path, RouteKind.RESPONSE)
    rest = "" if is_pattern else path.removeprefix(outer.path)
    has_files = outer.kind is RouteKind.FILES and outer.directory
    return replace(
        outer,
        path=guard.path,
        directory=posixpath.join(outer.directory, rest.lstrip("/"))
        if has_files
        else outer.directory,
        upstream_path=outer.upstream_path and outer.upstream_path + rest,
    )
