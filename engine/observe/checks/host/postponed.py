"""The check for a leak that goes on after its process was replaced. No I/O.

A restart frees what has leaked, so the usage looks healthy whether or not the leak has ended.
"""

from collections.abc import Collection, Sequence

import msgspec

from engine.core.quantities import format_size
from engine.core.types import FaultKind
from engine.observe.checks.host.forecast import HOUR_MS, MINUTE_MS
from engine.observe.checks.host.leaks import LimitUsage
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)

STEPS = 20
"""A limit is divided into this many steps, and growth is timed by the last few of them."""
TIMED_STEPS = 3
EXHAUSTED_SHARE, SUDDEN_MS = 0.9, 10 * MINUTE_MS
"""Without a forecast, only a process that has just grown to this share counts as leaking."""
MIN_PERIOD_MS, MAX_PERIOD_MS = 30_000, HOUR_MS
"""The limits of the time in which the leak took one step. Two such periods show whether it goes on."""
ENDED_SHARE = 0.25
"""Growth has ended if its rate is below this share of the leak's."""
GONE_MS = 10 * MINUTE_MS

POSTPONED = Check(
    id="process.leak_postponed",
    title="A restart has only postponed a leak",
    why="The new process will reach the limit too, unless the growth ends.",
    condition="The finding is a warning from the restart of a process that was running out of "
    "memory, open files or threads, until its successor grows at less than a quarter of that rate. It "
    "keeps the incident open.",
    unit="bytes, files or threads in use",
    permission="root access, or the same OS user as the service",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.LEAK,
)
CHECKS = (POSTPONED,)
_Key = tuple[str, str, str]
"""The service, the resource and the name of the limit."""


class _Climb(msgspec.Struct):
    """How one process has approached a limit."""

    pid: int
    step_ms: dict[int, int] = {}
    """When the usage was last in each step."""
    leak: "_Leak | None" = None
    """The leak, while the process is running out."""


class _Leak(msgspec.Struct):
    """The rate of a leak, and the usage of the process that has replaced the leaking one."""

    usage: LimitUsage
    per_ms: float
    seen_ms: int
    lows: list[int] = []
    """The lowest usage in the last two periods and in the current one."""
    period_began_ms: int = 0

    def has_ended(self, usage: LimitUsage, now_ms: int) -> bool:
        """Record a reading, and check whether the last two periods show that the growth has ended."""
        period_ms = min(max(usage.limit / STEPS / self.per_ms, MIN_PERIOD_MS), MAX_PERIOD_MS)
        if usage.pid != self.usage.pid and usage.used < self.usage.used // 2:
            self.lows = []  # It was restarted again.
        self.usage, self.seen_ms = usage, now_ms
        if self.lows and now_ms - self.period_began_ms < period_ms:
            self.lows[-1] = min(self.lows[-1], usage.used)
            return False
        lows, self.period_began_ms = self.lows[-2:], now_ms
        self.lows = [*lows, usage.used]
        return len(lows) == 2 and lows[1] - lows[0] < ENDED_SHARE * self.per_ms * period_ms


class PostponedLeaks:
    """Follows each leak from the process that was running out into the one that has replaced it."""

    def __init__(self) -> None:
        self._climbs: dict[_Key, _Climb] = {}
        self._leaks: dict[_Key, _Leak] = {}

    @property
    def services(self) -> set[str]:
        """The services whose usage is needed even if it is far from every limit."""
        leaking = (key for key, it in self._climbs.items() if it.leak)
        return {key[0] for key in (*leaking, *self._leaks)}

    def evaluate(
        self, usages: Sequence[LimitUsage], forecasts: Collection[CheckFinding], now_ms: int
    ) -> list[CheckFinding]:
        """Return a finding for each postponed leak. ``forecasts`` are the findings about these limits."""
        fullest = {_key(it): it for it in sorted(usages, key=lambda it: it.used) if it.limit}
        living = {(_key(it), it.pid) for it in usages}
        for key, climb in self._climbs.items():
            if climb.leak is not None and (key, climb.pid) not in living:
                self._leaks[key] = climb.leak
        urgent = {
            (it.service, it.value) for it in forecasts if it.severity is FindingSeverity.CRITICAL
        }
        self._climbs = {
            key: self._climb(it, now_ms, is_forecast=(it.service, it.used) in urgent)
            for key, it in fullest.items()
        }
        for key, leak in list(self._leaks.items()):
            usage = fullest.get(key)
            if leak.has_ended(usage, now_ms) if usage else now_ms - leak.seen_ms > GONE_MS:
                del self._leaks[key]
        return list({key[:2]: _finding(it.usage) for key, it in self._leaks.items()}.values())

    def _climb(self, usage: LimitUsage, now_ms: int, *, is_forecast: bool) -> _Climb:
        climb = self._climbs.get(_key(usage))
        if climb is None or climb.pid != usage.pid:
            climb = _Climb(usage.pid)
        step = min(STEPS, STEPS * usage.used // usage.limit)
        climb.step_ms[step] = now_ms
        below = sorted(it for it in climb.step_ms if it < step)[-TIMED_STEPS:]
        took_ms = now_ms - climb.step_ms[below[0]] if below else 0
        is_exhausted = usage.used + usage.others >= EXHAUSTED_SHARE * usage.limit
        climb.leak = None
        if took_ms > 0 and (
            is_forecast or (is_exhausted and len(below) == TIMED_STEPS and took_ms < SUDDEN_MS)
        ):
            grown = usage.used - (below[0] + 0.5) * usage.limit / STEPS
            climb.leak = _Leak(usage, grown / took_ms, now_ms)
        return climb


def _key(usage: LimitUsage) -> _Key:
    return usage.service, usage.resource, usage.limit_name


def _finding(usage: LimitUsage) -> CheckFinding:
    is_memory = usage.resource == "memory"
    amounts = " of ".join(
        format_size(it) if is_memory else f"{it:,}" for it in (usage.used, usage.limit)
    )
    what = "open files" if usage.resource == "files" else usage.resource
    event = "they were freed" if usage.resource == "connections" else "its restart"
    return CheckFinding(
        check=POSTPONED.id,
        severity=FindingSeverity.WARNING,
        object=CheckedObject("limit", usage.resource),
        service=usage.service,
        summary=f"{usage.service} was running out of {what} before {event}, and its usage "
        f"has not levelled off since: {amounts} ({usage.limit_name}).",
        past_summary=f"The lack of {what} in {usage.service} had only been postponed.",
        value=usage.used,
        limit=usage.limit,
    )
