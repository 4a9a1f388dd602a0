"""Finds out who may request the paths of an Apache virtual host, and which are cached. No I/O."""

import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from fnmatch import fnmatchcase

from engine.observe.topology.patterns import glob_pattern
from engine.observe.topology.proxy.audience import Audience, audience_of
from engine.observe.topology.proxy.directives import Directive
from engine.observe.topology.proxy.guards import Guard, guarded
from engine.observe.topology.proxy.model import MAX_LOCATIONS, Location, scoped_pattern

_CLIENT = re.compile(r"(?i:remote_addr|remote_host|x-forwarded-for|x-real-ip)|-R\b")
_BY_ADDRESS = ("ip", "local", "host", "forward-dns", "env", "expr")
_PathOf = Callable[[str], str]


class ApacheAccess:
    """The sections of one server or virtual host that have access rules."""

    def __init__(
        self, block: Directive, path_of: _PathOf, outer: ApacheAccess | None = None
    ) -> None:
        """Add the rules of ``block`` to ``outer``. ``path_of`` converts a regular expression to a path."""
        self.directories: list[Guard] = [*outer.directories] if outer else []
        self.files: list[tuple[str, Guard]] = [*outer.files] if outer else []
        """The rules for file names, each with the directory in which it applies."""
        self.proxies: list[Guard] = [*outer.proxies] if outer else []
        self.paths: list[Guard] = [*outer.paths] if outer else []
        for it in (it for it in block.children if it.arguments):
            name = it.arguments[-1]
            is_pattern = it.name.endswith("match") or it.arguments[0] == "~"
            if it.name.startswith("<location"):
                glob = f"~ ^{glob_pattern(name, '[^/]*')}" if "*" in name else name
                self.paths += _guards(it, path_of(name) if is_pattern else glob)
            elif it.name.startswith("<files"):
                self.paths[:0] = _file_guards(it)
            elif it.name.startswith("<proxy"):
                self.proxies += _guards(it, "*" if is_pattern else name)
            elif it.name.startswith("<directory"):
                self._add_directory(it, path_of(name) if is_pattern else name)
            elif it.name == "cacheenable" and it.arguments[1:]:
                self.paths.append(Guard(name if name.startswith("/") else "/", is_cached=True))
        self.paths += _conditional_guards(block, path_of)
        self.directories.sort(key=lambda it: len(it.path))

    def _add_directory(self, section: Directive, name: str) -> None:
        # Every distribution denies "/". A site that lacks its own grant is broken, and not private.
        if name == "/" and {*section.words("require"), *section.words("allow")} <= {
            "all",
            "denied",
        }:
            return
        if name.startswith("~"):
            unanchored = re.sub(r"^~ \^[\w/.-]*/", "~ /", name)
            self.paths[:0] = (it for it in _guards(section, unanchored) if it.is_restricted)
            return
        self.directories += _guards(section, name.rstrip("/") + "/")
        for it in section.children:
            if it.name == "<files" and re.fullmatch(r"[\w.-]+", file := "".join(it.arguments)):
                self.directories += _guards(it, posixpath.join(name, file))
            elif it.name.startswith("<files") and it.arguments:
                self.files += ((name.rstrip("/") + "/", guard) for guard in _file_guards(it))

    def at_target(self, location: Location, target: str) -> Location:
        """Return ``location`` under the ``Proxy`` sections for its ``target``."""
        for it in self.proxies[:MAX_LOCATIONS]:
            if target and fnmatchcase(target, it.path.rstrip("/*") + "*"):
                location = it.applied_to(location)
        return location

    def applied_to(self, locations: Sequence[Location]) -> tuple[Location, ...]:
        """Return ``locations`` under the rules for their directories, and then for their paths."""
        found, inner = list(locations), list[Guard]()
        for at, location in enumerate(locations):
            own = location.directory.rstrip("/") + "/"
            for directory, it in self.files if location.directory else ():
                if location.path.startswith("/") and (
                    own.startswith(directory) or directory.startswith(own)
                ):
                    scope = posixpath.join(location.path, directory[len(own) :])
                    inner.append(it._replace(path=scoped_pattern(it.path, scope)))
            for it in self.directories if location.directory else ():
                if own.startswith(it.path) or ("*" in it.path and fnmatchcase(own, it.path + "*")):
                    found[at] = it.applied_to(found[at])
                elif it.path.startswith(own) and location.path.startswith("/"):
                    path = posixpath.join(location.path, it.path.removeprefix(own))
                    inner.append(
                        it._replace(path=f"~ ^{glob_pattern(path)}" if "*" in path else path)
                    )
        return guarded(found, inner + self.paths)


def _file_guards(section: Directive) -> Iterator[Guard]:
    name = section.arguments[-1]
    if section.name.endswith("match") or section.arguments[0] == "~":
        pattern = re.sub(r"(?<![\[\\])\^", "/", name)
    else:
        pattern = f"/{glob_pattern(name, '[^/]*')}$"
    return (it for it in _guards(section, f"~ {pattern}") if it.is_restricted)


def _guards(section: Directive, path: str) -> Iterator[Guard]:
    """Yield the rule of ``section``, if it has one."""
    limits = (
        it
        for it in section.children
        if it.name in ("<limit", "<limitexcept")
        and ("GET" in it.arguments) == (it.name == "<limit")
    )
    section = section._replace(children=[it for each in (section, *limits) for it in each.children])
    is_restricted, needs_login = _requirement(section) or (None, None)
    allowed, denied = ({it.lower() for it in section.words(key)} for key in ("allow", "deny"))
    if allowed or denied:
        is_closed = "all" in denied or section.value("order").lower().startswith(
            ("allow", "mutual")
        )
        is_restricted = is_restricted or (is_closed and "all" not in allowed)
    audience = _audience(section) if is_restricted else Audience.LISTED
    for it in _conditional_guards(section, lambda _: path):
        is_restricted, audience = True, max(audience, it.audience)
    guard = Guard(
        path, is_restricted, needs_login, bool(section.blocks("cacheenable")) or None, audience
    )
    if guard != Guard(path):
        yield guard


def _audience(section: Directive) -> Audience:
    """Return the clients that the ``Require`` and ``Allow`` rules of a restricted section admit."""
    rules = (
        " ".join(it.arguments).lower()
        for it in section.descendants()
        if it.name in ("require", "allow")
    )
    grants = [it for it in rules if not it.startswith(("all ", "not "))]
    if not grants:
        return Audience.NOBODY
    audiences = [audience_of([it]) for it in grants]
    return (
        max(audiences)
        if section.blocks("<requireall") and not section.blocks("require")
        else min(audiences)
    )


def _requirement(block: Directive) -> tuple[bool, bool] | None:
    """Return whether the ``Require`` rules in ``block`` depend on the address, and on a login."""
    parts = [
        it
        for each in block.children
        if each.name in ("<requireall", "<requireany")
        if (it := _requirement(each))
    ]
    for kind, *rest in ([it.lower() for it in each] for each in block.values("require")):
        if kind != "method" or "get" in rest:
            is_login = kind not in (*_BY_ADDRESS, "all", "not", "method")
            parts.append((kind in _BY_ADDRESS or rest == ["denied"], is_login))
    if block.name != "<requireall" and (False, False) in parts:
        return False, False
    return (any(it[0] for it in parts), any(it[1] for it in parts)) if parts else None


def _conditional_guards(block: Directive, path_of: _PathOf) -> Iterator[Guard]:
    """Yield a rule for each path that a rewrite or an ``If`` section reserves for some addresses."""
    conditions: list[list[str]] = []
    for it in block.children:
        if it.name in ("<if", "<elseif") and _CLIENT.search(text := " ".join(it.arguments)):
            refuses = "denied" in it.words("require") or bool(it.blocks("redirect"))
            if (
                re.search(r"!|\bnot\b", text)
                if refuses
                else it.blocks("require") or block.blocks("<else")
            ):
                uri = re.search(r"REQUEST_URI\} =~ m(.)(.+?)\1", text)
                yield Guard(
                    path_of(uri[2] if uri else "^"),
                    is_restricted=True,
                    audience=audience_of([text]),
                )
        elif it.name == "rewritecond" and it.arguments[1:]:
            conditions.append(it.arguments)
        elif it.name == "rewriterule" and it.arguments:
            admits = bool(re.search(r"(?i)\b(?:pt?|proxy)\b", "".join(it.arguments[2:])))
            tests = [each[1] for each in conditions if _CLIENT.search(" ".join(each))]
            if any(each.startswith("!") != admits for each in tests):
                uris = (
                    test
                    for name, test, *_ in conditions
                    if "REQUEST_URI" in name and test[:1] != "!"
                )
                yield Guard(
                    path_of(next(uris, it.arguments[0])),
                    is_restricted=True,
                    audience=audience_of(tests),
                )
            conditions = []
