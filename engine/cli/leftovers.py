"""Finds the files that an instance leaves outside its data directory."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import platformdirs

from engine.consensus.cluster import genesis
from engine.consensus.cluster.bootstrap import trust_folder
from engine.core.codec import Malformed
from engine.core.paths import RunPaths
from engine.incidents.ask.tool_result_cache import answers_of
from engine.incidents.postmortem.index import index_of
from engine.incidents.runbooks.instance_search import runbooks_of
from engine.incidents.runbooks.keyword_search import shelf_of
from engine.stream.local_instances import registered

__all__ = ["folders_of_all", "of_this_run"]


def of_this_run(paths: RunPaths) -> list[Path]:
    """Return the files outside the data directory that belong only to the instance at ``paths``."""
    found = [*_databases(paths), *registered(paths)]
    if paths.genesis.exists():
        with suppress(Malformed):
            found.append(trust_folder() / f"{genesis.read(paths.genesis).cluster.hex()}.json")
    return sorted(it for it in found if it.exists())


def folders_of_all() -> list[Path]:
    """Return the state and cache directories that all of this user's instances share."""
    found = (
        platformdirs.user_state_path("incident-commander"),
        platformdirs.user_cache_path("incident-commander"),
    )
    return [it for it in found if it.exists()]


def _databases(paths: RunPaths) -> Iterator[Path]:
    """Yield the cache databases derived from the ledger, with SQLite's auxiliary files."""
    ledger = paths.engine_ledger
    for it in (index_of(ledger), answers_of(ledger), shelf_of(runbooks_of(paths.root), ledger)):
        yield from it.parent.glob(f"{it.name}*")
