"""Runbook search for one instance, over its configured runbooks and its ledger's incidents."""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from engine.consensus.cluster.fleet_manifest import read_manifest
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.incidents.runbooks.embedding_search import ByModel, Encodes
from engine.incidents.runbooks.entry import Entry, Found, Question, Source
from engine.incidents.runbooks.keyword_search import open_library
from engine.incidents.runbooks.remote_search import ByMeaning
from engine.llm.search_request import Hits, Lookup
from engine.stream.past_incidents import PastIncident

if TYPE_CHECKING:
    from engine.incidents.runbooks.finder import Finder

WITHIN_S = 5.0
"""Timeout for a semantic search. The LLM worker's own timeout is shorter."""


def runbooks_of(root: Path) -> Path | None:
    """Return the runbook directory configured for the data directory ``root``, or None."""
    written = _written(root)
    return Path(written[0]) if written and written[0] else None


def model_of(root: Path) -> str:
    """Return the configured local embedding model, or an empty string if there is none."""
    written = _written(root)
    return written[1] if len(written) > 1 else ""


def _written(root: Path) -> list[str]:
    try:
        return RunPaths(root).runbooks.read_text(encoding="utf-8").strip().split("\n")
    except OSError:
        return []


def root_of(ledger: Path) -> Path:
    """Return the data directory, inferred from the path of the engine's ledger."""
    return ledger.parent.parent if ledger.parent.name == "engine" else ledger.parent


def runbook_for(ledger: Path, incident: PastIncident) -> str:
    """Return the title and path of the runbook for an incident, or "" if none matches.

    Raises:
        Malformed: The configured runbook directory no longer exists.
    """
    if runbooks_of(root_of(ledger)) is None:
        return ""
    library = RunLibrary(ledger)
    try:
        found = library.runbook_for(incident)
        return f"{found.title} ({library.place_of(found)})" if found is not None else ""
    finally:
        library.close()


class RunLibrary:
    """Search over one instance's runbooks and incidents, semantic if that is configured."""

    def __init__(
        self,
        ledger: Path | None,
        runbooks: Path | None = None,
        progress: Callable[[str], None] = lambda _: None,
        model: str = "",
    ) -> None:
        """Open the search index and add new or changed runbooks.

        Args:
            ledger: The instance's ledger, or None to search without an instance.
            runbooks: A directory of Markdown files that overrides the configured one.
            progress: Callback for progress messages.
            model: An embedding model that overrides the configured one.

        Raises:
            Malformed: The runbook directory does not exist.
        """
        root = root_of(ledger) if ledger is not None else None
        self.runbooks = runbooks or (runbooks_of(root) if root is not None else None)
        self._library = open_library(_services(root), self.runbooks, ledger)
        self._finder: Finder = self._library
        scribe = RunPaths(root).scribe_socket if root is not None else None
        model = model or (model_of(root) if root is not None else "")
        if model:
            self._finder = ByModel(
                self._library, model, partial(_opened, model, progress), progress
            )
        elif scribe is not None and scribe.exists():
            self._finder = ByMeaning(self._library, partial(_looked, scribe))
        self.left_out: tuple[str, ...] = ()
        """Notes on the runbook files that could not be read."""
        try:
            if self.runbooks is not None:
                self.left_out = self._library.take_runbooks(self.runbooks, progress)
        except BaseException:
            self.close()
            raise

    def take_incidents(self, incidents: Iterable[PastIncident]) -> None:
        """Index the ledger's ``incidents`` and their recurring patterns."""
        self._library.take_incidents(incidents)

    def close(self) -> None:
        """Close the index."""
        self._library.close()

    def __len__(self) -> int:
        return len(self._library)

    def find(self, question: Question, most: int = 5) -> list[Found]:
        """Return the best matches for ``question``, best first."""
        return self._finder.find(question, most)

    @property
    def said(self) -> str:
        """The provider of the last semantic search, or why it failed.

        Empty if none is configured.
        """
        return self._finder.said if isinstance(self._finder, ByMeaning | ByModel) else ""

    def runbook_for(self, incident: PastIncident) -> Entry | None:
        """Return the runbook for ``incident``, or None if there is no clear match."""
        return self._library.runbook_for(incident)

    def place_of(self, entry: Entry) -> str:
        """Return the path or the command with which the user can read ``entry``."""
        match entry.source:
            case Source.RUNBOOK:
                if self.runbooks is None or "://" in entry.key:
                    return entry.key
                return str(self.runbooks / entry.key)
            case Source.INCIDENT:
                return f"main.py incident show {entry.key.rpartition('#')[2]}"
            case Source.PATTERN:
                service, _, kind = entry.key.partition(" ")
                return f"main.py incident list --service {service} --kind {kind}"


def _opened(model: str, progress: Callable[[str], None]) -> Encodes:
    from engine.incidents.runbooks.encoder import open_encoder

    return open_encoder(model, progress)


def _looked(scribe: Path, lookup: Lookup) -> Hits:
    """Run a semantic search through the LLM worker's socket, with a timeout."""
    from engine.llm.request_socket import have_looked

    try:
        return asyncio.run(asyncio.wait_for(have_looked(scribe, lookup), WITHIN_S))
    except TimeoutError:
        return Hits(why=f"the run's scribe has not answered within {WITHIN_S:.0f} s")
    except OSError:
        return Hits(why="the run's scribe does not answer")


def _services(root: Path | None) -> tuple[str, ...]:
    if root is None:
        return ()
    try:
        return tuple(it.name for it in read_manifest(RunPaths(root).manifest).service)
    except Malformed:
        return ()
