"""The remedy for a blocking database session, and for a client that uses up all connections. No I/O."""

from collections.abc import Iterator
from typing import NamedTuple

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.symptoms.call_graph import with_dependencies
from engine.consensus.state_machine import IncidentLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    CloseIdleConnections,
    GuardedAction,
    Hypothesis,
    ObjectRef,
    OutcomeKind,
    Repair,
    ServiceName,
    StopQuery,
)
from engine.observe.checks.datastores.connections import CONNECTIONS
from engine.observe.checks.datastores.fix_targets import MAX_CLOSED
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.model import SessionTarget
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

_Action = StopQuery | CloseIdleConnections


class _Reading(NamedTuple):
    """A critical finding about a session or a client."""

    finding: TrackedFinding
    target: SessionTarget

    @property
    def is_lock(self) -> bool:
        return self.finding.check.id == BLOCKED.id

    @property
    def queries(self) -> list[ObjectRef]:
        node = self.finding.recorded.object.node
        listed = self.target.transactions or self.target.queries
        return [ObjectRef(it.kind, it.name, node, it.started_ms) for it in listed]

    @property
    def ends_sessions(self) -> bool:
        """Whether ``queries`` lists idle transactions, which have no query to cancel."""
        return bool(self.target.transactions)

    def names(self, action: _Action) -> bool:
        """Check whether this reading is about the action's target, by its id and start time."""
        about = self.finding.recorded.object
        if isinstance(action, CloseIdleConnections):
            return not self.is_lock and action.client == about
        return action.session == about if self.is_lock else action.session in self.queries


class DatabaseRemedy(Remedy):
    """Cancels a query before it ends a session, and touches only the session or client at fault."""

    actions = (StopQuery, CloseIdleConnections)
    requirement = "that the session blocks others or holds the connections"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the actions for the sessions and clients at fault in the suspected database."""
        readings = _readings(hypothesis.service, view.window, view.now_ms)
        return [
            action
            for it in readings
            for action in _candidates(it)
            if self.assess(action, hypothesis, view) is AssessmentVerdict.ACCEPT
        ]

    def steps(self, action: Repair, view: IncidentView) -> tuple[Repair, ...]:
        """Stop several sessions of a client that uses up the connections, since one frees only one."""
        reading = reading_for(action, view.window, view.now_ms)
        if not isinstance(action, StopQuery) or reading is None or reading.is_lock:
            return (action,)
        queries = reading.queries[: view.state_machine.effective_policy.catalogue.max_actions]
        return tuple(StopQuery(action.service, it, reading.ends_sessions) for it in queries)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only the least destructive action on a target that this agent's readings blame."""
        if not isinstance(action, _Action) or hypothesis.service != action.service:
            return AssessmentVerdict.REJECT
        reading = reading_for(action, view.window, view.now_ms)
        if reading is None:
            is_known = _is_checked(action, view.window, view.now_ms)
            return AssessmentVerdict.REJECT if is_known else AssessmentVerdict.ABSTAIN
        target = reading.target
        if target.is_protected or not target.is_permitted or _is_wrong(action, reading, view):
            return AssessmentVerdict.REJECT
        return AssessmentVerdict.ABSTAIN if target.is_early else AssessmentVerdict.ACCEPT

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the target is no longer at fault, or the action no longer fits its state."""
        if not isinstance(action, _Action):
            return False
        reading = reading_for(action, window, now_ms)
        if reading is None:
            return _is_checked(action, window, now_ms)
        return reading.target.is_protected or _misjudges(action, reading)

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether a migration may still finish, or a client's connections are too new to close."""
        return any(
            it.target.is_early and not it.target.is_protected
            for service in with_dependencies((hypothesis.service,), view.window.manifest)
            for it in _readings(service, view.window, view.now_ms)
        )


def session_actions(
    service: ServiceName, window: SlidingWindow, now_ms: int
) -> list[GuardedAction]:
    """Return the actions on the unprotected sessions and clients that a check of ``service`` blames."""
    return [
        action
        for it in _readings(service, window, now_ms)
        if it.target.is_permitted and not it.target.is_protected
        for action in _candidates(it)
        if not _misjudges(action, it)
    ]


def reading_for(action: Repair, window: SlidingWindow, now_ms: int) -> _Reading | None:
    """Return the current critical reading about the session or client that ``action`` names."""
    if not isinstance(action, _Action):
        return None
    return next((it for it in _readings(action.service, window, now_ms) if it.names(action)), None)


def _readings(service: ServiceName, window: SlidingWindow, now_ms: int) -> list[_Reading]:
    """Return the readings about blockers or, since blocked queries use up connections, else about clients."""
    critical = [it for it in window.checks.critical(now_ms) if it.service == service]
    locks = [it for it in critical if it.check.id == BLOCKED.id]
    chosen = locks or [it for it in critical if it.check.id == CONNECTIONS.id]
    return [_Reading(it, it.session) for it in chosen if it.session is not None]


def _is_checked(action: _Action, window: SlidingWindow, now_ms: int) -> bool:
    check = BLOCKED if isinstance(action, StopQuery) else CONNECTIONS
    return window.checks.has_run(check.id, action.service, now_ms)


def _candidates(reading: _Reading) -> Iterator[_Action]:
    service, about, target = (
        reading.finding.service,
        reading.finding.recorded.object,
        reading.target,
    )
    if reading.is_lock:
        if target.is_active:
            yield StopQuery(service, about, has_writes=target.has_writes)
        yield StopQuery(service, about, end_session=True, has_writes=target.has_writes)
        return
    # The count includes the connections that become idle while the plan awaits approval.
    yield CloseIdleConnections(service, about, _max_count(reading))
    yield from (StopQuery(service, it, reading.ends_sessions) for it in reading.queries[:1])


def _max_count(reading: _Reading) -> int:
    return min(MAX_CLOSED, reading.finding.recorded.limit)


def _misjudges(action: _Action, reading: _Reading) -> bool:
    """Check whether the action hides writes, or would have no effect."""
    target = reading.target
    if isinstance(action, CloseIdleConnections):
        return target.idle_count <= len(target.queries)
    return reading.is_lock and (
        (target.has_writes and not action.has_writes)
        or not (action.end_session or target.is_active)
    )


def _is_wrong(action: _Action, reading: _Reading, view: IncidentView) -> bool:
    if _misjudges(action, reading):
        return True
    if isinstance(action, CloseIdleConnections):
        # A client that opens its connections again needs a person.
        was_closed = any(isinstance(it, CloseIdleConnections) for it in _executed(view.incident))
        return was_closed or action.max_count > _max_count(reading)
    was_cancelled = any(
        isinstance(it, StopQuery) and it.session == action.session
        for it in _executed(view.incident)
    )
    if not reading.is_lock:
        return action.end_session != reading.ends_sessions
    return action.end_session and reading.target.is_active and not was_cancelled


def _executed(incident: IncidentLifecycleState) -> Iterator[Repair]:
    """Yield the actions of the incident's earlier attempts that may have had an effect."""
    for attempt in incident.attempts[:-1]:
        for step, it in enumerate(attempt.certificate.plan.actions if attempt.certificate else ()):
            if attempt.outcomes.get(step) in (OutcomeKind.DONE, OutcomeKind.UNKNOWN):
                yield it
