"""Grouping of warnings into notifications that never page. No I/O.

Warnings that arise together share one notification. It is sent once, and closed when all of its
warnings have stayed away for a while. Its text never changes in between.
"""

from collections.abc import Collection, Iterator, Mapping

import msgspec

from engine.core.installation import COMMAND
from engine.core.quantities import pluralize
from engine.outputs.notify.engine_status import (
    ActiveWarning,
    EngineStatusReport,
    FieldLabel,
    NotificationField,
    NotificationStage,
)
from engine.outputs.notify.grouping import MAX_UNDELIVERED_MS, REGROUP_WINDOW_MS, notification_name
from engine.outputs.notify.message import NotificationMessage, uncut_command
from engine.stream.findings import KNOWN_PROBLEM_CHECK, ShownFinding
from engine.stream.mutes import short_id

GROUP_WAIT_MS = 30_000
"""How long a new warning waits for others, and for an incident that explains it."""
GROUP_INTERVAL_MS = 300_000
"""Minimum time between two notifications about new warnings."""
CLEAR_DELAY_MS = 60_000
"""How long a warning must stay away before it counts as cleared, on its first occurrence."""
BACKOFF_FACTOR = 15
"""Each return multiplies that delay, so that a warning that comes and goes stays open."""
REMEMBER_MS = 48 * 3_600_000
"""How long a cleared warning is remembered. This also limits the delay."""
MAX_REMEMBERED = 512
MAX_GROUPS = 64
MAX_LISTED = 8


class _WarningGroup(msgspec.Struct):
    """The warnings of one notification."""

    name: str
    opened_ms: int
    findings: dict[str, ShownFinding]
    """By warning key, the finding as it was when the notification was opened."""
    ended_ms: int = 0


class _Notified(msgspec.Struct):
    times: int
    """How many notifications the warning has been in."""
    absent_since_ms: int = 0
    is_cleared: bool = False
    was_muted: bool = False

    @property
    def clear_delay_ms(self) -> int:
        return int(min(CLEAR_DELAY_MS * BACKOFF_FACTOR ** min(self.times - 1, 3), REMEMBER_MS))


class WarningGrouper(msgspec.Struct, omit_defaults=True):
    """State machine that groups warnings into notifications. It persists across restarts."""

    groups: list[_WarningGroup] = []
    notified: dict[str, _Notified] = {}
    waiting: dict[str, int] = {}
    """By key, since when a warning has waited for its notification."""
    opened_ms: int = 0
    """When the newest notification was opened."""

    def step(
        self, situation: EngineStatusReport, now_ms: int, open_names: Collection[str] = ()
    ) -> list[NotificationMessage]:
        """Regroup the warnings from the engine's status, and return their notifications, oldest first.

        The caller also passes the names of the notifications that some channel still shows as open.
        """
        active = {it.key: it for it in situation.warnings}
        if not (situation.entries_missing or situation.blind):
            self._clear({*active, *self._not_known_to_end(situation)}, now_ms)
        self._open(active, situation.cluster, now_ms)
        self.groups = [it for it in self.groups if _is_kept(it, now_ms, open_names)]
        return [_message(it, situation.fleet) for it in self.groups]

    def _not_known_to_end(self, situation: EngineStatusReport) -> Iterator[str]:
        """Yield the keys of the warnings whose check cannot run, and of those that go on under another key.

        A key changes when its job joins or leaves the fleet.
        """
        findings = (warning.finding for warning in situation.warnings)
        active = {(found.check, found.node, found.object) for found in findings}
        failing = set(situation.failing_checks)
        for group in self.groups:
            for key, found in group.findings.items():
                identity = (found.check, found.node, found.object)
                checks = ((found.node, service, found.check) for service in ("", found.service))
                is_renamed = found.object.kind == "job" and identity in active
                if is_renamed or not failing.isdisjoint(checks):
                    yield key

    def _clear(self, active: Collection[str], now_ms: int) -> None:
        for key, known in list(self.notified.items()):
            if key in active and not known.is_cleared:
                known.absent_since_ms = 0
                continue
            known.absent_since_ms = min(known.absent_since_ms or now_ms, now_ms)
            absent_ms = now_ms - known.absent_since_ms
            known.is_cleared |= absent_ms >= known.clear_delay_ms
            if absent_ms >= 2 * REMEMBER_MS:
                del self.notified[key]
        cleared = [key for key, it in self.notified.items() if it.is_cleared]
        for key in cleared[:-MAX_REMEMBERED]:
            del self.notified[key]
        for group in self.groups:
            if not group.ended_ms and not any(map(self._is_open, group.findings)):
                ended = (self.notified.get(key) for key in group.findings)
                last_ms = max((it.absent_since_ms for it in ended if it is not None), default=0)
                group.ended_ms = last_ms or now_ms

    def _is_open(self, key: str) -> bool:
        return key in self.notified and not self.notified[key].is_cleared

    def _open(self, active: dict[str, ActiveWarning], cluster: str, now_ms: int) -> None:
        self.opened_ms = min(self.opened_ms, now_ms)
        for key in active.keys() & self.notified.keys():
            self.notified[key].was_muted |= active[key].has_mute
        self.waiting = {
            key: min(self.waiting.get(key, now_ms), now_ms)
            for key, it in active.items()
            if not it.is_muted and (not self._is_open(key) or self.notified[key].was_muted)
        }
        is_due = any(now_ms - it >= GROUP_WAIT_MS for it in self.waiting.values())
        is_too_soon = self.opened_ms and now_ms - self.opened_ms < GROUP_INTERVAL_MS
        if not is_due or is_too_soon or sum(not it.ended_ms for it in self.groups) >= MAX_GROUPS:
            return
        for key in self.waiting:
            before = self.notified.pop(key, None)
            self.notified[key] = _Notified(
                1 if before is None else before.times + before.is_cleared
            )
        findings = {key: active[key].finding for key in self.waiting}
        name = notification_name(cluster, f"warnings {now_ms}")
        self.groups.append(_WarningGroup(name, now_ms, findings))
        self.waiting, self.opened_ms = {}, now_ms


def _is_kept(group: _WarningGroup, now_ms: int, open_names: Collection[str]) -> bool:
    kept_ms = REMEMBER_MS + MAX_UNDELIVERED_MS if group.name in open_names else REGROUP_WINDOW_MS
    return not group.ended_ms or now_ms - group.ended_ms < kept_ms


def _message(group: _WarningGroup, fleet: str) -> NotificationMessage:
    findings = tuple(group.findings.values())
    more = len(findings) - 1
    others = f" (and {pluralize(more, 'more warning')})" if more else ""
    began = (it.since_ms for it in findings if 0 < it.since_ms < group.opened_ms)
    return NotificationMessage(
        name=group.name,
        fleet=fleet,
        stage=NotificationStage.OVER if group.ended_ms else NotificationStage.WARNING,
        title=f"{findings[0].statement}{others}",
        facts=() if group.ended_ms else _facts(group.findings),
        since_ms=min(began, default=group.opened_ms),
        ended_ms=group.ended_ms,
        settled=bool(group.ended_ms),
        finding=findings[0],
        warnings=findings,
    )


def _facts(findings: Mapping[str, ShownFinding]) -> tuple[NotificationField, ...]:
    facts = []
    for number, (key, it) in enumerate(list(findings.items())[:MAX_LISTED], 1):
        # The labels are keys in a webhook's body, so they must differ.
        suffix = f" {number}" if len(findings) > 1 else ""
        facts.append(NotificationField(f"{FieldLabel.FINDING}{suffix}", it.statement))
        if command := uncut_command(it.next_command):
            facts.append(NotificationField(f"{FieldLabel.NEXT_COMMAND}{suffix}", command))
        target = f"service:{it.service}" if it.check == KNOWN_PROBLEM_CHECK else short_id(key)
        facts.append(NotificationField(f"To mute{suffix}", f"{COMMAND} mute {target}"))
    if (more := len(findings) - MAX_LISTED) > 0:
        facts.append(NotificationField("Not listed", f"{more} more; the console shows them"))
    return tuple(facts)
