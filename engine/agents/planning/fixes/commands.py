"""The remedy that runs a user's own command when its finding or alert is present. No I/O."""

from collections.abc import Iterator

from engine.agents.diagnosis.hypotheses import SUSPECTED_PERMILLE
from engine.agents.diagnosis.scope import causes_of, initial_services, scope_of
from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.symptoms.finding_anomalies import signal_of
from engine.consensus.state_machine import IncidentLifecycleState
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    GuardedAction,
    Hypothesis,
    RemediationPlan,
    Repair,
    RunCommand,
    ServiceName,
)
from engine.observe.checks.plugins.findings import RESULT as PLUGIN_RESULT
from engine.observe.fleet.command_triggers import CommandTrigger
from engine.observe.fleet.manifest import Manifest, ServiceSpec
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.records import label_digests
from engine.observe.telemetry.samples import AlertObservation
from engine.observe.telemetry.sliding_window import SlidingWindow


class CommandRemedy(Remedy):
    """Runs each command at most once in an incident, in the order of the settings."""

    actions = (RunCommand,)
    requirement = "the command's finding or alert"

    def suspect(self, view: IncidentView) -> Hypothesis | None:
        """Return the service of the first trigger that is present, because a command needs no diagnosis."""
        action = next(_due(view), None)
        return _hypothesis(action, view) if action is not None else None

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[GuardedAction]:
        """Return the commands whose triggers belong to the incident, those of the suspect first."""
        return sorted(_due(view), key=lambda it: it.service != hypothesis.service)

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the diagnosis if it names the command's service, and otherwise the trigger's fault."""
        return suspected if suspected.service == action.service else _hypothesis(action, view)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept a command only as the fleet defines it, and only if this agent sees its trigger."""
        bound = _bound(action, view.state_machine.manifest)
        if bound is None or not isinstance(action, RunCommand) or _has_run(action.name, view):
            return AssessmentVerdict.REJECT
        if action.is_manual:
            return AssessmentVerdict.REJECT  # Only an operator's request may skip the trigger.
        own = _action_for(*bound, view)
        if own is None:
            # The finding or alert may not have reached this agent yet.
            return AssessmentVerdict.ABSTAIN
        is_unverified = own.is_relayed and not action.is_relayed
        return AssessmentVerdict.ABSTAIN if is_unverified else AssessmentVerdict.ACCEPT

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the command has changed, or its finding or alert has ended."""
        bound = _bound(action, window.manifest)
        if bound is None:
            return True
        spec, trigger = bound
        if trigger.alert:
            # An agent that has just started knows no alerts, which does not mean that they ended.
            return not _alerts(spec, trigger, window) and bool(window.ended_alerts(spec.name))
        uncleared = window.checks.uncleared(now_ms)
        return window.checks.is_reporting(now_ms) and not any(
            it.triggers(spec, trigger) for it in uncleared
        )


def trigger_wait_ms(plan: RemediationPlan, manifest: Manifest) -> int:
    """Return the extra time that the trigger of a plan's command may take to end."""
    found = (_bound(it, manifest) for it in plan.actions if isinstance(it, RunCommand))
    return max((1_000 * it[1].wait_s for it in found if it is not None), default=0)


def has_any_plugin_as_trigger(action: RunCommand, manifest: Manifest) -> bool:
    """Check whether a command is bound to the results of plugins, and does not say of which one."""
    bound = _bound(action, manifest)
    return bound is not None and bound[1].finding == PLUGIN_RESULT.id and not bound[1].object


def _bound(action: Repair, manifest: Manifest) -> tuple[ServiceSpec, CommandTrigger] | None:
    """Return the service and the trigger of a command, or None if the fleet has no such command."""
    spec = manifest.spec(action.service)
    if spec is None or not isinstance(action, RunCommand):
        return None
    named = (action.name, action.binding, action.has_undo)
    return next(
        ((spec, it) for it in spec.commands if (it.name, it.binding, it.has_undo) == named), None
    )


def _due(view: IncidentView) -> Iterator[RunCommand]:
    for spec in view.state_machine.manifest.service:
        for trigger in spec.commands:
            action = _action_for(spec, trigger, view)
            if action is not None and not _has_run(trigger.name, view):
                yield action


def _action_for(
    spec: ServiceSpec, trigger: CommandTrigger, view: IncidentView
) -> RunCommand | None:
    """Return the action for ``trigger`` if its finding or alert is present and belongs to the incident."""
    alerts = _alerts(spec, trigger, view.window)
    is_present = (alerts and _concerns(spec.name, view)) or _findings(spec, trigger, view)
    if not is_present or spec.name in view.state_machine.planned:
        return None
    is_relayed = bool(alerts) and all(it.relayed for it in alerts)
    return RunCommand(
        spec.name, trigger.name, trigger.binding, trigger.has_undo, is_relayed=is_relayed
    )


def _alerts(
    spec: ServiceSpec, trigger: CommandTrigger, window: SlidingWindow
) -> list[AlertObservation]:
    if not trigger.alert:
        return []
    wanted = set(label_digests(trigger.labels))
    firing = window.alerts(spec.name)
    return [it for it in firing if it.name == trigger.alert and wanted.issubset(it.labels)]


def _findings(
    spec: ServiceSpec, trigger: CommandTrigger, view: IncidentView
) -> list[TrackedFinding]:
    cause = view.cause.finding.digest if view.cause is not None else None
    return [
        it
        for it in view.window.checks.current(view.now_ms)
        if it.triggers(spec, trigger)
        and (
            it.digest == cause
            or (
                it.is_critical
                and _concerns(signal_of(it, view.state_machine.manifest).service, view)
            )
        )
    ]


def _concerns(service: ServiceName, view: IncidentView) -> bool:
    """Check whether a symptom of ``service`` belongs to this incident and not to another open one."""
    manifest, incident = view.state_machine.manifest, view.incident

    def began_in(it: IncidentLifecycleState) -> bool:
        return service in initial_services(it, manifest) | causes_of(it)

    return began_in(incident) or (
        service in scope_of(incident, manifest).shows_at
        and not any(map(began_in, view.state_machine.open_incidents))
    )


def _has_run(name: str, view: IncidentView) -> bool:
    """Check whether the command was certified earlier in the incident, or is planned in an older one."""
    plans = [
        it.certificate.plan for it in view.incident.attempts[:-1] if it.outcomes and it.certificate
    ]
    for other in view.state_machine.open_incidents:
        if other.key == view.incident.key:
            break
        plans += [other.attempt.live.plan] if other.attempt.live is not None else []
    actions = (it for plan in plans for it in plan.actions)
    return any(isinstance(it, RunCommand) and it.name == name for it in actions)


def _hypothesis(action: Repair, view: IncidentView) -> Hypothesis:
    bound = _bound(action, view.state_machine.manifest)
    found = _findings(*bound, view) if bound is not None else []
    fault = found[0].check.fault if found else FaultKind.ERRORS
    return Hypothesis(action.service, fault, SUSPECTED_PERMILLE, ())
