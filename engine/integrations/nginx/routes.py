"""Derives the locations of an nginx server from its directives. No I/O."""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.nginx.access import NginxAccess
from engine.observe.topology.patterns import search_pattern
from engine.observe.topology.proxy.directives import Directive
from engine.observe.topology.proxy.matching import rules_for
from engine.observe.topology.proxy.model import (
    MAX_LOCATIONS,
    UNREAD_PATHS,
    Address,
    Location,
    RouteKind,
    addresses_of,
    pattern_scope,
    protocol_of,
    scoped_pattern,
    target_path,
)

Groups = Mapping[str, tuple[Address, ...]]
MAX_VALUE_CHARS, MAX_VARIABLES_PER_VALUE = 1_024, 8
_PASSES = frozenset(f"{it}_pass" for it in ("proxy", "fastcgi", "uwsgi", "scgi", "grpc"))
_VARIABLE = re.compile(r"\$\{?(\w+)\}?")
_PATH_VARIABLE = re.compile(r"\$\{?(?:request_uri|uri|is_args)\b.*")
_ANCHOR = re.compile(r"~\*? \^(/[\w/-]+)")
_ANY_PATH = re.compile(r"\^?/?\??\(?/?(?:\.\*)?\)?\$?")


class _Scope(NamedTuple):
    """A block, with the directory, the variables and the error pages that apply in it."""

    block: Directive
    directory: str
    variables: Mapping[str, str]
    error_pages: Sequence[list[str]]
    access: NginxAccess
    prefix: str = "/"
    """The innermost literal prefix of the block or of those around it."""

    def enter(self, block: Directive) -> _Scope:
        variables = dict(self.variables)
        for name, *value in block.values("set")[:MAX_LOCATIONS]:
            variables[name.removeprefix("$")] = _expand("".join(value), variables)
        directory = block.value("alias") or block.value("root") or self.directory
        error_pages = block.values("error_page")[:MAX_LOCATIONS] or self.error_pages
        prefix = _path(block) if _path(block).startswith("/") else self.prefix
        return _Scope(
            block,
            _expand(directory, variables),
            variables,
            error_pages,
            self.access.enter(block),
            prefix,
        )


def upstream_groups(parent: Directive) -> Groups:
    """Return the servers of each ``upstream`` block, without those that are marked as down."""
    return {
        "".join(group.arguments).lower(): addresses_of(
            it[0] for it in group.values("server") if "down" not in it[1:]
        )
        for group in parent.blocks("upstream")
    }


def locations(
    server: Directive,
    groups: Groups,
    directory: str,
    error_pages: Sequence[list[str]] = (),
    access: NginxAccess | None = None,
) -> tuple[Location, ...]:
    """Return the locations of ``server``, which inherits ``directory``, ``error_pages`` and ``access``."""
    top = _Scope(server, directory, {}, error_pages[:MAX_LOCATIONS], access or NginxAccess()).enter(
        server
    )
    nested, scopes = _nested(top), dict[str, _Scope]()
    for it in islice(nested, MAX_LOCATIONS):
        scopes.setdefault(_name(it), it)
    scopes.setdefault("/", top)
    direct = {path: _with_rules(_location(path, it, groups), it) for path, it in scopes.items()}
    direct = {path: _with_login(it, scopes[path], direct) for path, it in direct.items()}
    if kind := _own_answer(server):
        # Certbot redirects each name in an "if", and refuses the rest.
        by_host = (
            _own_answer(it) for it in server.blocks("if") if "$host" in "".join(it.arguments)
        )
        own = Location("/", RouteKind.REDIRECT if RouteKind.REDIRECT in by_host else kind)
        return (_passed_to(_with_rules(own, top), _fallback(own, top, direct)),)
    found, reached, scripts = [], set(), _mounted_scripts(scopes, direct)
    for path, location in direct.items():
        if scopes[path].access.is_internal:
            found.append(replace(location, path=f"internal {path}", is_restricted=True))
        elif target := scripts.get(path) or _fallback(location, scopes[path], direct):
            reached.add(target.path)
            # nginx itself answers a directory's path without the slash.
            is_mount = path in scripts and f"{path}/" not in direct
            shown = path.rstrip("/") + "/" if is_mount else path
            found.append(_passed_to(replace(location, path=shown), target))
        else:
            found.append(location)
    found += (UNREAD_PATHS for _ in islice(nested, 1))
    used = _error_handlers(server, [top, *scopes.values()])
    merged = {it.path for it in scripts.values() if _mount_of(it.path, scopes) != "/"}
    return tuple(
        it
        for it in found
        if (it.path in used - reached if it.path.startswith("@") else it.path not in merged)
    )


def _with_login(location: Location, scope: _Scope, known: Mapping[str, Location]) -> Location:
    """Add the servers of the location to which ``auth_request`` sends its subrequest."""
    uri = scope.access.switches.get("auth_request", "")
    # A "return" is sent before the access rules apply.
    if not uri.startswith("/") or scope.access.is_internal or _own_answer(scope.block):
        return location
    gates = rules_for(list(known.values()), uri)
    return replace(location, login_servers=gates[0].upstreams) if gates else location


def _mounted_scripts(
    scopes: Mapping[str, _Scope], direct: Mapping[str, Location]
) -> dict[str, Location]:
    """Return the FastCGI location of each prefix below which an application's scripts are mounted."""
    found: dict[str, Location] = {}
    for path, location in direct.items():
        if path.startswith("~") and _runs_scripts(scopes[path].block) and location.upstreams:
            mount = _mount_of(path, scopes)
            if mount not in found or found[mount].is_restricted > location.is_restricted:
                found[mount] = location
    for path, location in direct.items():
        if not path.startswith("/") or not (target := _fallback(location, scopes[path], direct)):
            continue
        is_inside = _fallback_uri(location, scopes[path]).startswith(path.rstrip("/") + "/")
        if _runs_scripts(scopes[target.path].block) and is_inside:
            found.setdefault(path, target)
        elif not _runs_scripts(scopes[target.path].block):
            found.pop(path, None)
    return {
        path: it
        for path, it in found.items()
        if path != "/" and path in direct and direct[path].kind is RouteKind.FILES
    }


def _mount_of(pattern: str, scopes: Mapping[str, _Scope]) -> str:
    """Return the prefix in whose location a pattern is, or at which the pattern is anchored."""
    anchor = _ANCHOR.match(pattern)
    named = (anchor[1], anchor[1].rstrip("/")) if anchor and scopes[pattern].prefix == "/" else ()
    return next((it for it in named if it in scopes), scopes[pattern].prefix)


def _runs_scripts(block: Directive) -> bool:
    return any(it.blocks("fastcgi_pass") for it in (block, *block.blocks("if")))


def _passed_to(location: Location, target: Location | None) -> Location:
    if target is None:
        return location
    # A directory below a prefix marks mounted scripts, which an HTTP backend does not have.
    is_backend = location.path.startswith("/") and location.path != "/" and not target.directory
    directory = "" if is_backend else location.directory
    return replace(
        target,
        path=location.path,
        directory=directory,
        is_restricted=location.is_restricted or target.is_restricted,
        audience=max(location.audience, target.audience),
        needs_login=location.needs_login or target.needs_login,
        login_servers=location.login_servers or target.login_servers,
        upstream_path=target.upstream_path or location.upstream_path,
        skips_patterns=location.skips_patterns,
    )


def _with_rules(location: Location, scope: _Scope) -> Location:
    """Add what the access rules and the rewrites of its block state about ``location``."""
    own = location.path.removeprefix("=").strip()
    rewritten = (
        target_path(it[1])
        for it in scope.block.values("rewrite")[:MAX_LOCATIONS]
        if it[1:] and it[1].startswith("/") and it[-1] not in ("redirect", "permanent")
        if not own.startswith("/") or any(search_pattern(it[0], at) for at in (own, f"{own}/a"))
    )
    return replace(
        location,
        is_restricted=scope.access.is_restricted,
        audience=scope.access.audience,
        needs_login=scope.access.needs_login,
        upstream_path=next(rewritten, location.upstream_path),
        skips_patterns="".join(scope.block.arguments).startswith("^~"),
    )


def _error_handlers(server: Directive, scopes: Sequence[_Scope]) -> set[str]:
    """Return the targets of ``error_page``, without those that only render the page of a failure."""
    returned = {it.value("return") for it in (server, *server.descendants())}
    return {
        target
        for scope in scopes
        for *statuses, target in scope.error_pages
        if any(it.startswith(("3", "4")) or (it in returned and "=" in statuses) for it in statuses)
    }


def _nested(scope: _Scope) -> Iterator[_Scope]:
    for inner in map(scope.enter, scope.block.blocks("location")):
        yield inner
        yield from _nested(inner)


def _name(scope: _Scope) -> str:
    """Return the path of a location. A nested pattern applies only below its prefix."""
    path = _path(scope.block)
    is_scoped = path.startswith("~") and scope.prefix != "/"
    return scoped_pattern(path, scope.prefix) if is_scoped else path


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
        targets = [_expand("".join(it.arguments), scope.variables) for it in passes]
        servers = dict.fromkeys(it for each in targets for it in servers_at(each, groups))
        module = passes[0].name.removesuffix("_pass")
        checks = (
            {key: value for key, _, value in (it.partition("=") for it in each.arguments)}
            for each in block.blocks("health_check")
        )
        return Location(
            path,
            RouteKind.UPSTREAM,
            tuple(servers),
            directory if module == "fastcgi" else "",
            is_cached=scope.access.is_on(f"{module}_cache"),
            protocol=protocol_of(targets[0], "" if module == "proxy" else module),
            upstream_path=target_path(targets[0]),
            health_path=next((it.get("uri", "/") for it in checks if "port" not in it), ""),
        )
    if block.blocks("stub_status") or (block.value("deny") == "all" and not block.value("allow")):
        return Location(path, RouteKind.RESPONSE)
    return Location(path, RouteKind.FILES, directory=directory)


def servers_at(target: str, groups: Groups) -> tuple[Address, ...]:
    """Return the servers that the argument of ``proxy_pass`` or a similar directive names."""
    target = _PATH_VARIABLE.sub("", target)
    name = target.split("://", 1)[-1].partition("/")[0].lower()
    return groups[name] if name in groups else addresses_of([target])


def _fallback(location: Location, scope: _Scope, known: Mapping[str, Location]) -> Location | None:
    """Return the location with upstreams that gets the requests which ``location`` does not serve."""
    target = re.split(r"[?$]", _fallback_uri(location, scope))[0].rstrip("/")
    scripts = [
        it for it in known.values() if it.path.startswith("~") and it.kind is RouteKind.UPSTREAM
    ]
    patterns = [it.path for it in rules_for(scripts, target) if target.startswith("/")]
    # The target may end with a variable, which completes the path that a pattern expects.
    suffix = posixpath.splitext(target)[1][1:]
    patterns += (
        it.path
        for it in scripts
        if suffix and suffix in it.path and target.startswith(pattern_scope(it.path))
    )
    for path in (f"= {target}", target, *patterns):
        if path in known and known[path].kind is RouteKind.UPSTREAM:
            return known[path]
    return None


def _fallback_uri(location: Location, scope: _Scope) -> str:
    """Return the URI or named location for absent files, or for the status that a block returns."""
    block = scope.block
    if location.kind is RouteKind.RESPONSE:
        # A "return" with a text sends that text, and no error page.
        returned = block.values("return")[:1]
        return _handler_of(returned[0][0], scope) if returned and not returned[0][1:] else ""
    if location.kind is not RouteKind.FILES:
        return ""
    targets = [it[-1] for it in block.values("try_files")]
    targets += (it[1] for it in block.values("rewrite") if it[1:] and _ANY_PATH.fullmatch(it[0]))
    target = (*targets, "=404")[0]
    if not target.startswith("="):
        return target
    # A pattern or an exact path that only inherits the error page is there to serve files.
    is_entry = location.path.startswith("/") or block.blocks("error_page")
    return _handler_of(target[1:], scope) if is_entry else ""


def _handler_of(status: str, scope: _Scope) -> str:
    """Return the target of the ``error_page`` that replaces ``status`` with the target's response."""
    for *statuses, target in scope.error_pages:
        if status in statuses:
            return target if statuses[-1] in ("=", "=200") else ""
    return ""
