"""Finds the files that an instance leaves outside its data directory."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import platformdirs

from engine.assistant.ask.tool_result_cache import result_cache_path
from engine.consensus.cluster import genesis
from engine.consensus.cluster.bootstrap import trust_directory
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.incidents.postmortem.index import index_of
from engine.incidents.runbooks.instance_search import runbook_directory
from engine.incidents.runbooks.keyword_search import index_path
from engine.stream.local_instances import registered

__all__ = ["instance_files", "shared_directories"]


def instance_files(paths: DataPaths) -> list[Path]:
    """Return the files that belong only to the given instance but are outside its data directory."""
    found = [*_databases(paths), *registered(paths)]
    if paths.genesis.exists():
        with suppress(Malformed):
            found.append(trust_directory() / f"{genesis.read(paths.genesis).cluster.hex()}.json")
    return sorted(it for it in found if it.exists())


def shared_directories() -> list[Path]:
    """Return the state and cache directories that all of this user's instances share."""
    found = (
        platformdirs.user_state_path("incident-commander"),
        platformdirs.user_cache_path("incident-commander"),
    )
    return [it for it in found if it.exists()]


def _databases(paths: DataPaths) -> Iterator[Path]:
    """Yield the cache databases derived from the ledger, with SQLite's auxiliary files."""
    ledger = paths.engine_ledger
    for it in (
        index_of(ledger),
        result_cache_path(ledger),
        index_path(runbook_directory(paths.root), ledger),
    ):
        yield from it.parent.glob(f"{it.name}*")
