"""Finds the files and certificates of a reverse proxy, with the parsers that the map uses.

Through variables and snippets, one file can decide which paths another one names. The configuration
is therefore parsed first with only what root controls, and then once more for each user who controls
a part of it. A path counts as chosen by the user whose parts made it appear.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.observe.changes.host.references import absolute, is_certificate, may_be_included
from engine.observe.changes.host.servers import server_of
from engine.observe.changes.read.host.configuration import (
    MAX_CERTIFICATES,
    MAX_TOTAL_BYTES,
    ConfigurationSearch,
    FoundFile,
    before_wildcard,
)
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host import files as host_files
from engine.observe.host.users import User, controller_of
from engine.observe.host.whole_files import FileContent
from engine.observe.topology.proxy.directives import ConfigSource
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.model import ProxyConfig, RouteKind
from engine.observe.topology.proxy.programs import ProxyProgram, program_named

MAX_PARSED_BYTES = 2 * MAX_TOTAL_BYTES
"""The limit for all passes together, in which a file counts each time that it is included."""
MIN_INCLUDE_BYTES = 256
"""What an include counts at least, so that empty files cannot include each other without end."""


class ProxyLaunch(NamedTuple):
    """The command, directory and variables with which a proxy is started."""

    words: Sequence[str]
    directory: str
    variables: Mapping[str, str]
    author: User | None
    """The user besides root who can choose them."""


def proxy_of(program: str) -> ProxyProgram | None:
    """Return the proxy that an executable is or starts, such as Apache for ``apachectl``."""
    server = server_of(program)
    return program_named(program) or (program_named(server.name) if server else None)


class ProxySearch:
    """Adds the files of one launch of a proxy to the files of its service."""

    def __init__(self, search: ConfigurationSearch, paths: WatchedPaths, use: FoundFile) -> None:
        """``use`` applies to all files, and its ``chosen_by`` to a main file at its default path."""
        self._search, self._paths, self._use = search, paths, use
        self._files = ConfigFiles(Path("/"), paths.watch)
        self._matches: dict[str, list[str]] = {}
        self._wildcards: dict[str, str] = {}
        """For each file that a wildcard or a directory selects, that directory."""
        self._main_choosers: dict[str, User | None] = {}
        self._passes: list[tuple[User, ...]] = [()]
        """The users besides root whose parts each pass reads. The last one chooses the new paths."""
        self._users: tuple[User, ...] = ()
        self._authors: dict[str, User | None] = {}
        self._open: set[str] = set()
        self._parsed_bytes = 0

    def add(
        self, proxy: ProxyProgram, launch: ProxyLaunch, chooser: Callable[[str], User | None]
    ) -> None:
        """Add the files. ``chooser`` returns the user who chose a path in the command."""
        # The file from which Caddy resumes is its own copy, which nobody edits.
        words = [it for it in launch.words if it != "--resume"]
        source = ConfigSource(
            main_files=(),
            include=self._include,
            words=words,
            environment=launch.variables,
            directory=launch.directory,
            find=self._find,
            containers=lambda _: (),
            is_lenient=True,
        )
        source = proxy.locate(source, lambda it: it.startswith("/") and self._files.is_file(it))
        is_named = bool(source.options(*proxy.file_options))
        for main in (absolute("", it) for it in source.main_files):
            by = chooser(main) if is_named or main not in proxy.defaults else self._use.chosen_by
            self._main_choosers |= dict.fromkeys((main, *self._find(main)), by)
            self._request_pass(by)
        self._request_pass(launch.author)
        bare = source._replace(words=(), environment={}, directory="")
        for users in self._passes:
            self._users = users
            self._open.clear()
            try:
                self._add_named(proxy.parse(source if self._is_read(launch.author) else bare))
            except Malformed:
                continue  # The files up to the error have been added.

    def _add_named(self, config: ProxyConfig) -> None:
        search, use = self._search, replace(self._use, chosen_by=self._chooser())
        for path in (absolute("", it) for it in config.tls_files[: 4 * MAX_CERTIFICATES]):
            if path not in search.files:
                search.add_certificate(path, use)
        search.add_document_roots((absolute("", it) for it in config.document_roots), use.chosen_by)
        locations = (it for host in config.hosts for it in host.locations)
        search.passes_to_php |= any(
            it.kind is RouteKind.UPSTREAM and it.directory for it in locations
        )

    def _find(self, pattern: str) -> list[str]:
        pattern = absolute("", pattern)
        if pattern and pattern not in self._matches:
            try:
                found = self._files.find(pattern)
            except Malformed:
                found, self._search.is_truncated = [], True
            self._matches[pattern] = found
            self._wildcards |= {it: before_wildcard(pattern) for it in found if it != pattern}
        return self._matches.get(pattern, [])

    def _include(self, pattern: str) -> Iterator[str]:
        """Add the files that match, and yield the text of those that the current pass reads."""
        pattern = absolute("", pattern)
        if not (pattern and may_be_included(pattern)):
            return
        if not self._is_read(self._main_choosers.get(pattern)):
            return
        found = self._find(pattern)
        if found != [pattern]:
            self._add_directory(pattern)
        # All are added before the first is parsed, which may exceed a limit.
        files = [(it, self._add_file(it)) for it in found if may_be_included(it)]
        for path, file in files:
            if file is not None and path not in self._open:
                self._count(file)
                self._open.add(path)
                yield file.text.removeprefix("\ufeff")
                self._open.remove(path)

    def _add_directory(self, pattern: str) -> None:
        directory = before_wildcard(pattern)
        if directory != pattern or host_files.is_directory(pattern):
            self._search.wildcard_directories.add(directory)
        else:
            self._paths.read(pattern)  # This records a file in a directory that may not be entered.

    def _add_file(self, path: str) -> FileContent | None:
        """Add one file, and return it if the current pass reads it."""
        search = self._search
        by = self._main_choosers.get(path, self._chooser())
        use = replace(self._use, chosen_by=by, is_optional=path in self._wildcards)
        if path in self._wildcards:
            search.wildcard_directories.add(self._wildcards[path])
        if is_certificate(path):
            search.add_certificate(path, use)
            return None
        file = search.add_file(path, use)
        if file is None or (search.files[path].chosen_by and not search.can_read(by, file)):
            return None
        if path not in self._authors:
            linker = controller_of([path], search.observed) if file.real_path != path else None
            if not search.can_read(linker, file):
                return None
            self._authors[path] = search.author_of(file) or linker
            self._request_pass(self._authors[path])
        return file if self._is_read(self._authors[path]) else None

    def _count(self, file: FileContent) -> None:
        self._parsed_bytes += max(len(file.data), MIN_INCLUDE_BYTES)
        if self._parsed_bytes > MAX_PARSED_BYTES:
            self._search.is_truncated = True
            raise Malformed("it includes too much")

    def _request_pass(self, user: User | None) -> None:
        if user and not self._is_read(user) and (*self._users, user) not in self._passes:
            self._passes.append((*self._users, user))

    def _is_read(self, author: User | None) -> bool:
        return author is None or any(it.uid == author.uid for it in self._users)

    def _chooser(self) -> User | None:
        return self._users[-1] if self._users else None
