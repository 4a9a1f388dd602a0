"""Finds out whether a directory that a proxy serves holds some kind of file. Only names are read."""

import posixpath
import re
import time
from collections import deque
from pathlib import Path
from threading import Lock
from typing import NamedTuple

from engine.observe.host import clock, files
from engine.observe.host.config_files import resolve_below
from engine.observe.host.readings import current_host, reading
from engine.observe.topology.proxy.directives import FileQuery
from engine.observe.topology.proxy.files import CLOCK_TICK_NS

MAX_ENTRIES = 5_000
"""The limit for one search. It reads the upper levels first, where applications have their scripts."""
MAX_SEARCH_CPU_S = 0.5
"""A site's owner can make each entry expensive with long chains of links."""
MAX_CACHED = 4_096
SEARCH_AGAIN_S = 300.0
"""The age at which a result expires. A change of the directory's own entries ends it at once."""
REMEMBER_S = 86_400.0
"""How long a deleted file still counts. Otherwise, its loss would remove the probe that shows it."""


class _Search(NamedTuple):
    result: bool | None
    changed_ns: int
    at_s: float


_searches: dict[tuple[object, FileQuery], _Search] = {}
"""By host, file system and query, so that a restart of the proxy keeps them. The oldest comes first."""
_searches_lock = Lock()


class ServedContents:
    """The results of the searches on which one parsed configuration depends."""

    def __init__(self, root: Path) -> None:
        """Search below ``root``, at which absolute paths and links start."""
        self._root = root
        self._results: dict[FileQuery, bool | None] = {}

    def holds(self, query: FileQuery) -> bool | None:
        """Check whether a file matches ``query``. Return None if the directory cannot be read."""
        if query not in self._results:
            self._results[query] = self._cached(query)
        return self._results[query]

    def is_current(self) -> bool:
        """Check whether all searches still have the same results."""
        return all(self._cached(query) is it for query, it in self._results.items())

    def _cached(self, query: FileQuery) -> bool | None:
        try:
            root = files.status(self._root)
            key = (current_host(), files.real_path(self._root), root.st_dev, root.st_ino), query
        except OSError:
            return None
        now_s, changed_ns = clock.monotonic_s(), self._changed_ns(query.directory)
        with _searches_lock:
            last = _searches.get(key)
        if last and now_s - last.at_s < SEARCH_AGAIN_S and last.changed_ns == changed_ns:
            return last.result
        try:
            result = self._search(self._root, query)
        except OSError:
            return None
        if not result and last and last.result and now_s - last.at_s < REMEMBER_S:
            return True
        is_settled = abs(clock.time_ns() - changed_ns) > CLOCK_TICK_NS
        with _searches_lock:
            _searches.pop(key, None)
            _searches[key] = _Search(result, changed_ns if is_settled else -1, now_s)
            if len(_searches) > MAX_CACHED:
                del _searches[next(iter(_searches))]
        return result

    def _changed_ns(self, directory: str) -> int:
        try:
            return files.status(resolve_below(self._root, directory)).st_ctime_ns
        except OSError, ValueError:
            return 0

    @reading("config.served_files")
    def _search(self, root: Path, query: FileQuery) -> bool | None:
        """Search in one reading, so that a recording has none of a site's file names."""
        if not query.directory.startswith("/"):
            return None
        pending, left, is_complete = deque([query.directory]), MAX_ENTRIES, True
        deadline_s = time.thread_time() + MAX_SEARCH_CPU_S
        while pending and left:
            if time.thread_time() > deadline_s:
                return None
            path = pending.popleft()
            try:
                listing = files.entries(resolve_below(root, path), left)
                entries = {it.name: it.is_file for it in listing}
            except NotADirectoryError:  # An alias or a link may name a single file.
                if re.fullmatch(query.names, posixpath.basename(path)):
                    return True
                continue
            except (OSError, ValueError) as error:
                # A dangling link hides nothing.
                is_complete &= path != query.directory and not isinstance(error, PermissionError)
                continue
            if any(re.fullmatch(query.names, it) for it in entries):
                return True
            left -= len(entries)
            is_complete &= bool(left) or path != query.directory
            if query.is_recursive:
                inner = (it for it, is_file in entries.items() if not (is_file or it[0] == "."))
                pending += (posixpath.join(path, it) for it in sorted(inner))
        return False if is_complete else None
