"""Describes a timer and its runs, from ``systemctl show`` in UTC and from the journal. No I/O.

systemd computes the next start itself, with the time zone, daylight saving and ``Persistent=``.
"""

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from itertools import pairwise
from statistics import median
from typing import NamedTuple

from msgspec.structs import replace

from engine.integrations.systemd.state import GOOD_RESULTS
from engine.observe.walk.errors import LoggedError, quoted
from engine.observe.work.log_lines import error_in
from engine.observe.work.model import MAX_RUN_LINES, MAX_RUNS, START_GRACE_MS, JobRun, ScheduledJob

Unit = Mapping[str, str]
RUN_FIELDS = (
    "INVOCATION_ID",
    "_SYSTEMD_INVOCATION_ID",
    "UNIT_RESULT",
    "EXIT_CODE",
    "EXIT_STATUS",
    "_PID",
)
_SECONDS = {
    "y": 31_557_600,
    "month": 2_629_800,
    "w": 604_800,
    "d": 86_400,
    "h": 3_600,
    "min": 60,
    "s": 1,
    "ms": 1e-3,
}
_TRIGGER = re.compile(r"(?i)\s*(?:on(?!failure|success)|\w*calend)")
"""A setting that is meant to start a timer, even if it is misspelt."""


class UnitWarning(NamedTuple):
    """A warning or an error that systemd has logged about a unit in its present version."""

    unit: str
    text: str
    line: str = ""
    """The line of the unit's file that the message names."""


def _span_ms(text: str) -> int:
    parts = re.findall(r"(\d+(?:\.\d+)?)([a-z]+)", text)
    return round(1_000 * sum(float(count) * _SECONDS.get(unit, 0) for count, unit in parts))


def _time_ms(text: str) -> int:
    found = re.search(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC", text)
    return round(datetime.fromisoformat(f"{found[1]}Z").timestamp() * 1_000) if found else 0


def runs_in(entries: Iterable[tuple[float, str, Mapping[str, str]]]) -> dict[str, JobRun]:
    """Return the runs in a unit's journal, by their invocation IDs."""
    runs, exits, current = dict[str, JobRun](), dict[str, str](), ""
    for at_s, text, fields in entries:
        # The journal cannot look up the invocation of a process that has already ended.
        current = fields.get("INVOCATION_ID") or fields.get("_SYSTEMD_INVOCATION_ID") or current
        at_ms = round(at_s * 1_000)
        run = runs.get(current) or JobRun(started_ms=at_ms, failure="")
        if fields.get("_PID") != "1":
            run = replace(run, lines=(*run.lines, *text.splitlines())[-MAX_RUN_LINES:])
        elif "EXIT_STATUS" in fields:
            # Only the unit's result shows whether systemd accepts this exit.
            how = "exit code" if fields.get("EXIT_CODE") == "exited" else "signal"
            exits[current] = f"{how} {fields['EXIT_STATUS']}"
        elif result := fields.get("UNIT_RESULT"):
            run = _with_result(run, result, exits.get(current, "") * (result == "exit-code"))
        if "INVOCATION_ID" in fields or fields.get("_PID") != "1":
            runs[current] = replace(run, ended_ms=at_ms)
    return {key: it for key, it in runs.items() if key}


def _with_result(run: JobRun, result: str, detail: str) -> JobRun:
    if result in GOOD_RESULTS:
        return replace(run, failure="", is_skipped=result != "success")
    return replace(run, failure=detail or result)


def with_last_run(runs: Mapping[str, JobRun], service: Unit) -> dict[str, JobRun]:
    """Complete the last run from the unit's state, which any user can read."""
    key, started_ms = (
        service.get("InvocationID", ""),
        _time_ms(service.get("InactiveExitTimestamp", "")),
    )
    found = {name: replace(it, pid=0) for name, it in runs.items()}
    if key and started_ms:
        ended_ms = _time_ms(service.get("InactiveEnterTimestamp", ""))
        run = found.get(key) or JobRun(started_ms=started_ms)
        pid = int(service.get("MainPID") or 0) or int(service.get("ControlPID") or 0)
        result = service.get("Result", "success")
        found[key] = replace(
            _with_result(run, result, run.failure or ""),
            # The journal's lines may not reach back to the start.
            started_ms=min(run.started_ms, started_ms + 999),
            ended_ms=0 if pid else max(run.ended_ms, ended_ms),
            pid=pid,
        )
    return dict(sorted(found.items(), key=lambda it: it[1].started_ms)[-MAX_RUNS:])


def with_ignored_status(runs: Sequence[JobRun], service: Unit) -> list[JobRun]:
    """Withdraw the successes of a unit whose command may fail (``ExecStart=-``).

    Only the last run's status is known. A run with an error stays accepted, so that it only warns.
    """
    proven = runs[-1:] if service.get("ExecMainStatus") == "0" else ()
    return [
        run if run.failure or run in proven or error_in(run.lines) else replace(run, failure=None)
        for run in runs
    ]


def timer_job(
    timer: Unit,
    service: Unit,
    runs: Sequence[JobRun],
    warnings: Sequence[UnitWarning],
    booted_ms: int,
    now_ms: int,
) -> ScheduledJob:
    """Describe a timer. ``booted_ms`` is the Unix time at which the monotonic clock was 0."""
    triggers = f"{timer.get('TimersCalendar', '')} {timer.get('TimersMonotonic', '')}"
    rules = dict(re.findall(r"\{ On(\w+?)(?:USec)?=(.*?) ;", triggers))
    every = rules.get("UnitActive") or rules.get("UnitInactive", "")
    after_ms = _span_ms(timer.get("NextElapseUSecMonotonic", ""))
    starts = (_time_ms(timer.get("NextElapseUSecRealtime", "")), after_ms and booted_ms + after_ms)
    next_ms = min(filter(None, starts), default=0) if timer.get("SubState") == "waiting" else 0
    times = [*(it.started_ms for it in runs), *filter(None, [next_ms])]
    period_ms = _span_ms(every) or int(median([b - a for a, b in pairwise(times)] or [0]))
    ignored = _ignored_schedule(timer, warnings)
    obstacle = _obstacle(timer, service, warnings, now_ms, repeats=bool(every))
    since_ms = max((booted_ms, *(it.started_ms for it in runs[-1:])))
    is_unmet = service.get("ConditionResult") == "no" and _time_ms(
        service.get("ConditionTimestamp", "")
    )
    is_skipped = is_unmet or any(run.is_skipped for run in runs[-1:])
    return ScheduledJob(
        name=timer["Id"].removesuffix(".timer"),
        origin=timer["Id"],
        schedule=rules.get("Calendar") or (f"every {every}" if every else "once"),
        user=service.get("User") or "root",
        unit=timer["Unit"],
        period_ms=period_ms,
        next_ms=next_ms // 1_000 * 1_000,
        runs=tuple(runs),
        missed=max(0, now_ms - START_GRACE_MS - since_ms) // max(period_ms, 20_000)
        if obstacle and period_ms
        else 0,
        obstacle=obstacle,
        ignored_schedule=ignored,
        remark="its last run was left out, because a condition of its unit is not met"
        if is_skipped
        else "",
        next_command=shlex.join(("systemctl", "status", timer["Id"], timer["Unit"])),
    )


def _ignored_schedule(timer: Unit, warnings: Sequence[UnitWarning]) -> str:
    for warning in warnings:
        if warning.unit == timer["Id"] and _TRIGGER.match(warning.line):
            return f"systemd ignores a line of {warning.unit}: {quoted(LoggedError(warning.text))}"
    return ""


def quoted_warnings(unit: str, warnings: Sequence[UnitWarning]) -> str:
    """Quote the warnings about a unit, after a colon. The last usually only sums up the one before."""
    quotes = [quoted(LoggedError(it.text)) for it in warnings if it.unit == unit]
    return f": {' and '.join(quotes[-2:])}" if quotes else ""


def _obstacle(
    timer: Unit, service: Unit, warnings: Sequence[UnitWarning], now_ms: int, *, repeats: bool
) -> str:
    name, unit = timer["Id"], timer["Unit"]
    if (
        now_ms - _time_ms(timer.get("StateChangeTimestamp", "")) < START_GRACE_MS
        and timer.get("SubState") != "waiting"
    ):
        return ""  # A deployment stops a timer for a moment.
    for shown, unit_name in ((timer, name), (service, unit)):
        if (state := shown.get("LoadState", "loaded")) != "loaded":
            return (
                f"systemd cannot load {unit_name} ({state}){quoted_warnings(unit_name, warnings)}"
            )
    if timer.get("ActiveState") == "failed":
        return f"{name} is enabled, but has failed{quoted_warnings(name, warnings)}"
    if timer.get("ActiveState") != "active":
        return f"{name} is enabled, but is stopped"
    if timer.get("SubState") == "elapsed" and (ignored := _ignored_schedule(timer, warnings)):
        return ignored
    if service.get("SubState") == "exited" and (repeats or timer.get("TimersCalendar")):
        return f"{unit} stays active after its run (RemainAfterExit=)"
    if timer.get("SubState") == "elapsed" and repeats:
        return f"{name} has no next start until {unit} runs once"
    triggered_ms = _time_ms(timer.get("LastTriggerUSec", ""))
    tried_ms = _time_ms(service.get("ConditionTimestamp", ""))
    if (
        tried_ms
        and triggered_ms - tried_ms > START_GRACE_MS
        and service.get("ActiveState") == "inactive"
    ):
        return f"a unit that {unit} requires has not started"
    return ""
