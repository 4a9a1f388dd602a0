"""One agent's judgement of a change to a service in a cloud. No I/O."""

from engine.agents.symptoms.call_graph import with_dependencies
from engine.core.types import ChangeJudged, ChangeVerdict, ServiceName
from engine.observe.changes.model import Change, ChangeReadings
from engine.observe.changes.verdicts.blame import BlameStatus, Judgement, settled_verdict
from engine.observe.changes.verdicts.delayed import POLL_MS, DelayedEvidence, judge_delayed
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow


class DelayedWatch:
    """Judges one change by the findings whose walks have ended at its parts."""

    def __init__(self, window: SlidingWindow, given: ChangeJudged | None) -> None:
        self._window = window
        self._failed_before = given is not None and given.reason == Reason.FAILED_BEFORE

    def update(
        self,
        readings: ChangeReadings,
        traffic: DelayedTraffic,
        given: ChangeJudged | None,
        now_ms: int,
    ) -> tuple[Judgement, BlameStatus]:
        """Return the current verdict, and whether the change explains a failure now."""
        earlier, evidence = settled_verdict(given), self._evidence(readings, now_ms)
        if earlier is ChangeVerdict.HEALTHY and not evidence.is_confirmed:
            return Judgement(), BlameStatus.CLEARED
        found = judge_delayed(readings.started_ms, traffic, evidence, now_ms)
        if found.verdict is ChangeVerdict.UNHEALTHY:
            return found, BlameStatus.BLAMED if evidence.is_critical else BlameStatus.CLEARED
        is_final = earlier in (ChangeVerdict.HEALTHY, ChangeVerdict.UNHEALTHY)
        return Judgement() if is_final else found, BlameStatus.CLEARED

    def _evidence(self, readings: ChangeReadings, now_ms: int) -> DelayedEvidence:
        window, service = self._window, ServiceName(readings.service)
        names = {it.name for it in map(window.changes.by_id.get, readings.changes) if it}
        findings, needed = (
            window.checks.current(now_ms),
            with_dependencies((service,), window.manifest),
        )
        own = [it for it in findings if it.is_critical and service in _services(it)]
        blaming = [
            (it, cause)
            for it in findings
            if (cause := it.walked_cause) and cause.services[:1] == (service,)
            if not names.isdisjoint(cause.parts)
        ]
        self._failed_before |= any(it.onset_ms < readings.started_ms - POLL_MS for it in own)
        others, callers = _other_changes(window, readings), window.manifest.callers_of(service)
        return DelayedEvidence(
            blamed_ms=min((it.onset_ms for it, _ in blaming), default=0),
            is_confirmed=any(cause.is_confirmed for _, cause in blaming),
            is_critical=any(it.is_critical for it, _ in blaming),
            failed_before=self._failed_before,
            has_other_cause=any(
                it.is_critical
                and it.is_cause
                and not it.check.is_reproduced
                and it.service in needed
                for it in findings
            ),
            # A function that returns an error page fails only in the metrics of its API.
            is_failing=bool(own)
            or any(it.is_critical and it.service in callers for it in findings),
            previous_ms=max(
                (it.record.at_ms for it in others if it.record.at_ms < readings.started_ms),
                default=0,
            ),
        )


def is_still_judged(window: SlidingWindow, readings: ChangeReadings) -> bool:
    """Check for a change in a cloud whose own parts have not changed again.

    Its verdict takes minutes, in which a pipeline often changes a role or a count too.
    """
    return readings.service in window.checks.delayed and all(
        it.record.at_ms < readings.started_ms for it in _other_changes(window, readings)
    )


def _other_changes(window: SlidingWindow, readings: ChangeReadings) -> list[Change]:
    own = list(filter(None, map(window.changes.by_id.get, readings.changes)))
    names = {it.name for it in own}
    return [it for it in window.changes.of(readings.service) if it.name in names and it not in own]


def _services(finding: TrackedFinding) -> tuple[str, ...]:
    return (finding.service, *(finding.walked_cause.services if finding.walked_cause else ()))
