"""One agent's running judgement of the deployment with which a service currently runs. No I/O.

The rules compare the readings so far. This module adds what the agent has concluded before.
"""

from collections.abc import Collection

from msgspec.structs import replace

from engine.agents.planning.changes.delayed_watch import DelayedWatch
from engine.agents.planning.changes.evidence import EvidenceCollector
from engine.agents.planning.changes.other_causes import Surroundings, survey
from engine.core.types import ChangeJudged, ChangeKind, ChangeVerdict
from engine.observe.changes.model import ChangeReadings
from engine.observe.changes.verdicts.blame import BlameStatus, Judgement, settled_verdict
from engine.observe.changes.verdicts.deployments import TRAFFIC_WATCH_MS
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.changes.verdicts.leaks import LEAK_REASONS
from engine.observe.changes.verdicts.rules import AgentEvidence, judge
from engine.observe.changes.verdicts.traffic import PERIOD_MS
from engine.observe.telemetry.sliding_window import SlidingWindow

OTHER_CAUSE_MS = 15_000
"""Requests may still fail this long after an unrelated cause has ended."""
RETRACTION_MS = 60_000
"""An unrelated cause that is found later than this after an unhealthy verdict does not retract it."""
YOUNG_MS = 120_000
"""How long after the time allowed for its start a deployment can be found not to start or to crash."""
IDLE_INTERVAL_MS = 15_000
"""How often an older deployment is judged while there is no incident."""
UNDECIDED = (Judgement(), BlameStatus.CLEARED)


class DeploymentWatch:
    """Judges one deployment again and again, and keeps later events from rewriting its verdict."""

    def __init__(
        self,
        window: SlidingWindow,
        readings: ChangeReadings,
        made_ms: int,
        given: ChangeJudged | None,
    ) -> None:
        """Begin to watch a change from ``made_ms``. ``given`` is this agent's verdict in the ledger."""
        self._window = window
        self._evidence = EvidenceCollector(window, readings, made_ms)
        self._delayed = DelayedWatch(window, given)
        self._has_other_cause = given is not None and given.reason == Reason.OTHER_CAUSE
        """Whether an unrelated cause has ever explained the service's failures since the deployment."""
        self._other_cause_ms = self._unhealthy_ms = self._judged_ms = 0
        self._is_young = True
        self._last = UNDECIDED

    def update(
        self,
        readings: ChangeReadings,
        kinds: Collection[ChangeKind],
        given: ChangeJudged | None,
        now_ms: int,
        *,
        is_urgent: bool,
    ) -> tuple[Judgement, BlameStatus]:
        """Return the current verdict, and whether the deployment explains a failure now."""
        if traffic := self._window.checks.delayed.get(readings.service):
            return self._delayed.update(readings, traffic, given, now_ms)
        is_idle = not (is_urgent or self._is_young) and self._last[1] is BlameStatus.CLEARED
        if is_idle and 0 <= now_ms - self._judged_ms < IDLE_INTERVAL_MS:
            return self._last
        around = survey(self._window, readings, kinds, now_ms)
        own = self._evidence.collect(readings, around, now_ms)
        if around.has_other_cause or around.may_have_other_cause:
            self._other_cause_ms = now_ms
        self._judged_ms = now_ms
        self._is_young = now_ms - readings.settled_ms < own.start_ms + YOUNG_MS
        has_other_cause = own.has_other_cause or self._has_other_cause
        found = judge(readings, replace(own, has_other_cause=has_other_cause), now_ms)
        if self._is_unproven(found, readings, own, given, now_ms):
            found = Judgement(ChangeVerdict.INCONCLUSIVE, Reason.NO_READINGS)
        if found.reason in LEAK_REASONS.values():
            self._last = leak_status(found, around)
        elif found.verdict is ChangeVerdict.UNHEALTHY:
            self._last = self._if_unhealthy(found, given, readings, own, now_ms)
        elif given is not None and given.reason in LEAK_REASONS.values() and readings.restarts:
            self._last = UNDECIDED  # A restart frees the resource, but the leak remains.
        else:
            self._last = self._if_not_unhealthy(found, given, around, now_ms)
        return self._last

    def _is_unproven(
        self,
        found: Judgement,
        readings: ChangeReadings,
        own: AgentEvidence,
        given: ChangeJudged | None,
        now_ms: int,
    ) -> bool:
        """Check whether a new verdict concerns a start that this agent missed, as after a reboot."""
        unwatched_ms = now_ms - self._window.watched_ms(now_ms) - readings.settled_ms
        return (
            found.reason in (Reason.NOT_STARTED, Reason.FAILED_CHECKS)
            and unwatched_ms > own.start_ms
            and not (own.has_crashed or any(it.after for it in readings.routes))
            and (given is None or given.verdict is not ChangeVerdict.UNHEALTHY)
        )

    def _if_unhealthy(
        self,
        found: Judgement,
        given: ChangeJudged | None,
        readings: ChangeReadings,
        own: AgentEvidence,
        now_ms: int,
    ) -> tuple[Judgement, BlameStatus]:
        earlier, age_ms = settled_verdict(given), now_ms - readings.settled_ms
        # The first requests for a route may come long after a deployment.
        if found.reason is Reason.ERRORS:
            is_in_time = earlier is not ChangeVerdict.HEALTHY or age_ms < TRAFFIC_WATCH_MS
        elif found.reason is Reason.WORK_STOPPED:  # An idle worker is healthy until a job arrives.
            is_in_time = self._is_young
        else:
            is_in_time = earlier is not ChangeVerdict.HEALTHY and self._is_young
        if not is_in_time and earlier is not ChangeVerdict.UNHEALTHY:
            return UNDECIDED
        excused_ms = self._other_cause_ms + OTHER_CAUSE_MS
        if now_ms < excused_ms:
            return Judgement(is_suspect=True), BlameStatus.SUSPECT
        is_new = found.reason is Reason.ERRORS and earlier is not ChangeVerdict.UNHEALTHY
        if is_new and not _fails_after(readings, own, self._other_cause_ms + PERIOD_MS):
            # Unrelated outages can add up to a rise on a rare route.
            is_due = now_ms < excused_ms + OTHER_CAUSE_MS
            return (Judgement(is_suspect=True), BlameStatus.SUSPECT) if is_due else UNDECIDED
        self._unhealthy_ms = self._unhealthy_ms or now_ms
        return found, BlameStatus.BLAMED

    def _if_not_unhealthy(
        self, found: Judgement, given: ChangeJudged | None, around: Surroundings, now_ms: int
    ) -> tuple[Judgement, BlameStatus]:
        earlier = settled_verdict(given)
        if settled_verdict(found) is ChangeVerdict.INCONCLUSIVE:
            is_retracted = (
                found.reason is Reason.OTHER_CAUSE and now_ms - self._unhealthy_ms < RETRACTION_MS
            )
            if earlier is ChangeVerdict.HEALTHY or (
                earlier is ChangeVerdict.UNHEALTHY and not is_retracted
            ):
                found = found._replace(verdict=None)
            elif found.is_excused and around.has_other_cause:
                self._has_other_cause = True
        is_open = earlier is ChangeVerdict.UNHEALTHY or (
            self._is_young and earlier is not ChangeVerdict.HEALTHY
        )
        return found, BlameStatus.SUSPECT if found.is_suspect and is_open else BlameStatus.CLEARED


def _fails_after(readings: ChangeReadings, own: AgentEvidence, since_ms: int) -> bool:
    routes = (*readings.routes, *own.calls, *own.probes)
    return any(it.failed and it.from_ms >= since_ms for route in routes for it in route.after)


def leak_status(leak: Judgement, around: Surroundings) -> tuple[Judgement, BlameStatus]:
    """Blame a leak only while its resource runs out, because until then it explains no failure."""
    has_run_out = any(LEAK_REASONS[it] is leak.reason for it in around.exhausted)
    return leak, BlameStatus.BLAMED if has_run_out else BlameStatus.CLEARED
