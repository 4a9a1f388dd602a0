"""Indexing and keyword search of one instance's runbooks and past incidents."""

import hashlib
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

import platformdirs
from msgspec.structs import replace

from engine.reports.incidents.runbooks.directory import (
    RunbookFileStamp,
    list_runbook_files,
    read_runbook,
)
from engine.reports.incidents.runbooks.entry import (
    RunbookQuery,
    SearchEntry,
    SearchEntrySource,
    SearchMatch,
)
from engine.reports.incidents.runbooks.incident_entries import entries_of
from engine.reports.incidents.runbooks.search_index import (
    SearchIndex,
    VersionedEntry,
    content_hash_of,
)
from engine.reports.incidents.runbooks.terms import (
    is_everyday_word,
    is_operations_word,
    keywords_for_fault,
    search_terms,
)
from engine.stream.past_incidents import PastIncident

MAX_CACHED_INDEXES = 64
"""Maximum number of index files in the cache. The least recently used is deleted."""
INDEX_FORMAT_VERSION = 1
"""Version of the index format. Increase it when the format or the runbook parsing changes."""


class RunbookSearch:
    """Keyword search over runbooks, past incidents and recurring patterns."""

    def __init__(self, shelf: SearchIndex, services: Sequence[str] = ()) -> None:
        """Store the search index and the names of the services that runbooks may refer to."""
        self.shelf = shelf
        self._services = services

    def close(self) -> None:
        """Close the index."""
        self.shelf.close()

    def __len__(self) -> int:
        return len(self.shelf)

    def take_runbooks(
        self, directory: Path, progress: Callable[[str], None] = lambda _: None
    ) -> tuple[str, ...]:
        """Update the search index from the runbooks in a directory, and return notes on skipped files.

        Raises:
            Malformed: The directory does not exist.
        """
        found = list_runbook_files(directory)
        left_out = list(found.left_out)
        known = self.shelf.marks(SearchEntrySource.RUNBOOK)
        fleet = hashlib.sha256("\n".join(self._services).encode()).hexdigest()[:8]
        marks = {name: f"{fleet} {it.changed_ns} {it.size}" for name, it in found.files.items()}
        changed = {name: it for name, it in found.files.items() if known.get(name) != marks[name]}

        def entries(files: Iterable[tuple[str, RunbookFileStamp]]) -> Iterator[VersionedEntry]:
            for number, (name, stamp) in enumerate(files, 1):
                if number % 500 == 0:
                    progress(f"read {number} of {len(changed)} runbooks")
                try:
                    yield VersionedEntry(
                        read_runbook(directory, name, stamp, self._services), marks[name]
                    )
                except OSError as error:
                    left_out.append(f"{directory / name}: {error.strerror}")

        gone = known.keys() - found.files.keys()
        if changed or gone:
            self.shelf.change(SearchEntrySource.RUNBOOK, entries(changed.items()), gone)
        return tuple(left_out)

    def take_incidents(self, incidents: Iterable[PastIncident]) -> None:
        """Update the search index so that it has exactly ``incidents`` and their recurring faults."""
        entries = entries_of(incidents)
        for source in (SearchEntrySource.INCIDENT, SearchEntrySource.PATTERN):
            known = self.shelf.marks(source)
            now = {
                it.key: VersionedEntry(it, content_hash_of(it))
                for it in entries
                if it.source is source
            }
            changed = [it for key, it in now.items() if known.get(key) != it.mark]
            gone = known.keys() - now.keys()
            if changed or gone:
                self.shelf.change(source, changed, gone)

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, best first. An unrelated question has none."""
        return self.shelf.find(question, limit) if self.is_related(question) else []

    def is_related(self, question: RunbookQuery) -> bool:
        """Check whether a query is about the indexed subjects, and does not just share a word with them.

        A related query names a service, uses a word of operations, or shares a specific word or
        most of its words with the index. A single word is always searched for.
        """
        terms = search_terms(question.text)
        services = search_terms(" ".join(self._services))
        if (
            question.service
            or question.kind
            or len(terms) < 2
            or any(it in services or is_operations_word(it) for it in terms)
        ):
            return True
        known = self.shelf.known_terms(terms)
        return 2 * len(known) > len(terms) or not all(map(is_everyday_word, known))

    def runbook_at(self, locations: Sequence[str]) -> SearchEntry | None:
        """Return the first indexed runbook among the given file paths, or None."""
        return next(filter(None, map(self.shelf.runbook, locations)), None)

    def runbook_for(self, incident: PastIncident) -> SearchEntry | None:
        """Return the runbook for ``incident``, or None if there is no clear match.

        A wrong runbook is worse than none during an incident. The runbook must therefore cover the
        suspected service, or name the service or the fault kind in its title.
        """
        question = query_for_incident(incident)
        service, fault_keywords = question.service, keywords_for_fault(incident.kind)
        wanted = {*search_terms(fault_keywords), *search_terms(service)}
        for it in self.find(replace(question, source=SearchEntrySource.RUNBOOK), 10):
            if service in it.entry.services or wanted & {*search_terms(it.entry.title)}:
                return it.entry
        return None


def query_for_incident(incident: PastIncident) -> RunbookQuery:
    """Build the search query for an incident from its title, service and fault kind."""
    service = incident.service or next(iter(incident.services), "")
    text = " ".join((incident.title, service, keywords_for_fault(incident.kind), *incident.words))
    return RunbookQuery(text, service, incident.kind)


def index_path(*sources: Path | None, cache: Path | None = None) -> Path:
    """Return the path of the search index file for the given runbook directory and ledger.

    The file is in ``cache``, by default the user's cache directory.
    """
    directory = cache or platformdirs.user_cache_path("incident-commander") / "library"
    name = hashlib.sha256(
        "\n".join(
            (str(INDEX_FORMAT_VERSION), *(str(it and it.resolve()) for it in sources))
        ).encode()
    )
    return directory / f"{name.hexdigest()[:24]}.sqlite"


def open_runbook_search(
    services: Sequence[str] = (), *sources: Path | None, cache: Path | None = None
) -> RunbookSearch:
    """Open the search index for the given runbook directory and ledger.

    The index is kept in memory if the cache is not writable.
    """
    path = index_path(*sources, cache=cache)
    directory = path.parent
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        shelf = SearchIndex(path)
        path.touch()
        _evict_oldest(directory)
    except OSError, sqlite3.Error:
        shelf = SearchIndex()
    return RunbookSearch(shelf, services)


def _evict_oldest(directory: Path) -> None:
    kept = sorted(directory.glob("*.sqlite"), key=lambda it: it.stat().st_mtime, reverse=True)
    for path in kept[MAX_CACHED_INDEXES:]:
        for suffix in ("", "-wal", "-shm"):
            path.with_name(path.name + suffix).unlink(missing_ok=True)
