"""Alarms about the swarm's own health, raised without a vote. No I/O.

They cover a lost quorum, missing telemetry, a silent engine or node, a restart loop, exhausted
resources and ledger errors. While no incident can open, they name the services that fail.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from engine.core.installation import COMMAND
from engine.outputs.notify.engine_status import EngineStatusReport, EscalationAlarm, UnreachableNode

DEAD_MAN_MS = 15_000
"""An alarm is raised after this long without a quorum or without telemetry."""
STARTUP_GRACE_MS = 300_000
"""An alarm is raised if the swarm has not become healthy this long after startup."""
BROKEN_STARTUP_GRACE_MS = 60_000
"""The same if no engine is running, a resource is exhausted or a service fails."""
FAILING_MS = 5_000
"""A service causes an alarm after it has failed for this long, so that a quick restart does not."""
REPEAT_MS = 20_000
"""Minimum time before a new alarm adds a service or a cause to an active one."""
ENGINE_SILENCE_MS = 10_000
"""The engine counts as silent after this long. It normally reports every two seconds."""
DISK_ALARM_RESET_MS = 600_000
"""Free space must last this long before a new disk alarm is raised, so a disk near the threshold does not page all night."""

MAX_LISTED_SERVICES = 5
NO_QUORUM = "too few agents are healthy for a quorum"
NO_TELEMETRY = "telemetry is stale"
NO_ENGINE = "the engine is not responding"
NO_ENTRIES = "the engine has not caught up with the ledger"
NO_UPGRADE = "no incident can open until the ledger is upgraded"
NO_STATUS = "the state of the services cannot be read"
_DOWN, _LOOP = " down", " loop"
"""What an alarm has announced besides services. No service's name has a space."""


class FailingService(NamedTuple):
    """A service that fails according to the engine, the actuator or the kernel."""

    name: str
    problem: str
    is_unread: bool = False
    """Whether only the kernel shows this, so that the agents cannot see it."""


class Observed(NamedTuple):
    """What the notifier has observed itself."""

    fault: str = ""
    """Why the swarm cannot work, whatever the engine reports."""
    restart_loop: str = ""
    """Which process keeps restarting, and why."""
    failing: tuple[FailingService, ...] = ()
    is_engine_absent: bool = False
    """Whether no engine process is running."""


NOTHING_OBSERVED = Observed()


class LowDiskAlarm:
    """Raises one alarm each time the data directory runs low on disk space."""

    def __init__(
        self, timeout_ms: int = DISK_ALARM_RESET_MS, alarm: EscalationAlarm | None = None
    ) -> None:
        """Start without an alarm, or resume with a previously raised ``alarm``."""
        self._timeout_ms = timeout_ms
        self._alarm = alarm
        self._low_ms = 0

    def step(self, now_ms: int, problem: str, remedy: str) -> EscalationAlarm | None:
        """Return the disk space alarm that is active at Unix time ``now_ms``, or None.

        The caller passes a description of the shortage of disk space, which is empty if there is none.
        """
        if not problem:
            if self._alarm is not None and now_ms - self._low_ms >= self._timeout_ms:
                self._alarm = None
            return None
        self._low_ms = now_ms
        if self._alarm is None:
            self._alarm = EscalationAlarm(
                id=f"disk-{now_ms}", kind="disk", why=problem, remedy=remedy
            )
        return self._alarm


class DeadManAlarm:
    """Raises one alarm each time the swarm stays unhealthy for too long."""

    def __init__(self, timeout_ms: int = DEAD_MAN_MS) -> None:
        """Start disarmed until the swarm is first healthy, so that startup raises no alarm."""
        self._timeout_ms = timeout_ms
        self._last_healthy_ms: int | None = None
        self._has_fired = False

    def step(self, now_ms: int, *, is_healthy: bool, why: str) -> EscalationAlarm | None:
        """Return an alarm when the swarm has been unhealthy for too long, once per outage; else None.

        ``now_ms`` is a time on a monotonic clock.
        """
        if is_healthy:
            self._last_healthy_ms, self._has_fired = now_ms, False
        if (
            self._has_fired
            or self._last_healthy_ms is None
            or now_ms - self._last_healthy_ms < self._timeout_ms
        ):
            return None
        self._has_fired = True
        return EscalationAlarm(id=f"dead-man-{self._last_healthy_ms}", kind="dead-man", why=why)


class SelfMonitor:
    """Tracker of all active alarms about the swarm's own health."""

    def __init__(self, active_alarms: Iterable[EscalationAlarm] = ()) -> None:
        """Start with the alarms that were active before the notifier restarted.

        A restart therefore does not resolve any alarm.
        """
        alarms = list(active_alarms)
        self._away = [it for it in alarms if it.id.startswith("away-")]
        by_kind = {it.kind: it for it in alarms if it not in self._away}
        self._dead_man, self._low_disk = DeadManAlarm(), LowDiskAlarm(alarm=by_kind.get("disk"))
        self._dead = by_kind.get("dead-man")
        self._disk, self._ledger = by_kind.get("disk"), by_kind.get("ledger")
        self._began_ms: int | None = None
        self._announced = {_DOWN} if self._dead else set[str]()
        self._announced_ms = -REPEAT_MS
        self._failing_ms: dict[str, int] = {}
        """Since when each service has been failing."""

    def step(
        self,
        situation: EngineStatusReport,
        silent_ms: int,
        now_ms: int,
        observed: Observed = NOTHING_OBSERVED,
    ) -> tuple[EscalationAlarm, ...]:
        """Update and return the active alarms.

        Args:
            situation: The engine's latest status.
            silent_ms: The age of that status.
            now_ms: The current time on a monotonic clock.
            observed: What the notifier has observed itself.
        """
        self._step_dead_man(situation, silent_ms, now_ms, observed)
        disk = self._low_disk.step(situation.at_ms, situation.disk, situation.make_room)
        self._disk = disk or (self._disk if situation.entries_missing else None)
        if situation.ledger:
            name = self._ledger.id if self._ledger else f"ledger-{situation.at_ms}"
            self._ledger = EscalationAlarm(
                name, "ledger", situation.ledger, remedy=situation.ledger_remedy
            )
        elif not situation.entries_missing and not situation.awaits_upgrade:
            self._ledger = None
        if not situation.is_assumed:
            self._away = [_unreachable_node_alarm(it) for it in situation.away]
        return (*filter(None, (self._dead, self._disk, self._ledger)), *self._away)

    def _step_dead_man(
        self, situation: EngineStatusReport, silent_ms: int, now_ms: int, observed: Observed
    ) -> None:
        unreported = _without_page(observed.failing, situation)
        self._failing_ms = {it.name: self._failing_ms.get(it.name, now_ms) for it in unreported}
        failing = [it for it in unreported if now_ms - self._failing_ms[it.name] >= FAILING_MS]
        why = _why_unhealthy(situation, silent_ms, observed.fault, failing)
        # The swarm is known to be healthy only as of the engine's last report.
        raised = self._dead_man.step(
            now_ms if why else now_ms - silent_ms, is_healthy=not why, why=why
        )
        if self._began_ms is None or not why:
            self._began_ms = now_ms
        if not why and not observed.restart_loop:
            self._dead, self._announced = None, set()
            return
        is_broken = observed.is_engine_absent or observed.fault or failing
        grace_ms = BROKEN_STARTUP_GRACE_MS if is_broken else STARTUP_GRACE_MS
        is_due = bool(raised) or now_ms - self._began_ms >= grace_ms or _DOWN in self._announced
        facts = {_LOOP} if observed.restart_loop else set[str]()
        if why and (is_due or observed.restart_loop):
            facts |= {_DOWN, *(it.name for it in failing)}
        is_too_soon = self._dead is not None and now_ms - self._announced_ms < REPEAT_MS
        if facts <= self._announced or (is_too_soon and _DOWN in self._announced):
            return
        named = unreported if _DOWN in facts else []
        self._announced |= {*facts, *(it.name for it in named)}
        self._announced_ms = now_ms
        causes = (why if _DOWN in facts else "", observed.restart_loop)
        text = _with_services("; ".join(filter(None, causes)), named)
        if self._dead is None or self._dead.why != text:
            # Each new alarm needs another id, even if the engine's last report is the same.
            name = f"dead-man-{situation.at_ms + silent_ms}"
            self._dead = EscalationAlarm(name, "dead-man", text, remedy=f"run {COMMAND} doctor")


def _without_page(
    failing: Sequence[FailingService], situation: EngineStatusReport
) -> list[FailingService]:
    """Return the failing services for which no incident has paged."""
    paged = set[str]()
    for incident in situation.problems:
        if incident.stage.is_urgent or incident.is_planned:
            paged |= {incident.subject, incident.cause.service if incident.cause else ""}
    return [it for it in failing if it.name not in paged]


def _why_unhealthy(
    situation: EngineStatusReport, silent_ms: int, fault: str, failing: Sequence[FailingService]
) -> str:
    """Return why an outage would not be reported now, or "" if it would."""
    if silent_ms >= ENGINE_SILENCE_MS or (situation.is_assumed and not situation.is_catching_up):
        return f"{NO_ENGINE}, and {fault}" if fault else NO_ENGINE
    if fault:
        return fault
    if situation.blind:
        return f"{NO_TELEMETRY}. {situation.blind_reason}".rstrip(". ")
    if not situation.ready:
        return NO_QUORUM
    # A ledger alarm pages by itself, but names no service.
    if situation.is_catching_up and (failing or not situation.ledger):
        return NO_ENTRIES
    if situation.awaits_upgrade and failing:
        return NO_UPGRADE
    return NO_STATUS if any(it.is_unread for it in failing) else ""


def _with_services(why: str, failing: Sequence[FailingService]) -> str:
    """Put the failing services before ``why``, because a long headline loses its end."""
    why = why.rstrip(". ")
    if not failing:
        return why
    if len(failing) == 1:
        return f"{failing[0].name} is failing ({failing[0].problem}), and {why}"
    named = ", ".join(it.name for it in failing[:MAX_LISTED_SERVICES])
    more = len(failing) - MAX_LISTED_SERVICES
    return f"{named}{f' and {more} more' if more > 0 else ''} are failing, and {why}"


def _unreachable_node_alarm(away: UnreachableNode) -> EscalationAlarm:
    """Return the alarm for a node that has stopped reporting.

    It stays active until the node is back.
    """
    named = ", ".join(away.services[:MAX_LISTED_SERVICES])
    more = len(away.services) - MAX_LISTED_SERVICES
    what = f"{named}{f' and {more} more' if more > 0 else ''}"
    return EscalationAlarm(
        f"away-{away.node}-{away.since_ms}",
        "dead-man",
        f"node {away.node} is unreachable, so nothing monitors {what} there",
        remedy=(
            f"check that {away.node} is up and its network works, then run {COMMAND} node "
            "join there"
        ),
    )
