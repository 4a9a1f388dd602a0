"""Runbook search for one instance, over its configured runbooks and its ledger's incidents."""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.llm.search_request import SemanticSearchRequest, SemanticSearchResponse
from engine.observe.fleet.manifest import read_manifest
from engine.reports.incidents.runbooks.embedding_search import EmbeddingFinder, TextEmbedder
from engine.reports.incidents.runbooks.entry import (
    RunbookQuery,
    SearchEntry,
    SearchEntrySource,
    SearchMatch,
)
from engine.reports.incidents.runbooks.keyword_search import open_runbook_search
from engine.reports.incidents.runbooks.remote_search import LlmWorkerFinder
from engine.stream.past_incidents import PastIncident

if TYPE_CHECKING:
    from engine.reports.incidents.runbooks.finder import Finder

LLM_WORKER_TIMEOUT_S = 5.0
"""Timeout for a semantic search. The LLM worker's own timeout is shorter."""


def runbook_directory(root: Path) -> Path | None:
    """Return the runbook directory configured for the data directory ``root``, or None."""
    written = _read_runbook_settings(root)
    return Path(written[0]) if written and written[0] else None


def embedding_model_of(root: Path) -> str:
    """Return the configured local embedding model, or an empty string if there is none."""
    written = _read_runbook_settings(root)
    return written[1] if len(written) > 1 else ""


def _read_runbook_settings(root: Path) -> list[str]:
    try:
        return DataPaths(root).runbooks.read_text(encoding="utf-8").strip().split("\n")
    except OSError:
        return []


def data_dir_of_ledger(ledger: Path) -> Path:
    """Return the data directory, inferred from the path of the engine's ledger."""
    return ledger.parent.parent if ledger.parent.name == "engine" else ledger.parent


def runbook_for(ledger: Path, incident: PastIncident) -> str:
    """Return the title and path of the runbook for an incident, or "" if none matches.

    Raises:
        Malformed: The configured runbook directory no longer exists.
    """
    if runbook_directory(data_dir_of_ledger(ledger)) is None:
        return ""
    runbook_search = InstanceRunbookSearch(ledger)
    try:
        found = runbook_search.runbook_for(incident)
        return f"{found.title} ({runbook_search.location_of(found)})" if found is not None else ""
    finally:
        runbook_search.close()


class InstanceRunbookSearch:
    """Search over the runbooks and past incidents of one Incident Commander instance.

    It uses semantic search if that is configured, and keyword search otherwise.
    """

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
        root = data_dir_of_ledger(ledger) if ledger is not None else None
        self.runbooks = runbooks or (runbook_directory(root) if root is not None else None)
        self._runbook_search = open_runbook_search(_services(root), self.runbooks, ledger)
        self._finder: Finder = self._runbook_search
        worker_socket = DataPaths(root).llm_worker_socket if root is not None else None
        model = model or (embedding_model_of(root) if root is not None else "")
        if model:
            self._finder = EmbeddingFinder(
                self._runbook_search, model, partial(_load_encoder, model, progress), progress
            )
        elif worker_socket is not None and worker_socket.exists():
            self._finder = LlmWorkerFinder(
                self._runbook_search, partial(_search_via_llm_worker, worker_socket)
            )
        self.left_out: tuple[str, ...] = ()
        """Notes on the runbook files that could not be read."""
        try:
            if self.runbooks is not None:
                self.left_out = self._runbook_search.take_runbooks(self.runbooks, progress)
        except BaseException:
            self.close()
            raise

    def take_incidents(self, incidents: Iterable[PastIncident]) -> None:
        """Add ``incidents``, and the faults that recur among them, to the search index."""
        self._runbook_search.take_incidents(incidents)

    def close(self) -> None:
        """Close the index."""
        self._runbook_search.close()

    def __len__(self) -> int:
        return len(self._runbook_search)

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, best first."""
        return self._finder.find(question, limit)

    @property
    def searched_semantically(self) -> bool:
        """Whether semantic search is configured and its last search succeeded."""
        finder = self._finder
        return (
            isinstance(finder, LlmWorkerFinder | EmbeddingFinder)
            and bool(finder.status_text)
            and not finder.failed
        )

    @property
    def status_text(self) -> str:
        """The name of the model or service that ran the last semantic search, or why that search failed.

        Empty if semantic search is not configured.
        """
        return (
            self._finder.status_text
            if isinstance(self._finder, LlmWorkerFinder | EmbeddingFinder)
            else ""
        )

    def runbook_for(self, incident: PastIncident) -> SearchEntry | None:
        """Return the runbook for ``incident``, or None if there is no clear match."""
        return self._runbook_search.runbook_for(incident)

    def location_of(self, entry: SearchEntry) -> str:
        """Return the path or the command with which the user can read ``entry``."""
        match entry.source:
            case SearchEntrySource.RUNBOOK:
                if self.runbooks is None or "://" in entry.key:
                    return entry.key
                return str(self.runbooks / entry.key)
            case SearchEntrySource.INCIDENT:
                return f"{COMMAND} incident show {entry.key.rpartition('#')[2]}"
            case SearchEntrySource.PATTERN:
                service, _, kind = entry.key.partition(" ")
                return f"{COMMAND} incident list --service {service} --kind {kind}"


def _load_encoder(model: str, progress: Callable[[str], None]) -> TextEmbedder:
    from engine.reports.incidents.runbooks.encoder import open_encoder

    return open_encoder(model, progress)


def _search_via_llm_worker(
    worker_socket: Path, lookup: SemanticSearchRequest
) -> SemanticSearchResponse:
    """Run a semantic search through the LLM worker's socket, with a timeout."""
    from engine.llm.request_socket import request_semantic_search

    try:
        return asyncio.run(
            asyncio.wait_for(request_semantic_search(worker_socket, lookup), LLM_WORKER_TIMEOUT_S)
        )
    except TimeoutError:
        return SemanticSearchResponse(
            why=f"the LLM worker did not respond within {LLM_WORKER_TIMEOUT_S:.0f} s"
        )
    except OSError:
        return SemanticSearchResponse(why="the LLM worker does not respond")


def _services(root: Path | None) -> tuple[str, ...]:
    if root is None:
        return ()
    try:
        return tuple(it.name for it in read_manifest(DataPaths(root).manifest).service)
    except Malformed:
        return ()
