"""Copies the files from which incidents can be replayed out of a running instance's data directory."""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from engine.agents.recording.journal import DIRECTORY as INPUTS
from engine.core.paths import DataPaths

PATTERNS = (
    *("genesis.json", "fleet.toml", "policy.toml", "settings.toml"),
    *("engine/ledger.sqlite", "engine/ledger.snapshot", "engine/ledger.archive/*"),
    *("engine/changes.sqlite", "engine/finding-texts.sqlite", "engine/log-examples.sqlite"),
    f"agents/*/{INPUTS}/*",
)
"""The files to copy, apart from the charters. None of them holds a key or a token."""


def copy_data_dir(source: Path, target: Path) -> list[str]:
    """Copy the ledger, the configuration and the agents' inputs, and return what could not be copied.

    ``target`` gets the layout of a data directory with one user. Its earlier files are replaced, or
    kept if the instance has deleted them since.
    """
    problems: list[str] = []
    for original, copy in _files(DataPaths(source), DataPaths(target)):
        partial = copy.with_name(f"{copy.name}.part")
        try:
            copy.parent.mkdir(parents=True, exist_ok=True)
            (_copy_database if original.suffix == ".sqlite" else shutil.copyfile)(original, partial)
            partial.replace(copy)
        except (OSError, sqlite3.Error) as error:
            problems.append(f"{original} was not copied: {error}")
            partial.unlink(missing_ok=True)
    return problems


def _files(source: DataPaths, target: DataPaths) -> Iterator[tuple[Path, Path]]:
    for pattern in PATTERNS:
        for path in sorted(source.root.glob(pattern)):
            yield path, target.root / path.relative_to(source.root)
    # An installation with separate users keeps this file elsewhere. It comes last, so that it
    # covers every epoch of the copied ledger.
    if source.epoch_configs.exists():
        yield source.epoch_configs, target.epoch_configs


def _copy_database(original: Path, copy: Path) -> None:
    """Copy a database that is in use, with the transactions that are still in its write-ahead log."""
    with (
        closing(sqlite3.connect(f"{original.absolute().as_uri()}?mode=ro", uri=True)) as reader,
        closing(sqlite3.connect(copy)) as writer,
    ):
        reader.backup(writer)
