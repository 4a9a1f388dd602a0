"""The disk checks of ``doctor --data-dir``: free space, and usage by kind of file."""

import shutil
from collections.abc import Iterator
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.core.installation import COMMAND
from engine.core.quantities import format_size
from engine.server.data_dir.contents import (
    LEDGER_LENGTH,
    MIB,
    FileKindUsage,
    usage_by_file,
    usage_by_kind,
)
from engine.server.data_dir.disk_space import DiskCapacity, describe_low_disk
from engine.server.data_dir.snapshot import files_below

SMALL_FILE_BYTES = MIB // 4
"""File kinds below this size are summarised in one line, unless they have a problem."""


def examine_disk(root: Path) -> Iterator[DoctorFinding]:
    """Report the free disk space, then the files in the data directory ``root``, largest first.

    Raises:
        CommandError: The directory does not exist.
    """
    if not root.is_dir():
        raise CommandError(f"{root}: no such directory", exit_code=2)
    found = usage_by_file(files_below(root))
    usage = shutil.disk_usage(root)
    problem = describe_low_disk(DiskCapacity(usage.free, usage.total), str(root))
    free = f"{format_size(usage.free)} of {format_size(usage.total)} free"
    if problem:
        yield DoctorFinding(
            "disk", DoctorStatus.MISSING, f"{free}: {problem}", _disk_usage_hint(root)
        )
    else:
        yield DoctorFinding("disk", DoctorStatus.OK, free)
    small: list[FileKindUsage] = []
    for share in usage_by_kind(found):
        if share.size < SMALL_FILE_BYTES and share.kind is not None and not share.is_over:
            small.append(share)
        else:
            yield _usage_finding(share, root)
    count, size = sum(it.files for it in small), sum(it.size for it in small)
    yield DoctorFinding(
        format_size(size), DoctorStatus.OK, f"in {count} small files, each within its size limit"
    )


def _usage_finding(share: FileKindUsage, root: Path) -> DoctorFinding:
    kind, many = share.kind, f" × {share.files}" if share.files > 1 else ""
    if kind is None:
        why = f"{share.name}: Incident Commander does not create this file"
        return DoctorFinding(
            format_size(share.size), DoctorStatus.OPTIONAL, why, f"inspect {root / share.name}"
        )
    if kind.limit is None:
        bound = (
            "grows with the ledger"
            if kind.bounded_by == LEDGER_LENGTH
            else f"limited by {kind.bounded_by}"
        )
        return DoctorFinding(
            format_size(share.size),
            DoctorStatus.OK,
            f"{share.name}{many}: {kind.holds}, {bound}",
        )
    max_size = format_size(kind.limit * share.files)
    detail = f"{share.name}{many}: {kind.holds}, at most {max_size} ({kind.bounded_by})"
    if share.is_over:
        return DoctorFinding(
            format_size(share.size), DoctorStatus.MISSING, detail, _restart_hint(root)
        )
    return DoctorFinding(format_size(share.size), DoctorStatus.OK, detail)


def _restart_hint(root: Path) -> str:
    return f"start the engine, which truncates the file: {COMMAND} serve engine --data-dir {root}"


def _disk_usage_hint(root: Path) -> str:
    """Return a hint with the command that lists the largest directories on the disk of ``root``."""
    mount = root.resolve()
    while not mount.is_mount():
        mount = mount.parent
    return (
        f"free some disk space; to list the largest directories: du -xh {mount} | sort -h | "
        "tail -20"
    )
