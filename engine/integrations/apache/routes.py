"""Derives the locations of an Apache virtual host from its directives. No I/O."""

import re
from collections import ChainMap
from collections.abc import Iterator, Mapping
from enum import IntEnum
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.apache.access import ApacheAccess
from engine.integrations.apache.applications import (
    ScriptHandler,
    is_passenger_root,
    may_be_cgi_application,
    passenger_mounts,
    with_scripts,
)
from engine.observe.topology.patterns import glob_pattern
from engine.observe.topology.proxy.directives import Directive, HoldsFiles
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    Location,
    RouteKind,
    addresses_of,
    protocol_of,
    target_path,
)

_PREFIX_PATTERN = re.compile(r"\^?\(?(?:/\?|(/[\w/-]*))?(?:\(?\.[*+]\)?\$?)?")
_PATH_REFERENCE = re.compile(r"(?:\$\d|%\{REQUEST_URI\}).*")
_NO_PATH = "^$"
"""The pattern of a rule that no ordinary request meets, such as one for WebSockets."""
_OTHER_SECTIONS = frozenset({"<virtualhost", "<macro", "<proxy"})
_MOD_PHP = re.compile(r"application/x-httpd-php[\d.]*|php[\d.]*-script")


class _Phase(IntEnum):
    """The order in which Apache's modules take a request."""

    REWRITE, PROXY_SECTION, PROXY, REDIRECT, ALIAS, HANDLER = range(6)


class _Rule(NamedTuple):
    phase: _Phase
    path: str
    kind: RouteKind
    target: str = ""
    directory: str = ""
    is_server_wide: bool = False
    pattern: str = ""


class ApacheRoutes:
    """The rules of the main server, which all virtual hosts inherit."""

    def __init__(self, root: Directive, holds: HoldsFiles = lambda _: None) -> None:
        self._root, self._holds = root, holds
        self._rules = [
            it._replace(is_server_wide=True) for it in islice(_rules(root, "", ""), MAX_LOCATIONS)
        ]
        self._has_passenger = bool(root.value("passengerroot"))
        self._passenger_mounts = dict(islice(passenger_mounts(root), MAX_LOCATIONS))
        self._balancers = _balancers(root)
        self._access = ApacheAccess(root, _path_of)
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
        access = self._access if host is self._root else ApacheAccess(host, _path_of, self._access)
        taken: tuple[str, ...] = ()
        excluded: tuple[str, ...] = ()
        handlers, inherited = list[ScriptHandler](), set[str]()
        for rule in self._ordered(host, names, is_tls=is_tls):
            if rule.target == "!":
                excluded += (rule.path,)
            elif rule.phase is _Phase.HANDLER and not rule.path.startswith("/"):
                handlers.append(ScriptHandler(_location(rule, balancers), rule.is_server_wide))
            elif rule.path.startswith(excluded) or not (
                "/" in taken or rule.path.startswith(taken)
            ):
                if rule.is_server_wide and rule.path not in found:
                    inherited.add(rule.path)
                found.setdefault(
                    rule.path, access.at_target(self._mapped(rule, balancers), rule.target)
                )
                taken += (rule.path,)
        if "/" not in taken:
            found["/"] = Location("/", RouteKind.FILES, directory=directory)
            inherited |= self._add_passenger(host, found)
        found.setdefault("/", Location("/", RouteKind.FILES, directory=directory))
        inherited = set() if host is self._root else inherited - {"/"}
        routes = with_scripts(
            list(found.values()),
            handlers,
            inherited,
            self._holds,
            has_document_root="/" not in taken,
        )
        rest = (it for it in dict.fromkeys(excluded) if it not in found)
        if all(
            it.pattern or it.path.startswith("/") for it in found.values()
        ):  # A handler gets no proxied request.
            routes = [
                replace(
                    it, skips_patterns=bool(it.upstreams and not it.directory and it.path in found)
                )
                for it in routes
            ]
        return access.applied_to(
            [*routes, *(Location(it, RouteKind.FILES, directory=directory) for it in rest)]
        )

    def _mapped(self, rule: _Rule, balancers: Mapping[str, Directive]) -> Location:
        is_program = rule.kind is RouteKind.RESPONSE and rule.directory and rule.path != "/"
        if is_program and not may_be_cgi_application(rule.directory, self._holds):
            rule = rule._replace(directory="")
        return _location(rule, balancers)

    def _add_passenger(self, host: Directive, found: dict[str, Location]) -> set[str]:
        """Give Passenger's applications their paths in ``found``, and return the inherited ones."""
        directory = found["/"].directory
        own = dict(islice(passenger_mounts(host), MAX_LOCATIONS))
        if self._has_passenger and is_passenger_root(host, directory, self._holds):
            own["/"] = directory
        for path, application in (self._passenger_mounts | own).items():
            files = found.get(path) or Location(path, RouteKind.FILES, directory=directory + path)
            if files.kind is RouteKind.FILES and path.startswith("/"):
                served = files.directory if path == "/" else application or files.directory
                found[path] = Location(path, RouteKind.RESPONSE, directory=served)
        return self._passenger_mounts.keys() - own.keys()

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


def _balancers(host: Directive) -> dict[str, Directive]:
    return {
        _origin("".join(it.arguments[:1])): it
        for it in host.blocks("<proxy")
        if it.values("balancermember")
    }


def _origin(url: str) -> str:
    return "/".join(url.lower().split("/")[:3])


def _location(rule: _Rule, balancers: Mapping[str, Directive]) -> Location:
    target = _PATH_REFERENCE.sub("", rule.target)
    group = balancers.get(_origin(target))
    members = group.values("balancermember") if group else [[target]]
    options = {key: value for key, _, value in (it.partition("=") for it in members[0][1:])}
    base = target_path(members[0][0]).rstrip("/") if group else ""
    protocol = protocol_of(members[0][0], "")
    return Location(
        rule.path,
        rule.kind,
        addresses_of(it[0] for it in members),
        rule.directory,
        protocol=protocol,
        upstream_path="" if protocol == "fastcgi" else base + target_path(target),
        health_path=f"{base}/{options['hcuri'].lstrip('/')}" if "hcuri" in options else "",
        pattern=rule.pattern,
    )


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
            is_glob = it.name == "<files" and it.arguments[0] != "~"
            pattern = f"/{glob_pattern(last)}$" if is_glob else re.sub(r"^\^", "/", last)
            yield from (
                each._replace(pattern=pattern) for each in _rules(it, f"~ {last}", directory)
            )
        elif it.name.startswith("<location"):
            is_pattern = it.name.endswith("match") or it.arguments[0] == "~"
            yield from _rules(it, _path_of(last) if is_pattern else last, directory)
        elif it.name.startswith("<"):
            yield from (
                each for each in _rules(it, path, directory) if each.phase is _Phase.HANDLER
            )
        elif it.name in ("sethandler", "addhandler"):
            handler, *suffixes = it.arguments
            shown = path or f"~ {' '.join(suffixes) or directory}"
            pattern = "" if path else "|".join(f"{re.escape(each)}$" for each in suffixes)
            if _MOD_PHP.fullmatch(handler):
                yield _Rule(
                    _Phase.HANDLER, shown, RouteKind.RESPONSE, directory=directory, pattern=pattern
                )
            elif handler.startswith("proxy:"):
                yield _Rule(
                    _Phase.HANDLER,
                    shown,
                    RouteKind.UPSTREAM,
                    handler[6:],
                    directory,
                    pattern=pattern,
                )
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
        # A pattern has no path to probe, and is no handler for the files of a directory.
        phase = _Phase.HANDLER if path.startswith("/") else _Phase.ALIAS
        program = target.partition("$")[0] if path.startswith("/") else ""
        return _Rule(phase, path, RouteKind.RESPONSE, directory=program)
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
                yield _Rule(
                    _Phase.REWRITE,
                    path,
                    RouteKind.UPSTREAM,
                    target,
                    pattern="" if is_usual else _NO_PATH,
                )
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
