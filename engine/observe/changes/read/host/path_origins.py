"""Finds out which user chose a path that a service uses.

A process can give itself any arguments, directory and open files. A path therefore counts as chosen
by the service's user, unless the service's definition, variables or start script name it too.
"""

import os
import posixpath
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import islice

from engine.observe.changes.host.launch import Launch, expand_words, parse_variables
from engine.observe.changes.host.references import absolute, is_within
from engine.observe.changes.host.releases import is_application_directory
from engine.observe.changes.read.files import real_path
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.store.program_copies import open_program
from engine.observe.host import files as host_files
from engine.observe.host.as_user import is_other
from engine.observe.host.users import User, controller_of

MAX_PATHS = 256
"""Maximum number of paths that are taken from one command, file or script."""
MAX_SCRIPT_BYTES = 32 << 10
_WORD = re.compile(r"""[^\s"'`=:,;()<>|&]+""")


class PathOrigins:
    """The paths that a service's definition names, each with its author. None stands for root."""

    def __init__(self, paths: WatchedPaths, observed: User | None) -> None:
        self._paths = paths
        self._user = observed if is_other(observed) else None
        self._authors: dict[str, User | None] = {}

    def author_of(self, files: Iterable[str]) -> User | None:
        """Return a user besides root who can edit or replace one of ``files``."""
        return controller_of(files, self._user)

    def add(self, paths: Iterable[str], author: User | None) -> None:
        """Record that ``author`` has named these absolute paths."""
        for path in filter(None, paths):
            self._authors[path] = author and self._authors.get(path, author)
            real = real_path(path)
            if real != path and not controller_of([posixpath.dirname(path)]):
                self._authors.setdefault(real, author)

    def add_launch(
        self,
        launch: Launch,
        author: User | None,
        variable_files: Sequence[str],
        commands: Sequence[Sequence[str]],
    ) -> None:
        """Record the paths in a definition by ``author``, in its variables and in its start scripts."""
        directory = launch.directory
        words = [word for it in launch.commands for word in expand_words(it, launch.variables)]
        self.add(_paths_in((directory, *words, *launch.variables.values()), directory), author)
        for file in variable_files:
            values = parse_variables(self._paths.text(file)).values()
            self.add(_paths_in(values, directory), self.author_of([file]) or author)
        started = _paths_in((word for it in commands for word in it), directory)
        self.add(started, self.author_of(variable_files) or author)
        for script in (
            it for it in started if it.endswith(".sh") or host_files.is_accessible(it, os.X_OK)
        ):
            if text := _script_text(script):
                lines = [it for it in text.splitlines() if "/" in it and not it.startswith("#")]
                expanded = expand_words(lines, parse_variables(text))
                own = posixpath.dirname(script)
                found = (own, *_paths_in(expanded, directory or own))
                self.add(found, self.author_of([script]) or self.chooser(script))

    def chooser(self, path: str) -> User | None:
        """Return the user who chose a file."""
        return self._authors.get(path, self._user)

    def program_chooser(self, program: str) -> User | None:
        """Return the user who chose a program's name, by which files in ``/etc`` are found."""
        return self.chooser(program) if "/" in program and controller_of([program]) else None

    def release_chooser(self, path: str) -> User | None:
        """Return the user who chose a directory, a release link or a program."""
        authors = [
            author
            for it, author in self._authors.items()
            if is_within(it, path) or (is_within(path, it) and is_application_directory(it))
        ]
        return None if None in authors else next(iter(authors), self._user)


def _script_text(path: str) -> str:
    """Return the start of a script, or "" for any other file."""
    with suppress(OSError):
        if host_files.is_file(path):
            with open_program(real_path(path)) as file:
                if (start := file.read(2)) == b"#!" or path.endswith(".sh"):
                    return (start + file.read(MAX_SCRIPT_BYTES)).decode(errors="replace")
    return ""


def _paths_in(texts: Iterable[str], directory: str) -> list[str]:
    words = (it for text in texts for it in _WORD.findall(text) if "\0" not in it)
    return list(islice(filter(None, (absolute(directory, it) for it in words)), MAX_PATHS))
