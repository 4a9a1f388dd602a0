"""Simulates a full disk under one table of the shop's database.

The disk is a tmpfs in the fleet's directory, so creating it requires root. A ballast file takes up
the space that the table does not use. Deleting that file frees the space.
"""

import asyncio
import os
import pwd
import subprocess
from contextlib import suppress
from pathlib import Path

from chaos.fleet.process import UNPRIVILEGED_USER
from chaos.fleet.stores import ShopPostgres

SIZE = "8m"
TABLE = "orders"
TABLESPACE = "small_disk"
TEST_WRITE = "create table trial tablespace small_disk as select repeat('x', 2000) from generate_series(1, 500)"
FILL_BLOCK = b"\0" * 4_096


class SmallDisk:
    """A small tmpfs that holds one table of a database."""

    def __init__(self, fleet: Path, postgres: ShopPostgres) -> None:
        """Choose a mount point in the demo shop's directory. Nothing is mounted yet."""
        self._directory = fleet / "disk"
        self._postgres = postgres

    async def fill(self) -> None:
        """Mount the disk, move the table onto it and fill the remaining space.

        Raises:
            OSError: The disk cannot be mounted, or the database is unreachable.
        """
        self._directory.mkdir(exist_ok=True)
        owner = pwd.getpwnam(UNPRIVILEGED_USER)
        options = f"size={SIZE},mode=0700,uid={owner.pw_uid},gid={owner.pw_gid}"
        await _run("mount", "-t", "tmpfs", "-o", options, TABLESPACE, str(self._directory))
        space = self._directory / "tables"
        space.mkdir(mode=0o700)
        os.chown(space, owner.pw_uid, owner.pw_gid)
        await self._execute_sql(
            f"create tablespace {TABLESPACE} location '{space}'",
            # A low fill factor makes pages fill up early, so the next few orders need a new page.
            f"alter table {TABLE} set (fillfactor = 10)",
            f"alter table {TABLE} set tablespace {TABLESPACE}",
        )
        with self._ballast.open("wb", buffering=0) as ballast, suppress(OSError):
            while ballast.write(FILL_BLOCK) == len(FILL_BLOCK):
                pass

    async def is_full(self) -> bool:
        """Check whether a test write to the disk fails for lack of space."""
        import asyncpg  # Imported late, so that the orchestrator can start other processes first.

        connection = await self._postgres.connect()
        try:
            async with connection.transaction():
                await connection.execute(TEST_WRITE)
                await connection.execute("drop table trial")
        except asyncpg.DiskFullError:
            return True
        except asyncpg.PostgresError:
            return False
        finally:
            connection.terminate()
        return False

    async def remove(self) -> None:
        """Free the space, move the table back and unmount the disk. Idempotent.

        Raises:
            OSError: The database is unreachable. The space is freed anyway.
        """
        self._ballast.unlink(missing_ok=True)
        if not self._directory.is_mount():
            return
        await self._execute_sql(
            f"alter table {TABLE} set tablespace pg_default",
            f"alter table {TABLE} reset (fillfactor)",
            f"drop tablespace if exists {TABLESPACE}",
        )
        unmount_below(self._directory)

    @property
    def _ballast(self) -> Path:
        return self._directory / "ballast"

    async def _execute_sql(self, *statements: str) -> None:
        connection = await self._postgres.connect()
        try:
            for statement in statements:
                await connection.execute(statement)
        finally:
            connection.terminate()


def mounts_below(directory: Path, mountinfo: str) -> list[Path]:
    """Return the mount points at or below the given directory, deepest first. No I/O."""
    # proc(5): the fifth field is the mount point, with spaces escaped in octal.
    points = [line.split(" ")[4] for line in mountinfo.splitlines() if line.count(" ") > 4]
    paths = [Path(point.replace("\\040", " ")) for point in points]
    found = [path for path in paths if path == directory or directory in path.parents]
    return sorted(found, key=lambda path: -len(path.parts))


def unmount_below(directory: Path) -> None:
    """Unmount everything at or below the given directory, such as mounts left by a killed demo shop."""
    if os.geteuid() != 0:
        return
    with suppress(OSError):
        for path in mounts_below(directory.resolve(), Path("/proc/self/mountinfo").read_text()):
            subprocess.run(("umount", "--lazy", str(path)), check=False, capture_output=True)


async def _run(*command: str) -> None:
    process = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
    )
    _, stderr = await process.communicate()
    if process.returncode:
        raise OSError(f"{command[0]}: {stderr.decode(errors='replace').strip()}")
