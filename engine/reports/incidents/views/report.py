"""Compares what the swarm would have done in each incident with what actually happened. No I/O.

The incidents come from the ledger. Restarts by others are not in the ledger, so they come from the
process changes that the engine recorded.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.consensus.state_machine.attributes import has_recovery_status
from engine.consensus.state_machine.entry_times import Timestamp
from engine.consensus.state_machine.recovery_status import RecoveryStatus
from engine.consensus.state_machine.state import IncidentLifecycleState, ProposalState
from engine.consensus.state_machine.voting import has_passed
from engine.core.types import AutomationFrozen, AutomationUnfrozen, IncidentKey, Repair, RollBack
from engine.outputs.summary.actions import completed_actions, failed_actions
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.commands import describe_proposed_fix, proposal_to_show
from engine.reports.incidents.views.incident import title_of
from engine.reports.incidents.views.operation_text import describe
from engine.stream.state import UNVERIFIED_STATUS

MAX_OPERATOR_NOTES = 8
"""Maximum number of operator commands and notes kept per incident."""
_PLANNED = frozenset({"observed", "awaiting approval", "decided"})
"""The event kinds after which the swarm has settled on a plan."""


class ProcessChange(NamedTuple):
    """An observed change of a service's process or release."""

    seen_ms: int
    """When the change was observed, in Unix milliseconds."""
    service: str
    pid: int
    release: str


class IncidentReportRow(msgspec.Struct):
    """One incident in the report that compares the swarm's plans with what actually happened."""

    key: IncidentKey
    opened_ms: int
    title: str = ""
    status: IncidentStatus = IncidentStatus.CLAIMED
    closed_ms: int = 0
    """When the incident closed, or 0 while it is open."""
    planned_ms: int = 0
    """When the swarm settled on a plan, or 0 if it never did."""
    plan: str = ""
    """A description of the plan, with its command and the swarm's confidence."""
    actions: tuple[Repair, ...] = ()
    done: bool = False
    """Whether the swarm itself has acted."""
    own_pids: frozenset[int] = frozenset()
    """The IDs of the processes that the swarm started."""
    notes: tuple[str, ...] = msgspec.field(name="said", default=())
    """The operators' notes and commands during the incident."""
    failed: bool = False
    """Whether the swarm tried to act and failed."""
    times_observed: bool = True
    """Whether the agents recorded its times. Otherwise they are the engine's times of receipt."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""

    @property
    def shown_status(self) -> str:
        """The status for people, in which an unverified closure is not a resolution."""
        return UNVERIFIED_STATUS if self.is_unverified else self.status

    @property
    def fits(self) -> bool | None:
        """Whether the swarm's own fix resolved the incident. None if it did not act or the result is unknown."""
        if not self.done or not self.closed_ms or self.is_unverified:
            return None
        return self.status is IncidentStatus.RECOVERED


class IncidentReportBuilder:
    """Builds one report row per incident while the ledger is replayed."""

    def __init__(
        self, state_machine: IncidentStateMachine, resources: Mapping[str, Binding]
    ) -> None:
        """Store the state machine to follow, and the source of the commands that each plan would run."""
        self._state_machine = state_machine
        self._resources = resources
        self.found: dict[IncidentKey, IncidentReportRow] = {}

    def ordered(self, events: Iterable[StateEvent], received_ms: int) -> None:
        """Update the report rows with the state machine events of the next ledger entry."""
        for it in events:
            if (
                isinstance(it.operation, AutomationFrozen | AutomationUnfrozen)
                and it.kind != "ignored"
            ):
                for held in self._state_machine.open_incidents:
                    self._update_row(self.found.get(held.key), it)
            incident = self._state_machine.incidents.get(it.incident) if it.incident else None
            if incident is None or it.kind in ("ignored", "probe-summary", "impact-measured"):
                continue
            account = self.found.get(incident.key)
            if account is None:
                account = self.found[incident.key] = IncidentReportRow(incident.key, received_ms)
            self._apply_event(account, incident, it, received_ms)
            account.is_unverified = incident.status.is_closed and has_recovery_status(
                self._state_machine, incident.key, RecoveryStatus.UNVERIFIED
            )
        for incident in self._state_machine.open_incidents:
            self._see(self.found.get(incident.key), incident)

    def take(self, events: Sequence[StateEvent], time: Timestamp) -> None:
        """Update the report rows with the events of the next ledger entry, recorded at ``time``.

        If the system clock jumped before that entry, the times of open incidents are first shifted to match.
        """
        if time.step_ms:
            for account in (it for it in self.found.values() if not it.closed_ms):
                account.opened_ms += time.step_ms
                account.planned_ms += time.step_ms if account.planned_ms else 0
        self.ordered(events, time.at_ms)
        for it in events:
            if (
                it.kind in ("opened", "incident-declared", "closed")
                and it.incident
                and it.incident in self.found
            ):
                self.found[it.incident].times_observed &= time.is_observed

    def since(self, since_ms: int) -> list[IncidentReportRow]:
        """Return the incidents that were open after ``since_ms`` and that more than one agent observed."""
        unseen = (IncidentStatus.CLAIMED, IncidentStatus.UNFOUNDED)
        return [
            it
            for it in self.found.values()
            if (not it.closed_ms or it.closed_ms >= since_ms) and it.status not in unseen
        ]

    def _apply_event(
        self,
        account: IncidentReportRow,
        incident: IncidentLifecycleState,
        it: StateEvent,
        at_ms: int,
    ) -> None:
        self._see(account, incident)
        if it.kind == "closed":
            account.closed_ms = max(account.opened_ms, at_ms)
        chosen = proposal_to_show(incident, self._state_machine)
        if chosen is not None and (it.kind in _PLANNED or self._is_carried(chosen, it)):
            account.planned_ms = account.planned_ms or at_ms
            account.actions = chosen.plan.actions
            account.plan = describe_proposed_fix(incident, self._state_machine, self._resources)
        self._update_row(account, it)

    def _is_carried(self, chosen: ProposalState, it: StateEvent) -> bool:
        """Check whether the event is an agent's vote, and the given proposed fix now has enough votes.

        A freeze of automation delays the decision, but voting continues during it.
        """
        return it.kind == "assessed" and has_passed(chosen, self._state_machine.genesis)

    def _update_row(self, account: IncidentReportRow | None, it: StateEvent) -> None:
        is_order = it.author in self._state_machine.genesis.operators
        if account is not None and it.operation is not None and is_order:
            verb = (
                "reported that"
                if isinstance(it.operation, AutomationFrozen | AutomationUnfrozen)
                else it.kind
            )
            words = f"{it.author}: {verb} {describe(it.operation)}".rstrip()
            account.notes = (*account.notes, words)[-MAX_OPERATOR_NOTES:]

    def _see(self, account: IncidentReportRow | None, incident: IncidentLifecycleState) -> None:
        if account is None:
            return
        account.status, account.title = incident.status, title_of(incident, self._state_machine)
        account.done = any(map(completed_actions, incident.attempts))
        account.failed = not account.done and any(map(failed_actions, incident.attempts))
        account.own_pids = frozenset(
            process_instance.pid
            for attempt in incident.attempts
            for process_instance in attempt.process_instances.values()
        )


# --- What actually happened -----------------------------------------------------------------------


class ActualOutcome(NamedTuple):
    """What happened to the services during an incident, and whether it matches the swarm's plan."""

    words: tuple[str, ...]
    fits: bool | None
    """Whether it matches the plan. None if that is unknown."""


def actual_outcome(
    account: IncidentReportRow,
    runs: Sequence[ProcessChange],
    now_ms: int,
    ours: Collection[int] = (),
) -> ActualOutcome:
    """Return the restarts and releases made outside the swarm during an incident.

    Also return whether they match the swarm's plan. They are taken from the services' recorded
    process changes, leaving out the processes that the swarm itself started in any incident.
    """
    until_ms = account.closed_ms or now_ms
    before = {it.service: it for it in runs if it.seen_ms <= account.opened_ms}
    words, changed = [], dict[str, tuple[ProcessChange, ProcessChange]]()
    known = dict(before)
    for run in runs:
        old = known.get(run.service)
        if not account.opened_ms < run.seen_ms <= until_ms or old is None:
            continue
        known[run.service] = run
        if run.pid in account.own_pids:
            continue
        changed[run.service] = (before[run.service], run)
        what = "was restarted"
        if run.release != old.release:
            what = f"went from release {old.release} to {run.release}"
        if run.pid not in ours:
            words.append(f"{run.service} {what}, not by the agents")
    if account.done or account.failed or not account.actions:
        return ActualOutcome(tuple(words), account.fits)
    if any(action.service not in before for action in account.actions):
        return ActualOutcome(
            (*words, "unknown: the processes of the affected services were not observed"), None
        )
    if not account.closed_ms:
        return ActualOutcome(tuple(words), None)
    fits = all(_is_done_by(action, changed.get(action.service)) for action in account.actions)
    return ActualOutcome(tuple(words) if changed else ("no service was restarted",), fits)


def _is_done_by(action: Repair, change: tuple[ProcessChange, ProcessChange] | None) -> bool:
    """Check whether the observed ``change`` is what ``action`` would have caused."""
    if change is None:
        return False
    before, after = change
    if isinstance(action, RollBack):
        return after.release == action.to_release
    return tag_of(action) == "restart-service" and after.release == before.release


class PlanAccuracy(msgspec.Struct):
    """Counts of how often one kind of planned fix for a service matched what really resolved incidents."""

    fits: int = 0
    fails: int = 0
    unknown: int = 0


def tally_plan_accuracy(
    outcomes: Iterable[tuple[IncidentReportRow, ActualOutcome]],
) -> dict[tuple[str, str], PlanAccuracy]:
    """Count how often the swarm's plan was right, by service and kind of fix."""
    found: dict[tuple[str, str], PlanAccuracy] = {}
    for account, other in outcomes:
        for action in account.actions:
            fit = found.setdefault((action.service, tag_of(action)), PlanAccuracy())
            if other.fits is None:
                fit.unknown += 1
            elif other.fits:
                fit.fits += 1
            else:
                fit.fails += 1
    return dict(sorted(found.items()))
