"""The check for a service whose memory or open files grow towards a limit. No I/O."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Literal

import msgspec

from engine.core.integrations import ExtensionPoint
from engine.core.quantities import format_size
from engine.core.types import FaultKind
from engine.observe.checks.host import forecast
from engine.observe.checks.host.forecast import Forecast, Forecaster
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, CheckRole

MIN_SHARE = 0.1
"""A smaller use of a limit is not tracked. Nor is it blamed when others fill a shared limit."""

LEAK = Check(
    id="process.leak",
    title="A service will run out of memory or open files",
    why="At the limit, the service is killed or its requests fail.",
    condition=f"{forecast.CONDITION} The limits are those of each process, of its heap, of the "
    "service's cgroup and of the host's memory.",
    unit="bytes or files in use",
    permission="root access, or the same OS user as the service",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.LEAK,
    restart_helps=True,
    is_forecast=True,
)
CHECKS = (LEAK,)
HEAP_LIMIT = ExtensionPoint[Callable[[Sequence[str], Mapping[str, str]], int]]("heap_limit")
"""Returns the bytes to which a process's arguments and variables limit its heap, or 0."""


class LimitUsage(msgspec.Struct, frozen=True):
    """How much of one limit a service, or one of its processes, uses."""

    service: str
    pid: int
    """The process, or the main process if the limit applies to the whole service."""
    resource: Literal["memory", "files", "threads", "connections"]
    limit_name: str
    used: int
    limit: int
    others: int = 0
    """The part of a shared limit that others use."""

    @property
    def is_notable(self) -> bool:
        """Whether the usage is worth tracking."""
        return self.used >= MIN_SHARE * self.limit > 0


class LeakTracker:
    """Turns successive readings of the services' limits into findings."""

    def __init__(self) -> None:
        self._forecasters: dict[tuple[str, int, str], Forecaster] = {}

    def evaluate(self, usages: Iterable[LimitUsage], now_ms: int) -> list[CheckFinding]:
        """Return the most urgent finding for each resource of each service."""
        before, self._forecasters = self._forecasters, {}
        found: list[tuple[Forecast, LimitUsage]] = []
        for it in (it for it in usages if it.is_notable):
            key = (it.service, it.pid, it.limit_name)
            forecaster = self._forecasters[key] = before.get(key) or Forecaster(warms_up=True)
            if ahead := forecaster.step(now_ms, it.used, it.limit, it.others):
                found.append((ahead, it))
        found.sort(key=lambda it: (it[0].severity, -it[0].left_ms))
        return list(
            {(it.service, it.resource): _finding(it, ahead) for ahead, it in found}.values()
        )


def _finding(usage: LimitUsage, ahead: Forecast) -> CheckFinding:
    is_memory, limit = usage.resource == "memory", usage.limit - usage.others
    amounts = " of ".join(format_size(it) if is_memory else f"{it:,}" for it in (usage.used, limit))
    what = "memory" if is_memory else "open files"
    where = f"{amounts} ({usage.limit_name}, pid {usage.pid})"
    return CheckFinding(
        check=LEAK.id,
        severity=ahead.severity,
        object=CheckedObject("limit", usage.resource),
        service=usage.service,
        summary=f"{usage.service} will run out of {what} {ahead.when}. "
        f"Its usage has grown steadily to {where}.",
        past_summary=f"{usage.service} was running out of {what}, at {where}.",
        next_command="ps -eo pid,rss,comm --sort=-rss | head"
        if is_memory
        else f"lsof -nP -p {usage.pid} | tail",
        value=usage.used,
        limit=limit,
    )
