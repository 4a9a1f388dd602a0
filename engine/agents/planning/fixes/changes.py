"""The remedy that undoes a bad deployment by restoring the state before it. No I/O."""

from collections.abc import Sequence
from typing import TypeGuard

from msgspec.structs import replace

from engine.agents.diagnosis.hypotheses import SUSPECTED_PERMILLE, change_hypothesis
from engine.agents.planning.changes.container_starts import is_container_starting
from engine.agents.planning.changes.other_causes import RECENT_MS, SIMULTANEOUS_MS
from engine.agents.planning.changes.projects import share_project
from engine.agents.planning.fixes.permissions import is_restore_outdated, permission_restores
from engine.agents.planning.fixes.refusals import turns_clients_away
from engine.agents.planning.fixes.remedy import IncidentView, Remedy, is_on_hold
from engine.agents.symptoms.call_graph import callees_of, with_dependencies
from engine.agents.symptoms.change_suspects import (
    SAME_RELEASE_MS,
    deployed_together,
    is_same_switch,
    judged_release,
    unloaded_undo,
)
from engine.agents.symptoms.change_suspects import suspected as suspected_deployments
from engine.agents.symptoms.exception_surges import ERROR_LEVELS
from engine.agents.symptoms.instance_health import is_healthy
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.plan_nodes import node_of
from engine.consensus.state_machine.service_changes import find_change
from engine.core.lifecycle import ContainerHealth
from engine.core.types import (
    MAX_ITEMS,
    AssessmentVerdict,
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    ChangeVerdict,
    Digest,
    FaultKind,
    GuardedAction,
    Hypothesis,
    MuteKind,
    Policy,
    RemediationPlan,
    Repair,
    RevertChange,
    RollBack,
    ServiceName,
)
from engine.observe.changes.data_settings import NamedDatabase
from engine.observe.changes.undo_risks import (
    ALARM_ONLY,
    DATA_STORE_VERSION,
    IN_PLACE,
    PATH_PERMISSIONS,
    POSSIBLE_MIGRATION,
    REFUSED_REQUESTS,
    RESTORED_SECRET,
    merged_risks,
)
from engine.observe.changes.verdicts.blame import (
    BlameStatus,
    Suspicion,
    change_evidence,
    settled_verdict,
)
from engine.observe.changes.verdicts.ids import Metric, Reason
from engine.observe.fleet.instances import siblings_of
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.builder import is_external
from engine.observe.topology.mentions import DATABASE_PORTS

MIGRATION_LEAD_MS = 900_000
"""A schema change this long before a release may belong to that release."""
_SYMPTOM_REASONS = (Reason.ERRORS, Reason.LATENCY, Reason.FAILED_CHECKS, Reason.WORK_STOPPED)
_OBSERVED_RISKS = frozenset({ALARM_ONLY, IN_PLACE, POSSIBLE_MIGRATION, REFUSED_REQUESTS})
"""The risks that one agent may see before another does."""
_SCHEMALESS_KINDS = frozenset({"redis"})
_NEVER_REVERTED = frozenset({ChangeKind.PACKAGE, ChangeKind.CERTIFICATE})
"""A deployment with one of these is left to an operator, because half of it cannot be undone."""


class RevertRemedy(Remedy):
    """Reverts an unhealthy deployment that explains the incident, or else a change of permissions."""

    actions = (RevertChange,)
    requirement = "a blamed change that this undo reverts"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the revert of the deployment that this agent blames, whatever the diagnosis was."""
        blamed = _suspect(view)
        action = _revert(blamed, view) if blamed and _is_justified(blamed, view) else None
        return [*([action] if action else []), *permission_restores(view)]

    def suspect(self, view: IncidentView) -> Hypothesis | None:
        """Return the change of permissions that explains an incident for which no service is suspected."""
        return next(map(_permissions_hypothesis, permission_restores(view)), None)

    def steps(self, action: Repair, view: IncidentView) -> tuple[Repair, ...]:
        """Add the reverts of the services that got the same release, or that the same edit broke.

        A service is left out if it would make the plan wait for an approval that ``action`` does not
        need, unless it runs from the same release link and no server's callers would have to wait.
        """
        blamed = None if _restores_permissions(action) else _suspect(view)
        others = _companions(blamed, view) if blamed else []
        mode = _mode((action,), view)
        linked = _linked_workers(blamed, view) if blamed else ()
        others = [
            it
            for it in others
            if (joint := _mode((action, it), view)) is mode
            or (joint is Policy.ASK and it.service in linked)
        ]
        steps, state_machine = [action], view.state_machine
        # The failing instances come first, so that a healthy one is interrupted last.
        for it in sorted(others, key=lambda it: _seems_healthy(it.service, view)):
            nodes = [node_of(each, state_machine.manifest) for each in steps]
            if (
                nodes.count(node_of(it, state_machine.manifest))
                < state_machine.effective_policy.catalogue.max_actions
            ):
                steps.append(it)
        return tuple(steps[:MAX_ITEMS])

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis that names the blamed changes."""
        if _restores_permissions(action):
            return _permissions_hypothesis(action)
        blamed = _suspect(view)
        return suspected if blamed is None else change_hypothesis(blamed, (suspected,))

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept only the revert that this agent would propose itself."""
        if not view.window.changes.is_current(action.service, view.now_ms):
            return AssessmentVerdict.ABSTAIN
        if _restores_permissions(action):
            # Agents may differ on which of the services that share the path is failing.
            own_restores = (replace(it, service=action.service) for it in permission_restores(view))
            is_same = action in own_restores and not self.is_outdated(
                action, view.window, view.now_ms
            )
            return AssessmentVerdict.ACCEPT if is_same else AssessmentVerdict.ABSTAIN
        blamed = _suspect(view)
        if blamed is not None and _is_justified(blamed, view):
            own = _revert(blamed, view)
            # Agents may differ on which instance of a service they blame first.
            instances = (blamed.service, *siblings_of(view.state_machine.manifest, blamed.service))
            if (
                own is not None
                and hypothesis.service in instances
                and any(_covers(action, it) for it in (own, *_companions(blamed, view)))
            ):
                return AssessmentVerdict.ACCEPT
        is_known = isinstance(action, RevertChange) and action.change in view.window.changes.by_id
        is_undecided = not is_known or self.is_pending(hypothesis, view)
        return AssessmentVerdict.ABSTAIN if is_undecided else AssessmentVerdict.REJECT

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the service has changed again, or an unrequested undo has become needless."""
        if _restores_permissions(action):
            return is_restore_outdated(action, window, now_ms)
        state = window.changes.state(action.service)
        if not isinstance(action, RevertChange) or state is None:
            return False
        own = window.changes.suspicions.get(action.change)
        has_passed = (
            own is not None
            and not own.is_requested
            and settled_verdict(own.judgement) is ChangeVerdict.HEALTHY
        )
        is_shared = own is not None and any(
            it.blame_status is BlameStatus.BLAMED
            for it in (*deployed_together(window, own), *_edited_together(window, own))
        )
        begun = unloaded_undo(window, action.service)
        is_begun = begun is not None and (begun.old, begun.new) == (
            action.expected,
            action.restored,
        )
        return window.changes.is_current(action.service, now_ms) and (
            (state.current != action.expected and not is_begun)
            or not set(state.risks_of(action.restored)).issubset(action.risks)
            or (action.restored in state.before_migration and not action.has_migration)
            or (has_passed and not (is_shared or is_begun))
        )

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether a deployment is suspected, and this agent or the ledger has no verdict yet."""
        found = _suspect(view)
        if found is None or not view.diagnosis().awaits_verdict:
            return False
        agreed = find_change(view.state_machine, found.changes[0])
        is_agreed = agreed is not None and agreed.verdict is ChangeVerdict.UNHEALTHY
        return found.blame_status is BlameStatus.SUSPECT or not (
            is_agreed or found.is_requested or found.is_left_behind
        )


def justifies_rollback(plan: RemediationPlan, view: IncidentView) -> bool:
    """Check whether ``plan`` only rolls back the release that this agent and the ledger blame.

    A release without a saved state, as in Kubernetes, is undone by ``RollBack``.
    """
    blamed = _suspect(view) if [type(it) for it in plan.actions] == [RollBack] else None
    if blamed is None or blamed != judged_release(view.window, plan.actions[0].service):
        return False
    agreed = find_change(view.state_machine, blamed.changes[0])
    return (
        agreed is not None
        and isinstance(agreed.record, ChangeObserved)
        and _is_justified(blamed, view)
        and (bool(plan.approval_reasons) or not rollback_risks(blamed.service, view))
    )


def rollback_risks(service: ServiceName, view: IncidentView) -> tuple[str, ...]:
    """Return the ids of the risks of returning to the earlier release without a saved state."""
    window = view.window
    if window.is_rehearsal:
        return ()  # The demo shop's releases differ only in their injected faults.
    risks = set(_release_risks(service, view))
    if (release := judged_release(window, service)) is not None:
        recorded = (
            *view.state_machine.service_changes.get(service, ()),
            *window.changes.of(service),
        )
        undone = [
            change.record
            for change in recorded
            if change.id in release.changes and isinstance(change.record, ChangeObserved)
        ]
        risks.update(_effect_risks(release, view), *(record.undo_risks for record in undone))
        if any(record.replaces_secret for record in undone):
            risks.add(RESTORED_SECRET)
        if undone and _has_migration(service, undone, view):
            risks.add(POSSIBLE_MIGRATION)
    return tuple(sorted(risks))


def _seems_healthy(service: ServiceName, view: IncidentView) -> tuple[bool, bool]:
    """Return whether a service responds, and whether its log has no recent errors."""
    lines = view.window.logs(service, view.now_ms - RECENT_MS, view.now_ms)
    is_quiet = all(it.level not in ERROR_LEVELS for it in lines)
    return is_healthy(view.window, service, view.now_ms), is_quiet


def _covers(action: Repair, own: RevertChange) -> bool:
    """Check whether ``action`` is this agent's own undo, or only adds a risk that another has seen."""
    if not isinstance(action, RevertChange) or replace(action, risks=own.risks) != own:
        return False
    return set(own.risks) <= set(action.risks) <= _OBSERVED_RISKS.union(own.risks)


def _restores_permissions(action: Repair) -> TypeGuard[RevertChange]:
    return isinstance(action, RevertChange) and PATH_PERMISSIONS in action.risks


def _permissions_hypothesis(action: RevertChange) -> Hypothesis:
    evidence = (change_evidence(action.service, action.change),)
    return Hypothesis(action.service, FaultKind.BAD_SETTINGS, SUSPECTED_PERMILLE, evidence)


def _suspect(view: IncidentView) -> Suspicion | None:
    return view.diagnosis().deployment


def _mode(actions: tuple[Repair, ...], view: IncidentView) -> Policy:
    state_machine, hypothesis = (
        view.state_machine,
        Hypothesis(actions[0].service, FaultKind.BAD_DEPLOY, 0),
    )
    return state_machine.mode(
        action_catalogue.plan(
            actions,
            hypothesis,
            state_machine.manifest,
            view.now_ms,
            state_machine.effective_policy.catalogue,
        )
    )


def _is_justified(deployment: Suspicion, view: IncidentView) -> bool:
    """Check whether this agent blames a deployment, and the ledger or an operator agrees."""
    if deployment.is_left_behind:
        return True
    if deployment.blame_status is not BlameStatus.BLAMED or deployment.is_requested:
        return deployment.is_requested
    agreed = find_change(view.state_machine, deployment.changes[0])
    is_agreed = agreed is not None and agreed.verdict is ChangeVerdict.UNHEALTHY
    return is_agreed and not (
        _rests_on_one_client(deployment, view)
        or _came_with_flag(deployment, view)
        or _may_be_intended(deployment)
    )


def _may_be_intended(deployment: Suspicion) -> bool:
    """Check whether only some routes answer with 4xx, as after a page was removed or locked on purpose."""
    judgement = deployment.judgement
    is_general = any(it.metric == Metric.REJECTED and not it.about for it in judgement.figures)
    return judgement.reason is Reason.REJECTED and not is_general


def _came_with_flag(deployment: Suspicion, view: IncidentView) -> bool:
    """Check whether a feature flag was changed at the same time, so that it may be the cause instead."""
    return any(
        it.record.kind is ChangeKind.FLAG
        and abs(it.record.at_ms - deployment.started_ms) <= SIMULTANEOUS_MS
        for it in view.state_machine.service_changes.get(deployment.service, ())
    )


def _rests_on_one_client(deployment: Suspicion, view: IncidentView) -> bool:
    """Check whether only one client's requests fail, on a route that still serves others."""
    failing = view.window.checks.failing_for_one_client(view.now_ms)
    near = (deployment.service, *view.state_machine.manifest.callers_of(deployment.service))
    if deployment.judgement.reason is not Reason.ERRORS or failing.isdisjoint(near):
        return False
    return not any(
        it.metric == Metric.ERRORS and it.after == 1_000 for it in deployment.judgement.figures
    )


def _companions(blamed: Suspicion, view: IncidentView) -> list[RevertChange]:
    """Return the reverts of the other long-running services that changed between the same releases.

    Another instance of the service is also included if its own deployment is blamed, and so is a
    service that the same edit of the project's variables has broken.
    """
    window, state_machine = view.window, view.state_machine
    changes, manifest = window.changes.by_id, state_machine.manifest
    siblings = siblings_of(manifest, blamed.service)
    alike = [
        it
        for it in deployed_together(window, blamed)
        if it.service in siblings
        or changes[it.changes[0]].old_version == changes[blamed.changes[0]].old_version
    ]
    failing = [it for it in suspected_deployments(window, siblings) if _is_justified(it, view)]
    edited = [it for it in _edited_together(window, blamed) if _needs_undo(it, view)]
    found: dict[ServiceName, RevertChange] = {}
    for it in sorted((*failing, *alike, *edited), key=lambda it: it.service):
        spec = manifest.spec(it.service)
        is_held = (
            it.service in state_machine.planned
            or MuteKind.SERVICE.target(it.service) in state_machine.mutes
        )
        if spec is None or spec.job or is_held or it.service in found:
            continue
        action = _revert(it, view)
        if action is not None and not (it in edited and is_on_hold(action, window)):
            found[it.service] = action
    return list(found.values())


def _linked_workers(blamed: Suspicion, view: IncidentView) -> set[ServiceName]:
    """Return the services that share the release link of a blamed service that nothing calls."""
    if view.state_machine.manifest.is_server(blamed.service):
        return set()
    together = deployed_together(view.window, blamed)
    return {it.service for it in together if is_same_switch(view.window, it, blamed)}


def _edited_together(window: SlidingWindow, deployment: Suspicion) -> list[Suspicion]:
    """Return the deployments of the project's other services whose variables changed at the same time."""
    return [
        it
        for it in window.changes.suspicions.values()
        if it.service != deployment.service
        and all(ChangeKind.ENVIRONMENT in each.kinds for each in (it, deployment))
        and share_project(window, it.service, deployment.service)
        and abs(it.started_ms - deployment.started_ms) <= SAME_RELEASE_MS
    ]


def _needs_undo(edited: Suspicion, view: IncidentView) -> bool:
    """Check whether a service has failed since a shared edit."""
    window, manifest, service = view.window, view.state_machine.manifest, edited.service
    readings, observed = window.changes.readings(edited.changes[0]), window.life(service)
    if readings is None or readings.was_down or is_stopped(window, service):
        return False
    stores = {it.name for it in manifest.service if it.stateful}
    if _is_justified(edited, view) or window.dead_for(service, view.now_ms)[0]:
        return True
    fails = (observed is not None and observed.life.health is ContainerHealth.UNHEALTHY) or any(
        it.is_site_outage and it.service == service and service not in stores
        for it in window.checks.critical(view.now_ms)
    )
    return fails and not is_container_starting(window, service, view.now_ms)


def _revert(deployment: Suspicion, view: IncidentView) -> RevertChange | None:
    """Return the action that undoes ``deployment``, or None if that is impossible or unsafe."""
    service, reports = deployment.service, view.window.changes
    state = reports.state(service)
    if state is None or not reports.is_current(service, view.now_ms):
        return None
    if not _NEVER_REVERTED.isdisjoint(deployment.kinds):
        return None
    begun = unloaded_undo(view.window, service)
    running = begun.old if begun else state.current
    history = _history_before(begun, service, view)
    ids = [change for change, _ in history]
    own = [at for at, change in enumerate(ids) if change in deployment.changes]
    if deployment.changes[0] not in ids or not any(
        it.new == running for _, it in history[own[0] :]
    ):
        return None  # The change cannot be restored, or the ledger lacks the newest change.
    if not all(_may_undo(change, deployment, view) for change in ids[own[0] :]):
        return None
    first = own[0]
    while first and _has_verdict(ids[first - 1], ChangeVerdict.UNHEALTHY, view):
        first -= 1
    undone = [record for _, record in history[first:]]
    restored = undone[0].old
    if restored == running or restored not in ((begun.new,) if begun else state.restorable):
        return None
    if any(it.by is ChangeInitiator.SWARM for it in undone):
        return None
    has_migration = restored in state.before_migration or _has_migration(service, undone, view)
    restores_secret = bool(state.secrets_restored_by(restored)) or any(
        it.replaces_secret for it in undone
    )
    has_release = any(it.kind in (ChangeKind.RELEASE, ChangeKind.HELM) for it in undone)
    risks = merged_risks(
        (
            state.risks_of(restored),
            _release_risks(service, view) if has_release else (),
            _effect_risks(deployment, view),
            *(it.undo_risks for it in undone),
        )
    )
    return RevertChange(
        service,
        deployment.changes[0],
        running,
        restored,
        has_migration,
        restores_secret,
        risks,
    )


def _history_before(
    undo: ChangeObserved | None, service: ServiceName, view: IncidentView
) -> list[tuple[Digest, ChangeObserved]]:
    """Return the ledger's restorable changes of a service, without those of its unloaded ``undo``."""
    history = [
        (it.id, it.record)
        for it in view.state_machine.service_changes.get(service, ())
        if isinstance(it.record, ChangeObserved) and it.record.old != it.record.new
    ]
    while undo and history and (history[-1][1].old, history[-1][1].new) == (undo.old, undo.new):
        history.pop()
    return history


def _release_risks(service: ServiceName, view: IncidentView) -> tuple[str, ...]:
    """Return the risk of giving a service an earlier release, however it is deployed."""
    spec = view.state_machine.manifest.spec(service)
    if spec is not None and spec.stateful:
        return (DATA_STORE_VERSION,)
    return (POSSIBLE_MIGRATION,) if _has_uncompared_schema(service, view) else ()


def _has_uncompared_schema(service: ServiceName, view: IncidentView) -> bool:
    """Check whether a service uses a database that it could have migrated unseen, as many do at a start."""
    window, manifest = view.window, view.state_machine.manifest
    callees = (manifest.spec(call.callee) for call in manifest.call if call.caller == service)
    states = [
        window.changes.state(spec.name)
        for spec in callees
        if spec and spec.stateful and spec.kind not in _SCHEMALESS_KINDS
    ]
    if any(state is None or ChangeKind.SCHEMA not in state.compared for state in states):
        return True
    own = window.changes.state(service)
    named = own.database if own else NamedDatabase.NONE
    if named is NamedDatabase.FILE or (named is NamedDatabase.SERVER and not states):
        return True
    return any(is_external(name) for name in callees_of(service, window, DATABASE_PORTS))


def _effect_risks(deployment: Suspicion, view: IncidentView) -> list[str]:
    """Return the risks that follow from how the service fails, and not from what has changed."""
    window, service = view.window, deployment.service
    risks = [REFUSED_REQUESTS] if turns_clients_away(deployment, window, view.now_ms) else []
    if deployment.judgement.reason in (Reason.ALARM, Reason.NEARBY_FAILURE):
        risks.append(ALARM_ONLY)
    if deployment.is_requested:
        return risks
    if _may_be_coincidence(deployment, view):
        risks.append(ALARM_ONLY)
    change, status = window.changes.by_id.get(deployment.changes[0]), window.status(service)
    if (
        change is not None
        and change.undo_step is not None
        and change.undo_step.is_in_place
        and status is not None
        and status.alive
        and status.process_instance is not None
        and status.process_instance.started_ms < change.record.at_ms
    ):
        risks.append(IN_PLACE)
    return risks


def _may_be_coincidence(deployment: Suspicion, view: IncidentView) -> bool:
    """Check whether no log line ties a failure to the service, and something unchecked could cause it too."""
    window, service, reason = view.window, deployment.service, deployment.judgement.reason
    if reason not in _SYMPTOM_REASONS:
        return False
    if any(
        figure.metric in (Metric.NEW_EXCEPTIONS, Metric.ERROR_LINES)
        and figure.after > figure.before
        for figure in deployment.judgement.figures
    ) or any(
        line.level in ERROR_LEVELS
        for line in window.logs(service, deployment.started_ms, view.now_ms)
    ):
        return False
    # Load on the machine or the network can slow down any service.
    return reason is Reason.LATENCY or any(map(is_external, callees_of(service, window)))


def _may_undo(change: Digest, deployment: Suspicion, view: IncidentView) -> bool:
    """Check whether a change belongs to ``deployment``, or came later and did not end its failure."""
    agreed = find_change(view.state_machine, change)
    if agreed is None or agreed.reverted_by is not None:
        return False
    is_unsuccessful = (
        agreed.verdict is ChangeVerdict.UNHEALTHY or agreed.reason == Reason.FAILED_BEFORE
    )
    return change in deployment.changes or is_unsuccessful


def _has_verdict(change: Digest, verdict: ChangeVerdict, view: IncidentView) -> bool:
    agreed = find_change(view.state_machine, change)
    return agreed is not None and agreed.verdict is verdict and agreed.reverted_by is None


def _has_migration(
    service: ServiceName, undone: Sequence[ChangeObserved], view: IncidentView
) -> bool:
    """Check whether a schema that ``service`` uses changed with or since the ``undone`` changes."""
    state_machine, since_ms = view.state_machine, undone[0].at_ms
    if any(it.kind is ChangeKind.RELEASE for it in undone):
        earlier = [
            it.record.at_ms
            for it in state_machine.service_changes[service]
            if it.record.kind is ChangeKind.RELEASE and it.record.at_ms < since_ms
        ]
        # A migration between two releases belongs to the nearer one.
        since_ms = max(since_ms - MIGRATION_LEAD_MS, (since_ms + max(earlier, default=0)) // 2)
    used = set(with_dependencies((service,), state_machine.manifest))
    used |= {it.callee for it in state_machine.manifest.call if it.caller == service}
    records = [
        it.record
        for name in used
        for it in (*state_machine.service_changes.get(name, ()), *view.window.changes.of(name))
    ]
    return any(
        it.at_ms >= since_ms
        and (it.kind is ChangeKind.SCHEMA or (isinstance(it, ChangeObserved) and it.has_migration))
        for it in records
    )
