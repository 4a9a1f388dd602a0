"""Saves a data directory to a single file, whether or not the instance is running."""

import os
import secrets
import shlex
import shutil
import sqlite3
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.ledger.integrity import ledger_damage
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import PRIVATE
from engine.core.paths import DataPaths
from engine.server.data_dir.archive import (
    FORMAT,
    SPARE_BYTES,
    BackupHeader,
    BackupWriter,
    open_backup_reader,
    open_backup_writer,
)
from engine.server.data_dir.contents import MIB
from engine.server.data_dir.snapshot import (
    DataDirSnapshot,
    copy_database,
    files_below,
    open_snapshot,
    size_of,
)

Progress = Callable[[int, int], None]
"""A callback that receives the number of bytes done and the total."""
_LEDGER_FILES = "engine/ledger."
"""The path prefix of the engine's ledger and its archives in a backup."""


def back_up(paths: DataPaths, target: Path, now_ms: int, on_progress: Progress) -> BackupHeader:
    """Back up a data directory to the file ``target``, atomically.

    The new file is read back and verified before it replaces an older backup.

    Raises:
        Malformed: There is no instance or not enough space, ``target`` exists and is not a backup,
            or the new file does not verify.
    """
    genesis = genesis_file.read(paths.genesis)
    _check_target(paths.root, target)
    scratch = target.with_name(f"{target.name}.{secrets.token_hex(4)}")
    copy = scratch.with_name(f"{scratch.name}.sqlite")
    with open_snapshot(paths.root) as moment:
        databases = [size_of(database) for database in moment.databases.values()]
        ledger = sum(
            size for name, size in files_below(paths.root) if name.startswith(_LEDGER_FILES)
        )
        check_free_space(target.parent, moment.size + max([ledger, *databases]))
        heading = BackupHeader(
            format=FORMAT,
            name=genesis.name,
            cluster=genesis.cluster.hex(),
            agents=genesis.n,
            made_ms=now_ms,
            run=str(paths.root.resolve()),
            files=len(moment.databases) + len(moment.read) + len(moment.large),
            size=moment.size,
        )
        # Databases count twice, because they are copied and then packed.
        on_bytes = cumulative_progress(moment.size + sum(databases), on_progress)
        try:
            descriptor = os.open(scratch, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE)
            with os.fdopen(descriptor, "wb") as file:
                with open_backup_writer(file, heading, on_bytes) as archive:
                    _add_all(archive, paths.root, moment, copy, on_bytes)
                file.flush()
                os.fsync(descriptor)
            if damage := _damage_in(scratch, genesis):
                kept = "The older backup is unchanged" if target.exists() else "Nothing was saved"
                raise Malformed(
                    f"{target}: the new backup failed verification: {damage}. {kept}. Run "
                    f"{COMMAND} doctor --data-dir {shlex.quote(str(paths.root))}"
                )
            scratch.replace(target)
        except sqlite3.Error as error:
            raise Malformed(
                f"{target}: cannot copy a database: {error}. Nothing was replaced. Check both disks."
            ) from None
        finally:
            for left in (scratch, copy, copy.with_name(f"{copy.name}-journal")):
                left.unlink(missing_ok=True)
    return heading


def _damage_in(backup: Path, genesis: genesis_file.Genesis) -> str:
    """Verify the checksum of ``backup`` and the engine's ledger in it. Return a description of any damage."""
    with TemporaryDirectory(dir=backup.parent, prefix=f"{backup.name}.") as directory:
        try:
            with open_backup_reader(backup) as written:
                written.unpack(Path(directory), lambda _: None, only=_LEDGER_FILES)
        except Malformed:
            return "the file cannot be read back"
        ledger = DataPaths(Path(directory)).engine_ledger
        damage = ledger_damage(ledger, genesis) if ledger.exists() else ""
    return damage and f"in the engine's ledger, {damage.replace(f'{directory}/', '')}"


def _add_all(
    archive: BackupWriter,
    root: Path,
    moment: DataDirSnapshot,
    copy: Path,
    on_bytes: Callable[[int], None],
) -> None:
    for name, data in moment.read.items():
        archive.add(name, data, _mode_of(root / name))
    for name in moment.large:
        archive.add_file(name, root / name, _mode_of(root / name))
    for name, database in moment.databases.items():
        os.close(os.open(copy, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE))
        copy_database(database, copy, on_bytes)
        archive.add_file(name, copy)
        copy.unlink()


def _mode_of(path: Path) -> int:
    return path.stat().st_mode & 0o777


def _check_target(root: Path, target: Path) -> None:
    directory = target.resolve().parent
    if not directory.is_dir():
        raise Malformed(f"{target}: the directory does not exist; create it first")
    if target.is_dir():
        raise Malformed(f"{target} is a directory; specify a file in it")
    is_for_upgrade = directory == DataPaths(root.resolve()).upgrade_backups
    if directory.is_relative_to(root.resolve()) and not is_for_upgrade:
        raise Malformed(
            f"{target} is inside the data directory; specify a file outside it, on another disk"
        )
    if target.exists():
        try:
            with open_backup_reader(target):
                pass
        except Malformed:
            raise Malformed(f"{target} exists and is not a backup; specify a new file") from None


def check_free_space(directory: Path, needed: int) -> None:
    """Check that the disk that holds the given directory has room for the given number of bytes.

    Raises:
        Malformed: There is not enough room. The message gives the free and the required space.
    """
    free = shutil.disk_usage(directory).free
    if free < needed + SPARE_BYTES:
        raise Malformed(
            f"{directory}: {free // MIB} MiB are free, but up to "
            f"{(needed + SPARE_BYTES) // MIB} MiB are needed; free up space, or use "
            "another disk"
        )


def cumulative_progress(total: int, on_progress: Progress) -> Callable[[int], None]:
    """Return a function that adds up byte counts and passes the sum and the total to a progress callback."""
    done = 0

    def on_bytes(more: int) -> None:
        nonlocal done
        done += more
        on_progress(min(done, total), total)

    return on_bytes
