"""Derives the locations of an nginx server from its directives. No I/O."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from engine.topology.proxy.directives import Directive
from engine.topology.proxy.model import MAX_LOCATIONS, Address, Location, RouteKind, addresses_of

Groups = Mapping[str, tuple[Address, ...]]
MAX_VALUE_CHARS, MAX_VARIABLES_PER_VALUE = 1_024, 8
_PASSES = frozenset(f"{it}_pass" for it in ("proxy", "fastcgi", "uwsgi", "scgi", "grpc"))
_VARIABLE = re.compile(r"\$\{?(\w+)\}?")
_PATH_VARIABLE = re.compile(r"\$\{?(?:request_uri|uri|is_args)\b.*")
_ANY_PATH = re.compile(r"\^?/?\??\(?/?(?:\.\*)?\)?\$?")


class _Scope(NamedTuple):
    """A block, with the directory and the variables that apply in it."""

    block: Directive
    directory: str
    variables: Mapping[str, str]

    def enter(self, block: Directive) -> "_Scope":
        variables = dict(self.variables)
        for name, *value in block.values("set")[:MAX_LOCATIONS]:
            variables[name.removeprefix("$")] = _expand("".join(value), variables)
        directory = block.value("alias") or block.value("root") or self.directory
        return _Scope(block, _expand(directory, variables), variables)


def upstream_groups(parent: Directive) -> Groups:
    """Return the servers of each ``upstream`` block, without those that are marked as down."""
    return {
        "".join(group.arguments).lower(): addresses_of(
            it[0] for it in group.values("server") if "down" not in it[1:]
        )
        for group in parent.blocks("upstream")
    }


def locations(server: Directive, groups: Groups, directory: str) -> tuple[Location, ...]:
    """Return the locations of ``server``, which inherits the root ``directory``."""
    if kind := _own_answer(server):
        # Certbot redirects each name in an "if", and refuses the rest.
        by_host = (
            _own_answer(it) for it in server.blocks("if") if "$host" in "".join(it.arguments)
        )
        return (Location("/", RouteKind.REDIRECT if RouteKind.REDIRECT in by_host else kind),)
    top = _Scope(server, directory, {}).enter(server)
    scopes = {_path(it.block): it for it in islice(_nested(top), MAX_LOCATIONS)}
    scopes.setdefault("/", top)
    direct = {path: _location(path, it, groups) for path, it in scopes.items()}
    found, reached = [], set()
    for path, location in direct.items():
        block = scopes[path].block
        if location.kind is RouteKind.FILES and (target := _fallback(block, direct)):
            reached.add(target.path)
            found.append(replace(location, kind=target.kind, upstreams=target.upstreams))
        else:
            found.append(
                replace(location, path=f"internal {path}") if block.blocks("internal") else location
            )
    used = {
        it.arguments[-1] for it in server.descendants() if it.name == "error_page" and it.arguments
    }
    return tuple(it for it in found if not it.path.startswith("@") or it.path in used - reached)


def _nested(scope: _Scope) -> Iterator[_Scope]:
    for inner in map(scope.enter, scope.block.blocks("location")):
        yield inner
        yield from _nested(inner)


def _path(block: Directive) -> str:
    return " ".join(block.arguments).removeprefix("^~").strip()


def _expand(text: str, variables: Mapping[str, str]) -> str:
    text = _VARIABLE.sub(lambda it: variables.get(it[1], it[0]), text, MAX_VARIABLES_PER_VALUE)
    return text[:MAX_VALUE_CHARS]


def _own_answer(block: Directive) -> RouteKind | None:
    """Return how ``block`` answers all its requests by itself, if it does."""
    for pattern, *rest in block.values("rewrite"):
        is_external = any(
            it.startswith(("http", "$scheme", "permanent", "redirect")) for it in rest
        )
        if is_external and _ANY_PATH.fullmatch(pattern):
            return RouteKind.REDIRECT
    if status := block.value("return"):
        return RouteKind.REDIRECT if status.startswith(("30", "http", "$")) else RouteKind.RESPONSE
    return None


def _location(path: str, scope: _Scope, groups: Groups) -> Location:
    block, directory = scope.block, "" if "$" in scope.directory else scope.directory
    if kind := _own_answer(block):
        return Location(path, kind)
    passes = [
        it for each in (block, *block.blocks("if")) for it in each.children if it.name in _PASSES
    ]
    if passes:
        targets = (_expand("".join(it.arguments), scope.variables) for it in passes)
        servers = dict.fromkeys(it for each in targets for it in servers_at(each, groups))
        has_scripts = passes[0].name == "fastcgi_pass"
        return Location(path, RouteKind.UPSTREAM, tuple(servers), directory if has_scripts else "")
    if block.blocks("stub_status") or (block.value("deny") == "all" and not block.value("allow")):
        return Location(path, RouteKind.RESPONSE)
    return Location(path, RouteKind.FILES, directory=directory)


def servers_at(target: str, groups: Groups) -> tuple[Address, ...]:
    """Return the servers that the argument of ``proxy_pass`` or a similar directive names."""
    target = _PATH_VARIABLE.sub("", target)
    name = target.split("://", 1)[-1].partition("/")[0].lower()
    return groups[name] if name in groups else addresses_of([target])


def _fallback(block: Directive, known: Mapping[str, Location]) -> Location | None:
    """Return the location with upstreams to which ``block`` hands the requests for absent files."""
    targets = [it[-1] for it in block.values("try_files")]
    targets += (it[1] for it in block.values("rewrite") if it[1:] and _ANY_PATH.fullmatch(it[0]))
    for target in (re.split(r"[?$]", it)[0].rstrip("/") for it in targets[:1]):
        # A pattern from a file could take exponential time, so only its text is searched.
        suffix = posixpath.splitext(target)[1][1:]
        patterns = (it for it in known if it.startswith("~") and suffix and suffix in it)
        for path in (f"= {target}", target, *patterns):
            if path in known and known[path].kind is RouteKind.UPSTREAM:
                return known[path]
    return None
