"""Reports changes and verdicts to the ledger, and keeps an agent's suspicions up to date. No I/O."""

from collections.abc import Iterator

from msgspec.structs import replace

from engine.agents.diagnosis.scope import is_about_findings, scope_of
from engine.agents.planning.changes.delayed_watch import is_still_judged
from engine.agents.planning.changes.other_causes import survey
from engine.agents.planning.changes.watch import UNDECIDED, DeploymentWatch, leak_status
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.change_suspects import deployed_together, is_same_switch, unloaded_undo
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.rollouts import pending_step
from engine.consensus.state_machine.service_changes import needs_report
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES, AgreedChange
from engine.core.types import (
    AgentId,
    ChangeDeclared,
    ChangeInitiator,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    IncidentKey,
    Operation,
    RevertChange,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.changes.model import ChangeReadings, Resource
from engine.observe.changes.verdicts.blame import BlameStatus, Judgement, Suspicion, settled_verdict
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.changes.verdicts.leaks import judge_leak
from engine.observe.changes.verdicts.rules import UNDECIDED_AFTER_MS
from engine.observe.telemetry.sliding_window import SlidingWindow

INTERVAL_MS = 1_000
RESUBMIT_MS = 15_000
"""A submission that has not taken effect by then is repeated."""
MAX_OPERATIONS = 8
"""Limit for one step. A package upgrade may change every service."""
NOT_LOADED_AFTER_MS = 60_000
UNMEASURED_WATCH_MS = 600_000
"""How long an agent judges a change for which no machine has readings, such as a declared one."""
MIN_BASELINE_MS = 30_000
_HARMS_USERS = frozenset(
    {
        Reason.NOT_STARTED,
        Reason.PODS_FAIL,
        Reason.CRASHES,
        Reason.ERRORS,
        Reason.REJECTED,
        Reason.LATENCY,
        Reason.FAILED_CHECKS,
    }
)
_PROVISIONAL = (
    Reason.NOT_LOADED,
    Reason.NO_READINGS,
    Reason.UNCLEAR,
    Reason.TOO_LITTLE_TRAFFIC,
    Reason.POSSIBLE_LEAK,
)
"""Reasons that a later one in this list, or any other reason, replaces."""


class ChangeJudge:
    """Judges each deployment by its readings and by one agent's own telemetry.

    The ledger shows what this agent has already submitted, so a restart repeats nothing.
    """

    def __init__(
        self, agent: AgentId, state_machine: IncidentStateMachine, window: SlidingWindow
    ) -> None:
        """Start with no history. The caller keeps the state machine and the window up to date."""
        self._agent = agent
        self._state_machine = state_machine
        self._window = window
        self._watches: dict[Digest, DeploymentWatch] = {}
        self._sent_ms: dict[tuple[Digest, str], int] = {}
        self._ran_ms = -INTERVAL_MS
        self._agreed: dict[Digest, AgreedChange] = {}
        self._handled_in: dict[int, IncidentKey] = {}
        """The incident that had a plan for each requested undo, by the request's sequence number."""

    def due(self, now: Now) -> list[Operation]:
        """Update the suspicions in the window, and return the reports and verdicts to submit now."""
        state_machine, window = self._state_machine, self._window
        if 0 <= now.monotonic_ms - self._ran_ms < INTERVAL_MS:
            return []
        self._ran_ms, window.changes.is_judged = now.monotonic_ms, True
        self._agreed = {it.id: it for each in state_machine.service_changes.values() for it in each}
        self._sent_ms = {
            key: at_ms
            for key, at_ms in self._sent_ms.items()
            if now.monotonic_ms - at_ms < RESUBMIT_MS
        }
        self._track_requests()
        suspicions: dict[Digest, Suspicion] = {}
        newer: dict[str, Suspicion] = {}
        for readings in sorted(self._deployments(now.unix_ms), key=lambda it: -it.started_ms):
            found = self._suspicion(readings, newer.get(readings.service), now.unix_ms)
            if not readings.is_superseded and self._is_left_behind(found):
                found = found._replace(
                    blame_status=BlameStatus.BLAMED, needs_incident=True, is_left_behind=True
                )
            suspicions[readings.change] = found
            if window.changes.readings(readings.change) is not None:
                newer[readings.service] = found
        window.changes.suspicions = suspicions
        self._watches = {key: it for key, it in self._watches.items() if key in suspicions}
        operations: list[Operation] = []
        for key, operation in (*self._reports(), *self._verdicts(now.unix_ms)):
            if key not in self._sent_ms and len(operations) < MAX_OPERATIONS:
                self._sent_ms[key] = now.monotonic_ms
                operations.append(operation)
        return operations

    # --- Judging ----------------------------------------------------------------------------------

    def _deployments(self, now_ms: int) -> Iterator[ChangeReadings]:
        """Yield the machines' readings, and empty ones for each recent change that is only declared."""
        changes, measured = self._window.changes, set[Digest]()
        for change_id in changes.by_id:
            readings = changes.readings(change_id)
            if readings is not None and self._window.manifest.spec(readings.service) is not None:
                measured.update(readings.changes)
                yield readings
        for it in self._agreed.values():
            at_ms, age_ms = it.record.at_ms, now_ms - it.record.at_ms
            is_watched = self._window.watched_ms(now_ms) >= age_ms + MIN_BASELINE_MS
            is_declared = isinstance(it.record, ChangeDeclared) and it.id not in measured
            if is_declared and is_watched and 0 <= age_ms < UNMEASURED_WATCH_MS:
                yield ChangeReadings(
                    change=it.id,
                    service=it.record.service,
                    started_ms=at_ms,
                    settled_ms=at_ms,
                    until_ms=now_ms,
                )

    def _record(self, change: Digest) -> ChangeObserved | ChangeDeclared | None:
        found = self._window.changes.by_id.get(change) or self._agreed.get(change)
        return found.record if found is not None else None

    def _suspicion(
        self, readings: ChangeReadings, newer: Suspicion | None, now_ms: int
    ) -> Suspicion:
        service = ServiceName(readings.service)
        records = {it: record for it in readings.changes if (record := self._record(it))}
        kinds = tuple(it.kind for it in records.values())
        if is_undo := any(map(_is_own, records.values())):
            # An undo adds no code, and its baseline is the usage of the broken release.
            memory = replace(readings.memory_after, growth=0)
            readings = replace(readings, memory_after=memory, handles={})
        earlier = self._window.changes.suspicions.get(readings.change)
        is_reverted = any(self._agreed[it].reverted_by for it in records if it in self._agreed)
        if earlier is not None and self._is_being_undone(readings.change):
            # A half-restored service says nothing about the change.
            judgement, blame_status = earlier.judgement, earlier.blame_status
        elif readings.is_superseded and not is_still_judged(self._window, readings):
            judgement, blame_status = self._judge_superseded(readings, kinds, newer, now_ms)
        elif is_reverted:
            # The ledger can show the undo before the readings do, which then measure the old version.
            judgement, blame_status = UNDECIDED
        else:
            judgement, blame_status = self._judge_current(readings, kinds, now_ms)
        if is_reverted or is_undo:
            blame_status = BlameStatus.CLEARED
        is_requested = not (is_reverted or readings.is_superseded) and any(
            self._is_requested(self._agreed[it]) for it in records if it in self._agreed
        )
        given = self._given(readings.change)
        # The ledger's reason bridges the moments in which a weak rise is not quite proven.
        reason = judgement.reason if blame_status is BlameStatus.BLAMED else given and given.reason
        harms_users = reason in _HARMS_USERS and (
            bool(readings.routes)
            or self._state_machine.manifest.is_server(service)
            or reason == Reason.ERRORS
        )
        main = self._window.changes.by_id.get(readings.change)
        return Suspicion(
            service,
            tuple(records),
            kinds,
            readings.started_ms,
            BlameStatus.BLAMED if is_requested else blame_status,
            judgement,
            version=f"{main.name} {main.new_version}"
            if main and main.new_version and kinds[0] is ChangeKind.RELEASE
            else "",
            is_requested=is_requested,
            needs_incident=is_requested
            or (
                blame_status is not BlameStatus.CLEARED
                and harms_users
                and not readings.is_superseded
            ),
            has_incident=self._has_incident(service, is_requested=is_requested),
        )

    def _is_left_behind(self, deployment: Suspicion) -> bool:
        """Check whether a plan, which has few actions, has moved a service's link without restarting it."""
        window, service = self._window, deployment.service
        if unloaded_undo(window, service) is None:
            return False
        spec, status = window.manifest.spec(service), window.status(service)
        reverted = {key for key, it in self._agreed.items() if it.reverted_by}
        if not (spec and status and status.alive) or spec.job or deployment.changes[0] in reverted:
            return False
        return any(
            it.changes[0] in reverted
            and is_same_switch(window, it, deployment)
            and not self._is_being_undone(it.changes[0])
            for it in deployed_together(window, deployment)
        )

    def _is_being_undone(self, change: Digest) -> bool:
        """Check whether the actuator may have begun to revert ``change`` in a plan that has not finished."""
        for incident in self._state_machine.open_incidents:
            live, pending = incident.attempt.live, pending_step(self._state_machine, incident)
            if live is None or incident.status is not IncidentStatus.CERTIFIED:
                continue
            begun = live.plan.actions[: pending.step + pending.is_cleared if pending else None]
            if any(isinstance(it, RevertChange) and it.change == change for it in begun):
                return True
        return False

    def _judge_current(
        self, readings: ChangeReadings, kinds: tuple[ChangeKind, ...], now_ms: int
    ) -> tuple[Judgement, BlameStatus]:
        window, given = self._window, self._given(readings.change)
        watch = self._watch(readings, given)
        is_measured = window.changes.readings(readings.change) is not None
        is_blind = is_measured and not window.changes.is_current(readings.service, now_ms)
        if is_blind or window.is_stale(now_ms) or window.watched_ms(now_ms) < MIN_BASELINE_MS // 2:
            return UNDECIDED
        is_urgent = bool(self._state_machine.open_incidents)
        return watch.update(readings, kinds, given, now_ms, is_urgent=is_urgent)

    def _judge_superseded(
        self,
        readings: ChangeReadings,
        kinds: tuple[ChangeKind, ...],
        newer: Suspicion | None,
        now_ms: int,
    ) -> tuple[Judgement, BlameStatus]:
        """Keep a deployment's verdict. It stays blamed while a later change has not ended its failure."""
        given = self._given(readings.change)
        self._watches.pop(readings.change, None)
        is_leaking = judge_leak(readings, tuple(Resource)) is not None
        if is_leaking and self._is_live_release(readings.change, readings.service):
            around = survey(self._window, readings, kinds, now_ms)
            if leak := judge_leak(readings, around.running_out):
                return leak_status(leak, around)
        if given is None:
            return Judgement(ChangeVerdict.INCONCLUSIVE, Reason.SUPERSEDED), BlameStatus.CLEARED
        record, state = self._record(readings.change), self._window.changes.state(readings.service)
        is_in_effect = isinstance(record, ChangeObserved) and state and state.current != record.old
        if given.verdict is not ChangeVerdict.UNHEALTHY or newer is None or not is_in_effect:
            return UNDECIDED
        if any(_is_own(self._record(it)) for it in newer.changes):
            return UNDECIDED
        if newer.judgement.reason is Reason.FAILED_BEFORE:
            return Judgement(), BlameStatus.BLAMED
        return UNDECIDED

    def _is_live_release(self, change: Digest, service: str) -> bool:
        releases = [
            it for it in self._window.changes.of(service) if it.record.kind is ChangeKind.RELEASE
        ]
        return bool(releases) and releases[-1] is self._window.changes.by_id.get(change)

    def _watch(self, readings: ChangeReadings, given: ChangeJudged | None) -> DeploymentWatch:
        if readings.change not in self._watches:
            records = [it for it in map(self._record, readings.changes) if it is not None]
            made_ms = max((it.at_ms for it in records), default=readings.started_ms)
            self._watches[readings.change] = DeploymentWatch(self._window, readings, made_ms, given)
        return self._watches[readings.change]

    def _given(self, change: Digest) -> ChangeJudged | None:
        """Return this agent's newest verdict on a change, as the ledger has it."""
        agreed = self._agreed.get(change)
        return agreed.judgements.get(self._agent) if agreed is not None else None

    def _track_requests(self) -> None:
        """Remember the incident whose plan carries out each requested undo."""
        requests = {id_: at for id_, it in self._agreed.items() if (at := it.revert_requested_at)}
        self._handled_in = {
            at: it for at, it in self._handled_in.items() if at in requests.values()
        }
        for it in self._state_machine.open_incidents if requests else ():
            live = it.attempt.live if it.status.is_automatic else None
            for action in live.plan.actions if live else ():
                if isinstance(action, RevertChange) and action.change in requests:
                    self._handled_in[requests[action.change]] = it.key

    def _is_requested(self, change: AgreedChange) -> bool:
        """Check for a request to undo a change, whatever its verdict, which no incident has dealt with."""
        revert_requested_at, service = change.revert_requested_at, change.record.service
        if not revert_requested_at:
            return False
        signal = SignalId(service, SignalKind.RELEASE)
        return not any(
            it.key == self._handled_in.get(revert_requested_at)
            or (
                it.opened_at >= revert_requested_at
                and any(each.signal == signal for each in it.anomalies)
            )
            for it in self._state_machine.incidents.values()
            if it.closed_at or it.status in OPERATOR_OWNED_STATUSES
        )

    def _has_incident(self, service: ServiceName, *, is_requested: bool) -> bool:
        """Check whether an open incident covers ``service``. A request needs one that can still act."""
        return any(
            service in scope_of(it, self._state_machine.manifest).shows_at
            for it in self._state_machine.open_incidents
            if it.status is not IncidentStatus.CLAIMED
            and not (
                it.status in OPERATOR_OWNED_STATUSES and (is_requested or is_about_findings(it))
            )
        )

    # --- Submitting -------------------------------------------------------------------------------

    def _reports(self) -> Iterator[tuple[tuple[Digest, str], Operation]]:
        for change_id, change in self._window.changes.by_id.items():
            record = change.record
            if change_id in self._agreed or not isinstance(record, ChangeObserved):
                continue
            if needs_report(self._state_machine, self._agent, record):
                yield (change_id, ""), record

    def _verdicts(self, now_ms: int) -> Iterator[tuple[tuple[Digest, str], Operation]]:
        """Yield the verdicts that differ from this agent's last ones. New figures alone do not count."""
        suspicions = self._window.changes.suspicions.values()
        judged = {change: it.judgement for it in suspicions for change in it.changes}
        for change_id, change in self._agreed.items():
            found = judged.get(change_id) or self._unmeasured(change, now_ms)
            if (
                found.verdict
                and found.reason
                and _is_news(found, change.judgements.get(self._agent))
            ):
                verdict = ChangeJudged(change_id, found.verdict, found.figures, found.reason.value)
                yield (change_id, found.reason.value), verdict

    def _unmeasured(self, change: AgreedChange, now_ms: int) -> Judgement:
        """Return the verdict on a change that has no readings, unless it is too early or this agent has given one."""
        known = self._window.changes.by_id.get(change.id)
        if self._agent in change.judgements or self._window.watched_ms(now_ms) < MIN_BASELINE_MS:
            return Judgement()
        is_unloaded = known is not None and not known.loaded_ms
        age_ms = now_ms - max(change.record.at_ms, known.loaded_ms if known else 0)
        if age_ms < (NOT_LOADED_AFTER_MS if is_unloaded else UNDECIDED_AFTER_MS):
            return Judgement()
        return Judgement(
            ChangeVerdict.INCONCLUSIVE, Reason.NOT_LOADED if is_unloaded else Reason.NO_READINGS
        )


def _is_news(found: Judgement, given: ChangeJudged | None) -> bool:
    """Check whether a verdict should replace the ``given`` one. A wavering reason must not fill the ledger."""
    if given is None or given.verdict is not found.verdict:
        return True
    if settled_verdict(given) is not settled_verdict(found):
        return True
    order = [*_PROVISIONAL, found.reason]
    return given.reason in _PROVISIONAL and order.index(found.reason) > order.index(
        Reason(given.reason)
    )


def _is_own(record: ChangeObserved | ChangeDeclared | None) -> bool:
    """Check whether Incident Commander made a change, which it never blames or reverts."""
    return isinstance(record, ChangeObserved) and record.by is ChangeInitiator.SWARM
