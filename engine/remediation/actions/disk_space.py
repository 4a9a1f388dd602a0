"""The handler of ``FreeDiskSpace``, which deletes listed files of the allow-list."""

import asyncio
import fcntl
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import structlog

from engine.core.clock import Clock
from engine.core.quantities import format_size, pluralize
from engine.core.types import FreeDiskSpace
from engine.observe.checks.fix_readings import prune_command, vacuum_command
from engine.observe.checks.host.cleanup import Category, ListedFile, Listing
from engine.observe.checks.host.read.expendable import build_cache_bytes
from engine.observe.checks.host.read.filesystem_identity import FilesystemIdentity
from engine.observe.checks.host.read.safe_files import open_directory, open_unused
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.handler import ActionHandler

MAX_CLEANUPS, CLEANUP_PERIOD_MS = 3, 86_400_000
"""How often one category is deleted from one filesystem within this period."""
TOOL_TIMEOUT_S = 150.0
BUILD_CACHE_QUERY_S = 20.0
_BTRFS_IOC_SYNC = 0x9408

log = structlog.get_logger()


class FreeDiskSpaceHandler(ActionHandler[FreeDiskSpace]):
    """Deletes the files of a listing, oldest first, until the filesystem has enough free space."""

    shows_effect = False
    settle_s = 60.0
    """btrfs and ZFS report freed space only after a commit, by default within 30 s."""

    def __init__(
        self, listing_of: Callable[[bytes], Listing | None], record: Path, clock: Clock
    ) -> None:
        """Create the handler. It appends what it has deleted to the file ``record``."""
        self._listing_of = listing_of
        self._log = ActionLog(record, clock)
        self._free_before = 0
        """The free blocks before the last deletion, including those that are reserved for root."""
        self._one_cleanup = asyncio.Lock()

    async def dry_run(self, action: FreeDiskSpace) -> tuple[str, ...]:
        """Check that the filesystem is still short of space, and list the files."""
        listing = self._listing(action)
        if _free_bytes(listing.mount) >= listing.goal_bytes and _missing_inodes(listing) <= 0:
            raise ActionRefusedError("the filesystem has enough free space again")
        limit = (_target(listing), MAX_CLEANUPS, CLEANUP_PERIOD_MS)
        if await asyncio.to_thread(self._log.is_reached, *limit):
            raise ActionRefusedError(
                f"these files were already deleted {MAX_CLEANUPS} times in a day. Find what fills the filesystem"
            )
        return (f"delete {'; '.join(listing.reading().lines)}",)

    async def apply(self, action: FreeDiskSpace, context: ActionContext) -> str:
        """Delete the files, or have their owner's tool delete them, and record which are gone."""
        async with self._one_cleanup:
            listing, failure = self._listing(action), ""
            self._free_before = os.statvfs(listing.mount).f_bfree
            context.begin()
            if listing.category is Category.JOURNAL:
                failure = await _vacuum_journal(listing, context)
                deleted = [it for it in listing.files if not os.path.lexists(it.path)]
            elif listing.category is Category.BUILD_CACHE:
                failure, deleted = await _prune_build_cache(listing, context)
            else:
                deleted = await asyncio.to_thread(_delete, listing)
            if not deleted and not failure:
                raise ActionRefusedError("all listed files have changed or are in use")
            await asyncio.to_thread(_commit, listing.mount)
            self._record(listing, deleted, context)
            return failure

    async def verify(self, action: FreeDiskSpace) -> str:
        """Check that the filesystem has more free space than before the deletion."""
        if os.statvfs(self._listing(action).mount).f_bfree > self._free_before:
            return ""
        return "the files were deleted, but the filesystem has no more free space"

    def _listing(self, action: FreeDiskSpace) -> Listing:
        listing = self._listing_of(action.listing)
        if listing is None:
            raise ActionRefusedError("the list of files has changed since the plan was made")
        named = CheckFinding(
            check="",
            severity=FindingSeverity.INFO,
            object=CheckedObject("mount", listing.mount),
            summary="",
        )
        mount = ledger_finding(named, action.mount.node).object
        if (mount, listing.category) != (action.mount, action.category):
            raise ActionRefusedError("the list of files is for another filesystem or category")
        if listing.size_bytes > action.max_bytes:
            raise ActionRefusedError("the listed files are larger than the plan allows")
        return listing

    def _record(self, listing: Listing, deleted: list[ListedFile], context: ActionContext) -> None:
        """Write the record after the deletion, because it may be on the same filesystem."""
        files = tuple((_as_text(it.path), it.size_bytes) for it in deleted)
        total = format_size(sum(it.size_bytes for it in deleted))
        log.warning(
            "files_deleted", mount=listing.mount, what=pluralize(len(files), "file"), size=total
        )
        if not self._log.record(_target(listing), context.action_id, files):
            log.warning("deletion_not_recorded", files=[it for it, _ in files])


def _delete(listing: Listing) -> list[ListedFile]:
    """Delete the files that are unchanged and not open, until the goal is reached."""
    deleted: list[ListedFile] = []
    disk = FilesystemIdentity(listing.mount)
    # Some filesystems report freed space only later.
    missing_bytes = listing.goal_bytes - _free_bytes(listing.mount)
    missing_inodes = _missing_inodes(listing)
    for file in listing.files:
        if missing_bytes <= 0 and len(deleted) >= missing_inodes:
            break
        with suppress(OSError), open_unused(file) as (directory, descriptor):
            if disk.holds(descriptor):
                os.unlink(Path(file.path).name, dir_fd=directory)
                deleted.append(file)
                missing_bytes -= file.size_bytes
    return deleted


def _commit(mount: str) -> None:
    """Make btrfs release the space of deleted files now."""
    with suppress(OSError), open_directory(mount) as directory:
        if FilesystemIdentity(mount).btrfs_device:
            fcntl.ioctl(directory, _BTRFS_IOC_SYNC)


async def _vacuum_journal(listing: Listing, context: ActionContext) -> str:
    """Have journalctl delete as many of its oldest files as are listed.

    ``--vacuum-size`` would delete further files if the journal has grown since the listing.
    """
    directory = Path(listing.files[0].path).parent
    with open_directory(str(directory)) as descriptor:
        names = {it for it in os.listdir(descriptor) if it.endswith((".journal", ".journal~"))}  # noqa: PTH208
    kept = names - {Path(it.path).name for it in listing.files}
    argv = vacuum_command(str(directory), str(max(1, len(kept))))
    return (await tools.run(argv, TOOL_TIMEOUT_S, context.begun)).why


async def _prune_build_cache(
    listing: Listing, context: ActionContext
) -> tuple[str, list[ListedFile]]:
    """Have Docker delete the least recently used part of its build cache. Images are not touched."""
    before, _ = await asyncio.to_thread(build_cache_bytes, BUILD_CACHE_QUERY_S)
    argv = prune_command(str(max(0, before - listing.size_bytes)))
    failure = (await tools.run(argv, TOOL_TIMEOUT_S - 2 * BUILD_CACHE_QUERY_S, context.begun)).why
    after, _ = await asyncio.to_thread(build_cache_bytes, BUILD_CACHE_QUERY_S)
    return failure, [listing.files[0]._replace(size_bytes=before - after)] * (after < before)


def _free_bytes(mount: str) -> int:
    """Return the space that users other than root can write."""
    stats = os.statvfs(mount)
    return stats.f_bavail * stats.f_frsize


def _missing_inodes(listing: Listing) -> int:
    return listing.goal_inodes and listing.goal_inodes - os.statvfs(listing.mount).f_favail


def _target(listing: Listing) -> str:
    return f"{listing.category} on {_as_text(listing.mount)}"


def _as_text(path: str) -> str:
    return os.fsencode(path).decode(errors="backslashreplace")
