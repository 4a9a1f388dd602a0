"""Reads the crontabs and the directories of periodic scripts."""

import io
import os
import posixpath
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, tzinfo
from itertools import islice
from stat import S_ISREG
from zoneinfo import ZoneInfo

from engine.integrations.cron.refusals import MAIN_TABLE
from engine.integrations.cron.tables import CronEntry, entries_in
from engine.observe.changes.machine.subjects import CRON_SCRIPTS, USER_CRONTABS
from engine.observe.changes.read.host import dpkg
from engine.observe.host import files
from engine.observe.walk.read.platforms import query_tool
from engine.observe.work.model import MAX_JOBS

LOCAL_TIME = "/etc/localtime"
MAX_TABLE_BYTES = 256 << 10
_PUT_ASIDE = re.compile(
    r"(?i)(?:~|[.,](?:dpkg-\w+|ucf-\w+|rpm\w+|bak|old|orig|off|save|swp|disabled?)\S*|/tmp\.\w+)$"
)
_CONFFILE = re.compile(r"(?m)^ (/etc/cron\S+) ")


def table_files() -> dict[str, os.stat_result]:
    """Return the status of each table and periodic script."""
    patterns = (MAIN_TABLE, "/etc/cron.d/*", *USER_CRONTABS, *CRON_SCRIPTS)
    paths = (it for pattern in patterns for it in files.glob(pattern, MAX_JOBS))
    wanted = (it for it in paths if not _PUT_ASIDE.search(it))
    return {it: at for it in wanted if (at := files.status_or_none(it)) and S_ISREG(at.st_mode)}


def is_script(path: str) -> bool:
    """Check whether a file is one of those that ``run-parts`` executes."""
    return f"{posixpath.dirname(path)}/*" in CRON_SCRIPTS


def read_entries(found: Mapping[str, os.stat_result], *, is_debian: bool) -> Iterator[CronEntry]:
    """Yield the entries of all tables, and one for each periodic script that no package installed."""
    packaged = (
        set(_CONFFILE.findall(dpkg.read_text(f"{dpkg.DATABASE}/status")))
        if found and is_debian
        else set[str]()
    )
    for path, status in found.items():
        is_packaged = path in packaged if is_debian else _is_of_rpm(path)
        owner = "" if path.startswith("/etc/") else posixpath.basename(path)
        has_bad_name = (
            is_debian and not owner and not re.fullmatch(r"[\w-]+", posixpath.basename(path))
        )
        obstacle = (
            f"cron ignores {path}, whose name has a dot or a special character" * has_bad_name
        )
        if is_script(path):
            if not is_packaged:
                obstacle = obstacle or f"{path} is not executable" * (not status.st_mode & 0o111)
                period = posixpath.dirname(path).rpartition(".")[2]
                yield CronEntry(path, 0, f"@{period}", "root", path, {}, obstacle, is_logged=False)
            continue
        text = files.regular_text(path, MAX_TABLE_BYTES, follow=not owner) or ""
        for it in islice(entries_in(path, text, owner), MAX_JOBS + 1):
            yield it._replace(
                obstacle=obstacle or it.obstacle,
                is_packaged="run-parts" in it.command if path == MAIN_TABLE else is_packaged,
            )


def _is_of_rpm(path: str) -> bool:
    with suppress(OSError):
        return path.startswith("/etc/") and not query_tool("rpm", "-qf", path).returncode
    return False


def read_zone(name: str) -> tzinfo:
    """Return a time zone by its name, or else that of the machine."""
    with suppress(OSError, ValueError, KeyError):
        if name:
            return ZoneInfo(name.removeprefix(":"))
    with suppress(OSError, ValueError):
        return ZoneInfo.from_file(io.BytesIO(files.read_regular(LOCAL_TIME).data))
    return UTC
