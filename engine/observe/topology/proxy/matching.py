"""Matches paths and host names against the rules of a proxy. No I/O."""

import posixpath
import re
from collections.abc import Sequence
from typing import Protocol
from urllib.parse import unquote

from engine.observe.topology.patterns import glob_pattern, search_pattern
from engine.observe.topology.proxy.model import Address, pattern_scope


class _Rule(Protocol):
    """What a location and a route have in common."""

    @property
    def path(self) -> str: ...
    @property
    def pattern(self) -> str: ...
    @property
    def upstreams(self) -> tuple[Address, ...]: ...
    @property
    def is_restricted(self) -> bool: ...
    @property
    def skips_patterns(self) -> bool: ...


def rules_for[RuleT: _Rule](routes: Sequence[RuleT], path: str) -> list[RuleT]:
    """Return the rules that may apply to ``path``: exact matches, or else patterns and the longest prefix."""
    path = _normalized(path)
    candidates = [it for it in routes if _selector(it) in (f"= {path}", f"={path}")]
    undecided: list[RuleT] = []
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
        # One rule that blocks files or scanners must not leave the whole site without a probe.
        undecided = [it for it in undecided if it.upstreams or path != "/"]
    return candidates + undecided


def matches_name(pattern: str, name: str) -> bool:
    """Check whether a host name, a wildcard or a regular expression after ``~`` matches ``name``."""
    name = name.lower().removesuffix(".")
    if pattern.startswith("~"):
        return bool(search_pattern(f"(?i){pattern[1:]}", name))
    if "*" in pattern:
        return bool(search_pattern(f"(?i)^{glob_pattern(pattern)}$", name))
    return pattern.lower() == name


def _normalized(target: str) -> str:
    """Return the path as a proxy compares it: decoded, and without empty or dot segments."""
    path = unquote(re.split(r"[?#]", target, maxsplit=1)[0])
    plain = posixpath.normpath("/" + path.lstrip("/"))
    return plain.rstrip("/") + "/" if path.endswith(("/", "/.", "/..")) else plain


def _selector(route: _Rule) -> str:
    return route.path.removeprefix("internal ")


def _matches(route: _Rule, path: str, floor: str) -> bool | None:
    """Check whether the route has a pattern that matches. Patterns outside ``floor`` are skipped."""
    selector, scope = _selector(route), pattern_scope(route.path)
    if not (route.pattern or selector.startswith("~")) or not path.startswith(scope):
        return False
    if floor and not route.is_restricted and (scope == "/" or not scope.startswith(floor)):
        return False
    own = selector.partition(" in /")[0]
    own = f"(?i){own[2:].strip()}" if own.startswith("~*") else own[1:].strip()
    return search_pattern(route.pattern or own, path)
