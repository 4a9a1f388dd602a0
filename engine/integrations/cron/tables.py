"""Parses crontabs, as in crontab(5), and computes when their entries are due. No I/O."""

import re
from collections.abc import Iterator
from datetime import datetime, tzinfo
from itertools import islice
from typing import NamedTuple

from cronsim import CronSim, CronSimError

from engine.observe.work.scripts import MAX_VARIABLES

MAX_LINE_CHARS = 2_000
"""Twice the length of the longest command that cron accepts."""
_MACROS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_VARIABLE = re.compile(r"""(\w+)\s*=\s*(["']?)(.*?)\2\s*""")
_PERCENT = re.compile(r"(?<!\\)%")


class CronEntry(NamedTuple):
    """One job in a crontab."""

    path: str
    line: int
    schedule: str
    """Empty for a line that is no periodic job, and no comment or variable either."""
    user: str
    command: str
    """What the shell gets, and what cron logs."""
    variables: dict[str, str]
    obstacle: str = ""
    """Why it cannot run, if cron does not log that."""
    is_packaged: bool = False
    is_logged: bool = True


def entries_in(path: str, text: str, owner: str = "") -> Iterator[CronEntry]:
    """Yield the entries of a table. Without an ``owner``, each line names its user."""
    variables: dict[str, str] = {}
    for number, raw in enumerate(text.split("\n"), start=1):
        line = raw[:MAX_LINE_CHARS].lstrip()
        if assignment := _VARIABLE.fullmatch(line):
            if len(variables) < MAX_VARIABLES:
                variables = {**variables, assignment[1]: assignment[3]}
            continue
        count = 1 if line.lstrip("-").startswith("@") else 5
        fields = line.removeprefix("-").split(None, count + (not owner))
        if len(fields) <= count or not re.match(r"[\d*~]|@(?!reboot)", fields[0]):
            if line and not line.startswith("#"):
                yield CronEntry(path, number, "", owner or "root", "", {})
            continue
        command, *rest = _PERCENT.split(fields[-1], maxsplit=1)
        obstacle, user = "", owner or fields[count]
        if not owner and (len(fields) == count + 1 or not re.fullmatch(r"[\w.@-]+", fields[count])):
            user = "root"
        if rest and _is_cut(command):
            obstacle = f"cron cuts line {number} of {path} at an unescaped %"
        elif line.endswith("\r"):
            obstacle = f"{path} has Windows line endings"
        schedule, command = " ".join(fields[:count]), command.replace("\\%", "%")
        yield CronEntry(
            path, number, schedule, user, command, variables, obstacle, is_logged=line[0] != "-"
        )


def _is_cut(command: str) -> bool:
    """Check whether a command ends inside a substitution. Otherwise the rest is its input."""
    return command.count("$(") > command.count(")") or command.count("`") % 2 == 1


def due_times(schedule: str, zone: tzinfo, now_ms: int, count: int) -> list[int]:
    """Return the next ``count`` due times, or the last ones if it is negative, oldest first.

    The result is empty for a schedule that is invalid, random or never due.
    """
    start = datetime.fromtimestamp(now_ms // 1_000 + (count < 0), zone)
    try:
        times = CronSim(_MACROS.get(schedule, schedule), start, reverse=count < 0)
        return sorted(round(it.timestamp() * 1_000) for it in islice(times, abs(count)))
    except CronSimError, ValueError:
        return []
