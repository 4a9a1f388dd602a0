"""Derives the locations of an Apache virtual host from its directives. No I/O."""

import re
from collections import ChainMap
from collections.abc import Iterator, Mapping
from enum import IntEnum
from itertools import islice
from typing import NamedTuple

from engine.topology.proxy.directives import Directive
from engine.topology.proxy.model import MAX_LOCATIONS, Address, Location, RouteKind, addresses_of

_PREFIX_PATTERN = re.compile(r"\^?\(?(?:/\?|(/[\w/-]*))?(?:\(?\.[*+]\)?\$?)?")
_PATH_REFERENCE = re.compile(r"(?:\$\d|%\{REQUEST_URI\}).*")
_OTHER_SECTIONS = frozenset({"<virtualhost", "<macro", "<proxy"})


class _Phase(IntEnum):
    """The order in which Apache's modules take a request."""

    REWRITE, PROXY_SECTION, PROXY, REDIRECT, ALIAS, HANDLER = range(6)


class _Rule(NamedTuple):
    phase: _Phase
    path: str
    kind: RouteKind
    target: str = ""
    directory: str = ""


class ApacheRoutes:
    """The rules of the main server, which all virtual hosts inherit."""

    def __init__(self, root: Directive) -> None:
        self._root = root
        self._rules = list(islice(_rules(root, "", ""), MAX_LOCATIONS))
        self._balancers = _balancers(root)
        self._directory = root.value("documentroot")
        self._rewrite_options = root.value("rewriteoptions").lower()
        self._rewrites = list(islice(_rewrites(root, (), is_tls=True), MAX_LOCATIONS))

    def locations(
        self, host: Directive, names: tuple[str, ...], *, is_tls: bool
    ) -> tuple[Location, ...]:
        """Return the locations of ``host``, without those that an earlier rule hides."""
        directory = host.value("documentroot") or self._directory
        balancers = ChainMap(_balancers(host), self._balancers)
        found: dict[str, Location] = {}
        taken: tuple[str, ...] = ()
        excluded: tuple[str, ...] = ()
        for rule in self._ordered(host, names, is_tls=is_tls):
            if rule.target == "!":
                excluded += (rule.path,)
            elif rule.phase is _Phase.HANDLER and not rule.path.startswith("/"):
                served = [it.directory for it in found.values() if it.kind is RouteKind.FILES]
                served = served if "/" in taken else [directory, *served]
                if scripts := _script_directory(rule.directory, served):
                    found.setdefault(
                        rule.path, _location(rule._replace(directory=scripts), balancers)
                    )
            elif rule.path.startswith(excluded) or not (
                "/" in taken or rule.path.startswith(taken)
            ):
                found.setdefault(rule.path, _location(rule, balancers))
                taken += (rule.path,)
        for path in (*excluded, "/"):
            found.setdefault(path, Location(path, RouteKind.FILES, directory=directory))
        return tuple(found.values())

    def _ordered(self, host: Directive, names: tuple[str, ...], *, is_tls: bool) -> list[_Rule]:
        own = [] if host is self._root else list(islice(_rules(host, "", ""), MAX_LOCATIONS))
        rules: list[_Rule] = []
        if host.value("rewriteengine").lower() == "on":
            rules += islice(_rewrites(host, names, is_tls=is_tls), MAX_LOCATIONS)
            if "inherit" in host.value("rewriteoptions").lower() or "down" in self._rewrite_options:
                rules += self._rewrites
        for phase in _Phase:
            # The last section wins. A host's aliases precede the inherited ones, but its ProxyPass follows.
            merged = (
                own + self._rules if phase in (_Phase.REDIRECT, _Phase.ALIAS) else self._rules + own
            )
            step = -1 if phase in (_Phase.PROXY_SECTION, _Phase.HANDLER) else 1
            rules += (it for it in merged[::step] if it.phase is phase)
        return rules


def _script_directory(scope: str, served: list[str]) -> str:
    """Return the first served directory in which a handler for the directory ``scope`` applies."""
    inner = scope.partition("*")[0].rstrip("/") + "/"
    for directory in filter(None, served):
        if (outer := directory.rstrip("/") + "/").startswith(inner):
            return directory
        if inner.startswith(outer):
            return scope
    return ""


def _balancers(host: Directive) -> dict[str, tuple[Address, ...]]:
    return {
        _origin("".join(group.arguments[:1])): addresses_of(it[0] for it in members)
        for group in host.blocks("<proxy")
        if (members := group.values("balancermember"))
    }


def _origin(url: str) -> str:
    return "/".join(url.lower().split("/")[:3])


def _location(rule: _Rule, balancers: Mapping[str, tuple[Address, ...]]) -> Location:
    target = _PATH_REFERENCE.sub("", rule.target)
    servers = balancers.get(_origin(target)) or addresses_of([target])
    return Location(rule.path, rule.kind, servers, rule.directory)


def _path_of(pattern: str) -> str:
    """Return the prefix that a regular expression amounts to, or else a text for display."""
    found = _PREFIX_PATTERN.fullmatch(pattern)
    return (found[1] or "/") if found else f"~ {pattern}"


def _rules(block: Directive, path: str, directory: str) -> Iterator[_Rule]:
    for it in block.children:
        if not it.arguments or it.name in _OTHER_SECTIONS:
            continue
        last = it.arguments[-1]
        if it.name == "<directory":
            yield from _rules(it, "", last)
        elif it.name.startswith("<files"):
            yield from _rules(it, f"~ {last}", directory)
        elif it.name.startswith("<location"):
            is_pattern = it.name.endswith("match") or it.arguments[0] == "~"
            yield from _rules(it, _path_of(last) if is_pattern else last, directory)
        elif it.name.startswith("<"):
            yield from (
                each for each in _rules(it, path, directory) if each.phase is _Phase.HANDLER
            )
        elif it.name in ("sethandler", "addhandler"):
            handler, *suffixes = it.arguments
            if handler.startswith("proxy:"):
                shown = path or f"~ {' '.join(suffixes) or directory}"
                yield _Rule(_Phase.HANDLER, shown, RouteKind.UPSTREAM, handler[6:], directory)
        elif not directory and (rule := _mapping(it, path)):
            yield rule


def _mapping(directive: Directive, section: str) -> _Rule | None:
    """Return the rule of a directive that maps a path, which an enclosing ``section`` may give."""
    name, words = directive.name.removesuffix("match"), directive.arguments
    status = words[0].lower() if name == "redirect" and words[0].isalnum() else ""
    words = words[bool(status) :]
    path, target, *_ = [section, *words, ""] if section else [*words, "", ""]
    if name != directive.name and not section:
        path = _path_of(path)
    if name == "proxypass":
        return _Rule(
            _Phase.PROXY_SECTION if section else _Phase.PROXY, path, RouteKind.UPSTREAM, target
        )
    if name in ("redirect", "redirectpermanent", "redirecttemp"):
        return _Rule(_Phase.REDIRECT, path, RouteKind.REDIRECT if target else RouteKind.RESPONSE)
    if name == "alias":
        return _Rule(_Phase.ALIAS, path, RouteKind.FILES, directory=target.partition("$")[0])
    if name in ("scriptalias", "wsgiscriptalias"):
        return _Rule(_Phase.HANDLER, path, RouteKind.RESPONSE)
    return None


def _rewrites(host: Directive, names: tuple[str, ...], *, is_tls: bool) -> Iterator[_Rule]:
    conditions: list[str] = []
    for it in host.children:
        if it.name == "rewritecond":
            conditions.append(" ".join(it.arguments).lower())
        elif it.name == "rewriterule" and len(it.arguments) > 1:
            pattern, target, *options = it.arguments
            flags = set(re.split(r"[\[\],=]", "".join(options).lower()))
            is_usual = all(_usually_holds(each, names, is_tls=is_tls) for each in conditions)
            if flags & {"p", "proxy"}:
                path = _path_of(pattern) if is_usual else f"~ {pattern}"
                yield _Rule(_Phase.REWRITE, path, RouteKind.UPSTREAM, target)
            elif is_usual and (flags & {"r", "redirect"} or target.startswith("https://")):
                yield _Rule(_Phase.REWRITE, _path_of(pattern), RouteKind.REDIRECT)
            conditions = []


def _usually_holds(condition: str, names: tuple[str, ...], *, is_tls: bool) -> bool:
    """Check whether a ``RewriteCond`` holds for an ordinary request for the host."""
    subject, test, *_ = (*condition.split(), "", "")
    if subject in ("%{server_name}", "%{http_host}"):
        return not is_tls and test.removeprefix("=") in names
    if subject in ("%{https}", "%{server_port}"):
        return not is_tls and re.sub(r"[=^$]", "", test) in ("off", "!on", "80", "!443")
    return test.startswith("!") and any(it in subject for it in ("request_", "upgrade"))
