"""Follows the runs of cron jobs in the daemon's log. No I/O."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timedelta

from msgspec.structs import replace

from engine.integrations.cron.refusals import CronMessage, Refusals
from engine.observe.work.model import MAX_JOBS, MAX_RUN_LINES, MAX_RUNS, JobRun

_START = re.compile(r"\((\S+)\) CMD \((?:\[(\d{1,7})\] )?(.*)\)")
_OUTPUT = re.compile(r"\((\S+)\) CMDOUT \((.*)\)")
_FAILURE = re.compile(
    r"grandchild #(\d{1,7}) (?:failed with exit status (\d+)|terminated by signal (\d+))"
)
_SYSLOG = re.compile(r"(?i)(\d{4}-\S+|\w{3} [ \d]\d [\d:]{8}) \S+ \S*\bcrond?\[(\d{1,7})\]: (.*)")
_KEY_CHARS = 400


def run_key(user: str, command: str) -> str:
    """Return what identifies an entry in the log, which escapes characters and cuts long lines."""
    plain = re.sub(r"\\\d{3}|#0\d\d|\^[IM]|[^!-~]|\\", "", command)
    return f"{user} {plain[:_KEY_CHARS]}"


def syslog_messages(text: str, now: datetime) -> Iterator[CronMessage]:
    """Yield cron's lines in a file of syslog. A time without a year is in the last twelve months."""
    for found in filter(None, map(_SYSLOG.match, text.splitlines())):
        with suppress(ValueError):
            if found[1][0].isdigit():
                at = datetime.fromisoformat(found[1])
            else:
                stamp = f"{now.year} {found[1]}"
                at = datetime.strptime(stamp, "%Y %b %d %H:%M:%S").replace(tzinfo=now.tzinfo)
                at = at.replace(year=now.year - (at > now + timedelta(days=1)))
            yield CronMessage(round(at.timestamp() * 1_000), int(found[2]), found[3])


class CronLog:
    """The runs of each entry, and the daemon's own errors."""

    def __init__(self) -> None:
        self.runs: dict[str, list[JobRun]] = {}
        """By ``run_key``. A run keeps its process until the caller has seen it end."""
        self.refusals = Refusals()
        self.first_ms = 0
        """Since when the log is known to be complete."""

    def add(self, messages: Iterable[CronMessage]) -> None:
        """Take further messages, which may repeat the last ones."""
        for it in messages:
            self.first_ms = self.first_ms or it.at_ms
            if start := _START.fullmatch(it.text):
                self.start(run_key(start[1], start[3]), it.at_ms, int(start[2] or it.pid))
            elif output := _OUTPUT.fullmatch(it.text):
                self._add_output(output[1], output[2])
            elif failure := _FAILURE.search(it.text):
                how = f"exit code {failure[2]}" if failure[2] else f"signal {failure[3]}"
                for runs in self.runs.values():
                    runs[:] = (
                        replace(at, failure=how) if at.pid == int(failure[1]) else at for at in runs
                    )
            else:
                self.refusals.add(it)

    def _add_output(self, user: str, line: str) -> None:
        """Keep a line that cronie has logged. It names no job, so the user must run only one."""
        own = [it for key, it in self.runs.items() if key.startswith(f"{user} ") and it[-1].pid]
        if len(own) == 1 and line not in (run := own[0][-1]).lines:
            own[0][-1] = replace(run, lines=(*run.lines, line)[-MAX_RUN_LINES:])

    def start(self, key: str, at_ms: int, pid: int) -> None:
        """Record a run, unless it is known."""
        runs = self.runs.pop(key, [])
        if all(abs(it.started_ms - at_ms) > 20_000 for it in runs):
            runs = sorted((*runs, JobRun(started_ms=at_ms, pid=pid)), key=lambda it: it.started_ms)
        if runs[MAX_RUNS:] and (skipped := [run for run in runs[:-2] if run.is_skipped]):
            runs.remove(skipped[0])
        # The oldest run that has not ended may be the one that blocks all others.
        hung = [it for it in runs[:-MAX_RUNS] if it.pid][:1]
        self.runs[key] = [*hung, *runs[-MAX_RUNS:]]
        if len(self.runs) > 2 * MAX_JOBS:
            del self.runs[next(iter(self.runs))]
