"""State transitions for the changes of services, their verdicts and their reverts, with queries."""

from collections import Counter
from collections.abc import Collection, Iterable
from statistics import median_high

from engine.consensus.cluster.action_guards import are_valid_risks
from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.service_lifecycle import is_executor_of
from engine.consensus.state_machine.state import AgreedChange, StateEvent
from engine.core.codec import digest_of, encode
from engine.core.types import (
    AuthorId,
    ChangeDeclared,
    ChangeInitiator,
    ChangeJudged,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    Figure,
    IncidentKey,
    RedeployRelease,
    RemediationPlan,
    RevertChange,
    RevertRequested,
    RollBack,
    ServiceName,
)
from engine.observe.changes.model import change_id
from engine.observe.fleet.finding_refs import (
    is_digest,
    is_plain_name,
    is_valid_object,
    is_valid_time,
)

RELEASE_LAG_MS = 10_000
"""How long after the start of its first process a release may be dated."""
POD_TEMPLATE = (("kubernetes", "template"), ("kubernetes", "environment"))
"""The parts besides the image that a rollback of a Kubernetes workload restores."""
MAX_OBSERVED_PER_SERVICE = 32
MAX_DECLARED_PER_OPERATOR = 16
"""Number of changes kept for each service and operator. They never evict an observed change."""
MAX_UNCONFIRMED_CHANGES = 256
"""Number of unconfirmed reports kept for each agent. Beyond that, its oldest is dropped."""
CHANGE_EVENTS = frozenset({"change-recorded", "change-verdict", "change-updated"})
"""The kinds of event whose note is the id of a change, in hexadecimal."""
_PRECEDENCE = (ChangeVerdict.UNHEALTHY, ChangeVerdict.HEALTHY, ChangeVerdict.INCONCLUSIVE)


# --- queries --------------------------------------------------------------------------------------


def find_change(state: MachineState, change: Digest) -> AgreedChange | None:
    """Return the recorded change with the given id, or None."""
    every = (it for changes in state.service_changes.values() for it in changes)
    return next((it for it in every if it.id == change), None)


def last_healthy_change(state: MachineState, service: ServiceName) -> AgreedChange | None:
    """Return the service's newest observed change that was judged healthy and not reverted."""
    for change in reversed(_observed(state, service)):
        if change.verdict is ChangeVerdict.HEALTHY and change.reverted_by is None:
            return change
    return None


def needs_report(state: MachineState, author: AuthorId, record: ChangeObserved) -> bool:
    """Check whether the state machine would count a report of ``record`` by ``author``."""
    return not _report_rejection_reason(state, author, record)


def updated_changes(state: MachineState, events: Iterable[StateEvent]) -> list[AgreedChange]:
    """Return the changes that ``events`` recorded, or whose verdict, figures or revert they updated."""
    ids = dict.fromkeys(it.note for it in events if it.kind in CHANGE_EVENTS)
    found = (find_change(state, Digest(bytes.fromhex(it))) for it in ids)
    return [it for it in found if it is not None]


# --- recording ------------------------------------------------------------------------------------


def apply_observed_change(state: MachineState, operation: ChangeObserved) -> None:
    """Count a report of a change. f+1 agents, or the service's own node, get the change recorded."""
    reason = _report_rejection_reason(state, state.author, operation)
    if reason:
        raise OperationIgnored(reason)
    is_node = is_executor_of(state, operation.service)
    if not is_node and author_kind_of(state.author, state.genesis) is AuthorKind.EXECUTOR:
        raise OperationIgnored("the service is not on this executor's node")
    change = _report_key(operation)
    reporters = state.change_reports.get(change, set()) | {state.author}
    if not (is_node or state.includes_honest_agent(reporters)):
        own = [key for key, who in state.change_reports.items() if state.author in who]
        if len(own) >= MAX_UNCONFIRMED_CHANGES:
            _withdraw_report(state, own[0], state.author)
        state.change_reports[change] = reporters
        return
    state.change_reports.pop(change, None)
    _record(state, AgreedChange(change_id(operation), operation, reporters, state.sequence_number))
    if len(_observed(state, operation.service)) > MAX_OBSERVED_PER_SERVICE:
        state.service_changes[operation.service].remove(_next_evicted(state, operation.service))


def apply_declared_change(state: MachineState, operation: ChangeDeclared) -> None:
    """Record a change that an operator declares, such as a feature flag."""
    if state.manifest.spec(operation.service) is None:
        raise OperationIgnored("the service is not monitored")
    if not (operation.name and operation.name.isprintable() and is_valid_time(operation.at_ms)):
        raise OperationIgnored("the change has an invalid name or time")
    change = change_id(operation)
    if find_change(state, change) is not None:
        raise OperationIgnored("this change is already recorded")
    changes = state.service_changes.get(operation.service, [])
    own = [
        it
        for it in changes
        if isinstance(it.record, ChangeDeclared) and state.author in it.reporters
    ]
    if len(own) >= MAX_DECLARED_PER_OPERATOR:
        changes.remove(own[0])
    _record(state, AgreedChange(change, operation, {state.author}, state.sequence_number))


def _report_rejection_reason(state: MachineState, author: AuthorId, record: ChangeObserved) -> str:
    if state.manifest.spec(record.service) is None:
        return "the service is not monitored"
    states_are_valid = all(not it or is_digest(it) for it in (record.old, record.new))
    if not (states_are_valid and is_valid_object(record.object) and is_valid_time(record.at_ms)):
        return "the change has an invalid name, digest or time"
    if not are_valid_risks(record.undo_risks):
        return "the change has invalid risks"
    observed, change = _observed(state, record.service), change_id(record)
    if any(it.id == change for it in observed):
        return "this change is already recorded"
    if (
        len(observed) >= MAX_OBSERVED_PER_SERVICE
        and record.at_ms <= _next_evicted(state, record.service).record.at_ms
    ):
        return "the change is older than the changes that are kept"
    if author in state.change_reports.get(_report_key(record), ()):
        return "this agent has already reported this"
    return ""


def _report_key(record: ChangeObserved) -> Digest:
    """Return the digest of all fields, so that reports count together only if their risks agree too."""
    return digest_of("change", encode(record))


def _record(state: MachineState, change: AgreedChange) -> None:
    changes = state.service_changes.setdefault(change.record.service, [])
    changes.append(change)
    changes.sort(key=lambda it: it.record.at_ms)
    state.emit("change-recorded", note=change.id.hex())


def _observed(state: MachineState, service: ServiceName) -> list[AgreedChange]:
    changes = state.service_changes.get(service, ())
    return [it for it in changes if isinstance(it.record, ChangeObserved)]


def _next_evicted(state: MachineState, service: ServiceName) -> AgreedChange:
    """Return the oldest observed change other than the last healthy one, which a revert needs."""
    kept = last_healthy_change(state, service)
    return next(it for it in _observed(state, service) if it is not kept)


def _withdraw_report(state: MachineState, change: Digest, agent: AuthorId) -> None:
    state.change_reports[change].discard(agent)
    if not state.change_reports[change]:
        del state.change_reports[change]


# --- verdicts -------------------------------------------------------------------------------------


def apply_change_verdict(state: MachineState, operation: ChangeJudged) -> None:
    """Count an agent's verdict on a change, which replaces that agent's earlier verdict.

    The agreed verdict stays until another one has f+1 agents. Among several such verdicts,
    "unhealthy" comes first and "inconclusive" last.
    """
    change = _require_change(state, operation.change)
    figures = operation.figures
    names = (operation.reason, *(name for it in figures for name in (it.metric, it.about)))
    if not all(map(is_plain_name, names)) or any(it.samples < 0 for it in figures):
        raise OperationIgnored("the verdict has an invalid reason or figure")
    if change.judgements.get(state.author) == operation:
        raise OperationIgnored("this agent has already reported this")
    change.judgements[state.author] = operation
    for verdict in _PRECEDENCE:
        supporters = {who: it for who, it in change.judgements.items() if it.verdict is verdict}
        if state.includes_honest_agent(supporters):
            _agree(state, change, verdict, supporters)
            return


def _agree(
    state: MachineState,
    change: AgreedChange,
    verdict: ChangeVerdict,
    supporters: dict[AuthorId, ChangeJudged],
) -> None:
    before = (change.reason, change.figures)
    change.reason = Counter(it.reason for it in supporters.values()).most_common(1)[0][0]
    change.figures = _median_figures(state, supporters)
    if change.verdict is not verdict:
        change.verdict, change.judged_at = verdict, state.sequence_number
        state.emit("change-verdict", note=change.id.hex())
    elif (change.reason, change.figures) != before:
        state.emit("change-updated", note=change.id.hex())


def _median_figures(
    state: MachineState, supporters: dict[AuthorId, ChangeJudged]
) -> tuple[Figure, ...]:
    """Return the median of each comparison that f+1 of the agents report. Each agent counts once."""
    reports: dict[tuple[str, str], dict[AuthorId, Figure]] = {}
    for agent, judged in supporters.items():
        for figure in judged.figures:
            reports.setdefault((figure.metric, figure.about), {}).setdefault(agent, figure)
    return tuple(
        Figure(
            metric,
            before=median_high(it.before for it in by_agent.values()),
            after=median_high(it.after for it in by_agent.values()),
            samples=median_high(it.samples for it in by_agent.values()),
            about=about,
        )
        for (metric, about), by_agent in reports.items()
        if state.includes_honest_agent(by_agent)
    )


# --- reverts --------------------------------------------------------------------------------------


def apply_revert_request(state: MachineState, operation: RevertRequested) -> None:
    """Record an operator's request to revert a change. A repeated request asks for another try."""
    change = _require_change(state, operation.change)
    if _transition(change) is None:
        raise OperationIgnored("this change cannot be reverted automatically")
    if change.reverted_by is not None:
        raise OperationIgnored("this change is already reverted")
    change.revert_requested_by = state.author
    change.revert_requested_at = state.sequence_number
    state.emit("change-updated", note=change.id.hex())


def require_consistent_reverts(state: MachineState, plan: RemediationPlan) -> None:
    """Reject a plan that reverts a declared change, or omits a migration, a secret or a risk."""
    for action in plan.actions:
        if not isinstance(action, RevertChange) or not (found := find_change(state, action.change)):
            continue
        if isinstance(found.record, ChangeDeclared):
            raise OperationIgnored("the plan reverts a change that was only declared")
        if found.record.has_migration and not action.has_migration:
            raise OperationIgnored("the plan omits that the change came with a migration")
        undone = [it.record for it in (found, *changes_reverted_by(state, action))]
        if not action.restores_secret and any(
            isinstance(it, ChangeObserved) and it.replaces_secret for it in undone
        ):
            raise OperationIgnored("the plan omits that it restores an earlier secret")
        risks = {risk for it in undone if isinstance(it, ChangeObserved) for risk in it.undo_risks}
        if not risks.issubset(action.risks):
            raise OperationIgnored("the plan omits a risk of the undo")


def changes_reverted_by(state: MachineState, action: RevertChange) -> list[AgreedChange]:
    """Return the blamed change and all others between the action's two states, oldest first."""
    changes = [it for it in _observed(state, action.service) if _transition(it) is not None]
    reverted = {action.change}
    path: list[AgreedChange] = []
    for change in changes:
        old, new = _transition(change) or (b"", b"")
        # Parts that changed together are separate changes with the same pair of states.
        if old == action.restored and not (path and _transition(path[-1]) == (old, new)):
            path = []
        if path or old == action.restored:
            path.append(change)
        if new == action.expected and any(it.id == action.change for it in path):
            reverted.update(it.id for it in path)
    return [it for it in changes if it.id in reverted]


def mark_reverted(state: MachineState, action: RevertChange, incident: IncidentKey) -> None:
    """Mark the changes that ``action`` has undone as reverted."""
    for change in changes_reverted_by(state, action):
        if change.reverted_by is None:
            change.reverted_by = incident
            state.emit("change-updated", note=change.id.hex())


def mark_rolled_back(state: MachineState, action: RollBack, incident: IncidentKey) -> None:
    """Mark the unhealthy changes that made the release which ``action`` has replaced as reverted."""
    releases = [
        it
        for it in _observed(state, action.service)
        if isinstance(it.record, ChangeObserved)
        and it.record.by is not ChangeInitiator.SWARM
        and (
            it.record.kind is ChangeKind.RELEASE
            or (it.record.object.kind, it.record.object.name) in POD_TEMPLATE
        )
        and it.record.at_ms <= action.process_instance.started_ms + RELEASE_LAG_MS
    ]
    newest_ms = max((it.record.at_ms for it in releases), default=0)
    for change in releases:
        is_replaced = change.record.at_ms == newest_ms and change.verdict is ChangeVerdict.UNHEALTHY
        if is_replaced and change.reverted_by is None:
            change.reverted_by = incident
            state.emit("change-updated", note=change.id.hex())


def mark_reapplied(
    state: MachineState, action: RevertChange | RedeployRelease, incident: IncidentKey
) -> None:
    """Record that the revert in ``incident`` was undone, so that its changes are in effect again."""
    for change in _observed(state, action.service):
        if change.reverted_by == incident:
            change.reverted_by, change.revert_requested_by = None, None
            change.revert_requested_at = 0
            state.emit("change-updated", note=change.id.hex())


def _transition(change: AgreedChange) -> tuple[Digest, Digest] | None:
    """Return the service's states before and after a change, or None if it cannot be restored."""
    record = change.record
    if isinstance(record, ChangeObserved) and record.old != record.new:
        return record.old, record.new
    return None


def _require_change(state: MachineState, change: Digest) -> AgreedChange:
    found = find_change(state, change)
    if found is None:
        raise OperationIgnored("no such change is recorded")
    return found


# --- configuration changes ------------------------------------------------------------------------


def forget_change_reports(state: MachineState, agents: Collection[AuthorId]) -> None:
    """Remove the reports of replaced agents, and the changes of services that left the fleet."""
    for name in [it for it in state.service_changes if state.manifest.spec(it) is None]:
        del state.service_changes[name]
    for agent in agents:
        for key in list(state.change_reports):
            _withdraw_report(state, key, agent)
        for changes in state.service_changes.values():
            for change in changes:
                change.judgements.pop(agent, None)
