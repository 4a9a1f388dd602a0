"""Finds the route that serves a path, and the site that serves a host name. No I/O."""

import posixpath
import re
from collections.abc import Sequence
from typing import TypeVar
from urllib.parse import unquote

from msgspec.structs import replace

from engine.topology.model import Route, Site
from engine.topology.patterns import glob_pattern, search_pattern
from engine.topology.proxy.model import Location, pattern_scope

_Rule = TypeVar("_Rule", Route, Location)


def route_for(routes: Sequence[_Rule], path: str) -> _Rule | None:
    """Return the route that serves a request for ``path``, which may have a query.

    An exact match wins, then the first pattern, then the longest prefix. The result is also
    marked as restricted if a restricted route might apply instead.
    """
    path = _normalized(path)
    candidates = [it for it in routes if _selector(it) in (f"= {path}", f"={path}")]
    undecided: list[_Rule] = []
    if not candidates:
        prefixes = [it for it in routes if path.startswith(_selector(it))]
        longest = max(map(_selector, prefixes), key=len, default="")
        candidates = sorted(
            (it for it in prefixes if _selector(it) == longest), key=lambda it: not it.upstreams
        )
        floor = longest if candidates and candidates[0].skips_patterns else ""
        results = [(it, _matches(it, path, floor)) for it in routes]
        matching = (it for it, result in results if result)
        candidates[:0] = sorted(matching, key=lambda it: -len(pattern_scope(it.path)))
        undecided = [it for it, result in results if result is None and it.is_restricted]
    candidates += undecided
    if (
        candidates
        and not candidates[0].is_restricted
        and any(it.is_restricted for it in candidates)
    ):
        return replace(candidates[0], is_restricted=True)
    return next(iter(candidates), None)


def serves_name(site: Site, name: str) -> bool:
    """Check whether the host ``name`` is one of the site's names, or matches one of its patterns."""
    name = name.lower().removesuffix(".")
    return name in site.host_names or any(
        search_pattern(f"(?i){it[1:]}" if it.startswith("~") else f"^{glob_pattern(it)}$", name)
        for it in site.name_patterns
    )


def _normalized(target: str) -> str:
    """Return the path as a proxy compares it: decoded, and without empty or dot segments."""
    path = unquote(re.split(r"[?#]", target, maxsplit=1)[0])
    plain = posixpath.normpath("/" + path.lstrip("/"))
    return plain.rstrip("/") + "/" if path.endswith(("/", "/.", "/..")) else plain


def _selector(route: Route | Location) -> str:
    return route.path.removeprefix("internal ")


def _matches(route: Route | Location, path: str, floor: str) -> bool | None:
    """Check whether the route has a pattern that matches. Patterns outside ``floor`` are skipped."""
    selector, scope = _selector(route), pattern_scope(route.path)
    if not (route.pattern or selector.startswith("~")) or not path.startswith(scope):
        return False
    if floor and not route.is_restricted and (scope == "/" or not scope.startswith(floor)):
        return False
    own = selector.partition(" in /")[0]
    own = f"(?i){own[2:].strip()}" if own.startswith("~*") else own[1:].strip()
    return search_pattern(route.pattern or own, path)
