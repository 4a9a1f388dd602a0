"""Finds the recent changes of a machine without a change log, from file times and the package log."""

import os
from collections.abc import Iterator

from engine.observe.changes.machine import subjects
from engine.observe.changes.machine.recent import (
    LOOKBACK_MS,
    HostChange,
    PackageEvent,
    RecentHostChanges,
    logged_packages,
    newest_changes,
    package_runs,
)
from engine.observe.changes.machine.system_files import SYSTEM_FILES
from engine.observe.changes.read.machine.listing import FileSearch
from engine.observe.host.files import read_regular

SYSTEM_PACKAGES = "system packages"
MAX_LOG_BYTES = 512 << 10
_PACKAGE_LOGS = ("/var/log/dpkg.log", "/var/log/dpkg.log.1", "/var/log/dnf.rpm.log")
_FILES = {
    subjects.NAME_RESOLUTION: subjects.RESOLVER_FILES,
    "fstab": ("/etc/fstab",),
    "saved firewall rules": (
        "/etc/iptables/rules.v*",
        "/etc/nftables.conf",
        "/etc/nftables.d/*",
        "/etc/ufw/*.rules",
        "/etc/ufw/ufw.conf",
        "/etc/firewalld/zones/*.xml",
        "/etc/sysconfig/ip*tables",
        "/etc/sysconfig/nftables.conf",
    ),
    subjects.SCHEDULED_JOBS: subjects.JOB_FILES,
    **{name: files for it in SYSTEM_FILES.all.values() for name, files in it.definitions.items()},
}


def recent_host_changes(now_ms: int, root: str = "") -> RecentHostChanges:
    """Return this machine's changes of the last 24 hours. Only the package log is opened.

    A subject counts as compared if it has files and all of them could be examined. A deleted file
    leaves no date, so it is not found. ``root`` is the directory that stands for ``/``.
    """
    changes: list[HostChange] = []
    compared: list[str] = []
    for subject, patterns in _FILES.items():
        search = FileSearch(root)
        files = search.files(patterns)
        # An enabled unit is a link to a file that may match too.
        distinct = {(it.st_dev, it.st_ino): (path, it) for path, it in reversed(files.items())}
        changes += (
            HostChange(_modified_ms(it), subject, f"{path} was modified")
            for path, it in distinct.values()
        )
        compared += [subject] if files and search.is_complete else []
    search = FileSearch(root)
    directories = search.package_directories(subjects.PACKAGE_DIRECTORIES)
    for directory, status in directories.items():
        changes += _language_packages(search, directory, _modified_ms(status), now_ms)
    compared += [subjects.LANGUAGE_PACKAGES] if directories and search.is_complete else []
    logs = [_log_end(root + it) for it in search.files(_PACKAGE_LOGS)]
    events = (it for log in logs for it in logged_packages(log or ""))
    changes += package_runs(SYSTEM_PACKAGES, "System packages", events)
    compared += [SYSTEM_PACKAGES] if logs and None not in logs else []
    return newest_changes(changes, compared, now_ms)


def _language_packages(
    search: FileSearch, directory: str, modified_ms: int, now_ms: int
) -> Iterator[HostChange]:
    events = [
        PackageEvent(_modified_ms(status), f"{name} installed")
        for path, name in search.packages(directory).items()
        if (status := search.status(path)) and now_ms - _modified_ms(status) <= LOOKBACK_MS
    ]
    yield from package_runs(subjects.LANGUAGE_PACKAGES, directory, events)
    if not events:  # A removed package shows only in the time of the directory.
        yield HostChange(modified_ms, subjects.LANGUAGE_PACKAGES, f"{directory} was modified")


def _modified_ms(status: os.stat_result) -> int:
    return status.st_mtime_ns // 1_000_000


def _log_end(path: str) -> str | None:
    try:
        return read_regular(path, MAX_LOG_BYTES, offset=-MAX_LOG_BYTES).data.decode(
            errors="replace"
        )
    except OSError:
        return None
