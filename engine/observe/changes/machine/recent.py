"""The recent changes of a machine that has no change log, and their wording. No I/O."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

import msgspec

from engine.core.quantities import format_age

LOOKBACK_MS = 24 * 3_600_000
MAX_CHANGES = 10
MAX_NAMED_PACKAGES = 3
MAX_TEXT_CHARS = 200
SAME_RUN_MS = 120_000
"""Packages that changed at most this far apart are listed as one change."""
_DPKG = re.compile(
    r"^(\S{10} \S{8}) (install|upgrade|remove) ([\w.+-]+)(?::\w+)? \S+ \S+$", re.MULTILINE
)
_DNF = re.compile(
    r"^(\S+) \w+ (Installed|Upgrade|Downgrade|Erase): ([\w.+-]+)-[^-\s]+-[^-\s]+$", re.MULTILINE
)
_VERBS = {"install": "installed", "Installed": "installed", "remove": "removed", "Erase": "removed"}


class HostChange(msgspec.Struct, frozen=True):
    """A modified file, or one run of a package manager."""

    at_ms: int
    subject: str
    """One of ``RecentHostChanges.compared``."""
    text: str
    """A phrase such as ``/etc/hosts was modified``. It has names, but nothing of a file's content."""


class RecentHostChanges(msgspec.Struct, frozen=True, kw_only=True):
    """The changes of the last 24 hours that modification times and the package log show."""

    changes: tuple[HostChange, ...] = ()
    """Newest first."""
    omitted: int = 0
    compared: tuple[str, ...] = ()
    """The subjects that could be read, such as ``scheduled jobs``."""


class PackageEvent(NamedTuple):
    """The installation, update or removal of one package."""

    at_ms: int
    text: str


def logged_packages(log: str) -> Iterator[PackageEvent]:
    """Yield the events in ``dpkg.log`` or ``dnf.rpm.log``. A time without a zone is local."""
    for time, verb, name in (*_DPKG.findall(log), *_DNF.findall(log)):
        with suppress(ValueError, OverflowError):
            at_ms = int(datetime.fromisoformat(time).timestamp() * 1_000)
            yield PackageEvent(at_ms, f"{name} {_VERBS.get(verb, 'updated')}")


def package_runs(
    subject: str, location: str, events: Iterable[PackageEvent]
) -> Iterator[HostChange]:
    """Yield one change for each series of events, so that an upgrade does not fill the list."""
    runs: list[list[PackageEvent]] = []
    for event in sorted(events, key=lambda it: -it.at_ms):
        if not runs or runs[-1][-1].at_ms - event.at_ms > SAME_RUN_MS:
            runs.append([])
        runs[-1].append(event)
    for run in runs:
        texts = list(dict.fromkeys(it.text for it in run))
        more = f" and {len(texts) - MAX_NAMED_PACKAGES} more" * (len(texts) > MAX_NAMED_PACKAGES)
        yield HostChange(
            run[0].at_ms, subject, f"{location}: {', '.join(texts[:MAX_NAMED_PACKAGES])}{more}"
        )


def newest_changes(
    changes: Iterable[HostChange], compared: Iterable[str], now_ms: int
) -> RecentHostChanges:
    """Return the newest changes of the last 24 hours, with texts that are safe to print."""
    recent = [it for it in changes if -SAME_RUN_MS <= now_ms - it.at_ms <= LOOKBACK_MS]
    recent.sort(key=lambda it: (-it.at_ms, it.text))
    shown = (HostChange(it.at_ms, it.subject, _printable(it.text)) for it in recent[:MAX_CHANGES])
    return RecentHostChanges(
        changes=tuple(shown), omitted=len(recent[MAX_CHANGES:]), compared=tuple(compared)
    )


def describe_host_changes(found: RecentHostChanges, now_ms: int) -> list[str]:
    """Return a heading that says what was compared, and an indented line for each change."""
    if not found.compared:
        return ["Recent changes of this host are unknown: none of its files could be read."]
    basis = f"in the last 24 hours (by the dates of: {', '.join(found.compared)})"
    if not found.changes:
        return [f"No change of this host was found {basis}."]
    lines = [f"  {format_age(now_ms - it.at_ms)}: {it.text}" for it in found.changes]
    more = [f"  and {found.omitted} more"] if found.omitted else []
    return [f"Changes of this host {basis}:", *lines, *more]


def _printable(text: str) -> str:
    return "".join(it if it.isprintable() else "?" for it in text[:MAX_TEXT_CHARS])
