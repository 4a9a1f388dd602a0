"""Finds the applications in the directories of an Apache virtual host. No I/O.

Debian enables PHP for the whole server, so only the files show which sites use it.
"""

import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.topology.proxy.directives import Directive, FileQuery, HoldsFiles
from engine.observe.topology.proxy.model import Location, RouteKind, scoped_pattern

_PHP_FILES, _PHP_INDEX = r".+\.ph(?:p\d?|ar|tml)", r"index\.php"
_PHP_PATTERN = re.compile(r"~ (?:.* )?\^?\(?(?:\.[+*]|\*)?(?:\\?\.)?\(?(?:\?:)?ph[p(]")
_PASSENGER_FILES = r"config\.ru|passenger_wsgi\.py|app\.js|Passengerfile\.json"
_BASE_URIS = ("passengerbaseuri", "railsbaseuri", "rackbaseuri")


class ScriptHandler(NamedTuple):
    """A handler for the files that match a pattern."""

    location: Location
    """Its ``directory`` is the one to which the handler is confined, if any."""
    is_server_wide: bool

    @property
    def is_php(self) -> bool:
        return bool(_PHP_PATTERN.match(self.location.path))

    @property
    def is_local(self) -> bool:
        """Whether it runs the files that Apache sees. Another host or container has its own."""
        return all(
            it.path or it.host in ("localhost", "::1") or it.host.startswith("127.")
            for it in self.location.upstreams
        )


def with_scripts(
    locations: Sequence[Location],
    handlers: Sequence[ScriptHandler],
    inherited: Collection[str],
    holds: HoldsFiles,
    *,
    has_document_root: bool,
) -> list[Location]:
    """Return ``locations``, with the routes to the ``handlers`` that have scripts to run.

    An alias of a directory with PHP files becomes a route to its handler. For the ``inherited``
    paths, that requires a static front page: another application's site does not depend on them.
    ``has_document_root`` is true if no rule hides the files at ``/``, which Passenger does not.
    """
    found = {it.path: it for it in locations}
    front = found["/"]
    file_locations = [front] if has_document_root or front.kind is RouteKind.FILES else []
    file_locations += (it for it in locations if it.kind is RouteKind.FILES and it is not front)
    served = [it for it in file_locations if it.directory]
    is_static = not inherited or (
        front.kind is RouteKind.FILES and not holds(FileQuery(front.directory, _PHP_INDEX))
    )
    for handler in handlers:
        candidates = [
            (it, scripts)
            for it in served
            if (scripts := _script_directory(handler.location.directory, it.directory))
        ]
        if handler.is_php and handler.is_local:
            used = [
                it
                for it in candidates
                if holds(FileQuery(it[1], _PHP_FILES, is_recursive=True)) is not False
            ]
            candidates = used or ([] if handler.is_server_wide else candidates)
        for location, scripts in candidates:
            route = replace(handler.location, directory=scripts)
            if location.path == "/":
                found.setdefault(route.path, route)
            elif found[location.path] is not location:
                continue  # A handler that takes precedence runs this application.
            elif (
                handler.is_php
                and location.path.startswith("/")
                and (is_static or location.path not in inherited)
                and holds(FileQuery(location.directory, _PHP_FILES))
            ):
                # Apache itself answers a directory's path without the slash.
                is_file = re.fullmatch(_PHP_FILES, location.directory)
                path = location.path if is_file else location.path.rstrip("/") + "/"
                found[location.path] = replace(
                    route, path=path, directory=location.directory, pattern=""
                )
            elif route.path not in found:
                path = scoped_pattern(route.path, location.path)
                found.setdefault(path, replace(route, path=path))
    return [
        replace(it, directory="")
        if key in inherited and not is_static and it.kind is RouteKind.RESPONSE
        else it
        for key, it in found.items()
    ]


def _script_directory(scope: str, directory: str) -> str:
    """Return the part of ``directory`` in which a handler for the directory ``scope`` applies."""
    inner, outer = scope.partition("*")[0].rstrip("/") + "/", directory.rstrip("/") + "/"
    return directory if outer.startswith(inner) else scope if inner.startswith(outer) else ""


def may_be_cgi_application(target: str, holds: HoldsFiles) -> bool:
    """Check whether the path of a ``ScriptAlias`` may run a program. A mere directory of scripts does not."""
    is_directory = target.endswith("/") and not posixpath.splitext(target.rstrip("/"))[1]
    return not is_directory or bool(holds(FileQuery(target, r"index\..+")))


def passenger_mounts(block: Directive, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield each path that ``block`` gives to Passenger, with the application's directory if it is named."""
    if block.value("passengerenabled").lower() == "off":
        return
    directory = block.value("passengerapproot")
    paths = [it for name in _BASE_URIS for it in block.words(name)]
    yield from ((it, directory) for it in paths or ([path] if directory and path else []))
    for it in block.children:
        if it.name in ("<location", "<directory") and it.arguments:
            yield from passenger_mounts(it, it.arguments[0] if it.name == "<location" else "")


def is_passenger_root(host: Directive, document_root: str, holds: HoldsFiles) -> bool:
    """Check whether Passenger finds an application for the document root of ``host``."""
    blocks = [
        host,
        *(
            it
            for it in host.blocks("<directory")
            if _script_directory("".join(it.arguments), document_root) == document_root
        ),
        *(it for it in host.blocks("<location") if it.arguments == ["/"]),
    ]
    switches = [it for each in blocks if (it := each.value("passengerenabled").lower())]
    if switches[-1:] == ["off"] or not document_root:
        return False
    if any(it.value("passengerapproot") and not any(map(it.value, _BASE_URIS)) for it in blocks):
        return True
    return bool(holds(FileQuery(posixpath.dirname(document_root.rstrip("/")), _PASSENGER_FILES)))
