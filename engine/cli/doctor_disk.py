"""The disk checks of ``main.py doctor --run-dir``: free space, and usage by kind of file."""

import shutil
from collections.abc import Iterator
from pathlib import Path

from engine.cli import CommandError
from engine.cli.finding import Finding, Status
from engine.server.data_dir.contents import MIB, Share, shares, uses
from engine.server.data_dir.disk_space import Space, in_words, trouble_in_words
from engine.server.data_dir.snapshot import files_below

SMALL = MIB // 4
"""File kinds below this size are summarised in one line, unless they have a problem."""


def examine_disk(root: Path) -> Iterator[Finding]:
    """Report the free disk space, then the files in the data directory ``root``, largest first.

    Raises:
        CommandError: The directory does not exist.
    """
    if not root.is_dir():
        raise CommandError(f"{root}: no such folder", exit_code=2)
    found = uses(files_below(root))
    usage = shutil.disk_usage(root)
    trouble = trouble_in_words(Space(usage.free, usage.total), str(root))
    free = f"{in_words(usage.free)} of {in_words(usage.total)} free"
    if trouble:
        yield Finding("run's disk", Status.MISSING, f"{free}: {trouble}", _what_is_large(root))
    else:
        yield Finding("run's disk", Status.OK, free)
    small: list[Share] = []
    for share in shares(found):
        if share.size < SMALL and share.kind is not None and not share.is_over:
            small.append(share)
        else:
            yield _told(share, root)
    count, size = sum(it.files for it in small), sum(it.size for it in small)
    yield Finding(in_words(size), Status.OK, f"in {count} small files, each within its bound")


def _told(share: Share, root: Path) -> Finding:
    kind, many = share.kind, f" × {share.files}" if share.files > 1 else ""
    if kind is None:
        why = f"{share.name}: no part of a run makes this"
        return Finding(
            in_words(share.size), Status.OPTIONAL, why, f"look at it: {root / share.name}"
        )
    if kind.limit is None:
        return Finding(
            in_words(share.size), Status.OK, f"{share.name}{many}: {kind.holds}, grows with the log"
        )
    most = in_words(kind.limit * share.files)
    detail = f"{share.name}{many}: {kind.holds}, {most} at most ({kind.bounded_by})"
    if share.is_over:
        return Finding(in_words(share.size), Status.MISSING, detail, _restart(root))
    return Finding(in_words(share.size), Status.OK, detail)


def _restart(root: Path) -> str:
    return f"start its engine, which cuts it off: main.py engine --run-dir {root}"


def _what_is_large(root: Path) -> str:
    """Return a hint with the command that lists the largest directories on the disk of ``root``."""
    mount = root.resolve()
    while not mount.is_mount():
        mount = mount.parent
    return f"make room there; what is largest says: du -xh {mount} | sort -h | tail -20"
