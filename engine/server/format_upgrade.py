"""Upgrades an instance of an older ledger format when it starts.

Agents write only the current format. On an older one, they order entries but report nothing.
Every older format requires an admin's signature for the switch, so the process that can read the
operator's key runs ``admin upgrade`` until it succeeds. The engine pages if that takes too long.
"""

import asyncio
import fcntl
import os
import shlex
import shutil
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import structlog

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.cluster.epoch_config import catalogue_of
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.consensus.ledger.follower import LedgerFault
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.shared_files import is_shared
from engine.core.paths import DataPaths
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.signing import Ed25519Verifier

MAIN = Path(__file__).resolve().parents[2] / "main.py"
FIRST_RETRY_S, MAX_RETRY_S = 2.0, 60.0
PAGE_AFTER_MS = 60_000
"""Time after the engine's start from which a pending upgrade is an alarm. It normally takes seconds."""

log = structlog.get_logger()


def stored_catalogue(paths: DataPaths) -> Catalogue:
    """Return the catalogue of the newest epoch in the data directory, without opening a ledger.

    Raises:
        Malformed: The genesis or the file of epochs is missing or invalid.
    """
    genesis = genesis_file.read(paths.genesis)
    return catalogue_of(read_epoch_configs(paths.epoch_configs, genesis, Ed25519Verifier())[-1])


def backup_path(paths: DataPaths, catalogue: Catalogue) -> Path:
    """Return the path of the backup that precedes the upgrade from ``catalogue``."""
    return paths.upgrade_backups / f"format-{catalogue.label}.backup"


def back_up_once(paths: DataPaths, catalogue: Catalogue, now_ms: int) -> Path:
    """Write the backup that precedes the upgrade from ``catalogue`` unless it exists, and return its path.

    Never call this in the engine or the actuator: closing a copied SQLite file would release the
    locks that the same process holds on it.

    Raises:
        Malformed: The backup cannot be taken or fails verification.
        OSError: A file cannot be read or written.
    """
    from engine.server.data_dir.backup import back_up  # The engine does not need tarfile.

    if paths.apart is not None:
        raise Malformed("each process has its own directory, and a backup covers only one")
    target = backup_path(paths, catalogue)
    paths.actuator.mkdir(mode=0o700, exist_ok=True)
    paths.upgrade_backups.mkdir(mode=0o700, exist_ok=True)
    with (paths.upgrade_backups / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # An operator may run the command at the same time.
        if not target.exists():
            _remove_interrupted(target)
            back_up(paths, target, now_ms, lambda _done, _total: None)
    return target


def _remove_interrupted(target: Path) -> None:
    """Delete the temporary files of a backup that was killed."""
    for path in target.parent.glob(f"{target.name}.*"):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def pending_upgrade(paths: DataPaths, catalogue: Catalogue) -> LedgerFault | None:
    """Return why the agents report nothing and how to fix that, or None if the format is current."""
    if not catalogue.is_outdated:
        return None
    if paths.apart is not None:
        remedy = f"run {COMMAND} admin upgrade --connect ENGINE --force as an admin"
    elif is_shared(paths.root):
        remedy = f"run {COMMAND} admin upgrade {shlex.quote(str(paths.root))} as root"
    elif paths.operator_key.exists():
        remedy = f"run {COMMAND} admin upgrade {shlex.quote(str(paths.root))}"
    else:
        remedy = f"run {COMMAND} admin upgrade --connect ENGINE as an admin"
    return LedgerFault(
        f"no incident can open until the ledger is upgraded from format {catalogue.label} to "
        f"{NEWEST.label}",
        remedy,
    )


@asynccontextmanager
async def upgrading(paths: DataPaths, *, is_actuator: bool) -> AsyncGenerator[None]:
    """Upgrade an older format in the background, if the calling process is responsible for that.

    That is the engine, unless it has a user of its own. Then only the actuator can read the
    operator's key and all files. Processes on separate machines cannot be backed up, so an admin
    must upgrade them.
    """
    if paths.apart is not None or is_actuator != is_shared(paths.root):
        yield
        return
    task = asyncio.create_task(_upgrade_until_current(paths))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def _upgrade_until_current(paths: DataPaths) -> None:
    delay_s, logged = FIRST_RETRY_S, set[str]()
    while _may_be_outdated(paths):
        try:
            if await _run_command(paths, logged) == 0:
                return
        except OSError as error:
            log.error("format_upgrade_failed", why=str(error))
        await asyncio.sleep(delay_s)
        delay_s = min(2 * delay_s, MAX_RETRY_S)


def _may_be_outdated(paths: DataPaths) -> bool:
    try:
        return stored_catalogue(paths).is_outdated
    except Malformed, OSError:
        return True  # The command reports the error, and the engine repairs the file of epochs.


async def _run_command(paths: DataPaths, logged: set[str]) -> int:
    """Run ``admin upgrade``, log each line that the previous attempt did not print, and return its exit code."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, MAIN, "admin", "upgrade", paths.root.absolute(), "--no-restart"),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        preexec_fn=die_with_parent_hook(os.getpid()),
    )
    assert process.stdout is not None
    assert process.stderr is not None
    previous = set(logged)
    logged.clear()
    try:
        async for raw in process.stdout:
            logged.add(line := raw.decode(errors="replace").strip())
            if line not in previous:
                log.warning("format_upgrade", step=line)
        error = (await process.stderr.read()).decode(errors="replace").strip()
        logged.add(error)
        if (code := await process.wait()) and error not in previous:
            log.error("format_upgrade_failed", why=error or f"exit code {code}")
        return code
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
