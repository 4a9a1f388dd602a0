"""Risk, undo and blast radius of the actions in the catalogue. No I/O.

Only actions in the catalogue can be executed. A plan's risk, undo and blast radius are computed
from its actions and the manifest, not chosen by the proposer. ``plan_rejection_reason`` rejects a plan that
states other values.
"""

from collections import Counter

from msgspec.structs import replace

from engine.consensus.cluster.action_guards import guarded_rejection_reason
from engine.consensus.cluster.approval_reasons import ALWAYS_ASKS
from engine.consensus.cluster.catalogues import NEWEST, ActionRule, Catalogue
from engine.consensus.cluster.generic_actions import generic_rejection_reason, is_exhausted_restart
from engine.consensus.cluster.plan_nodes import executing_service, is_rolling, node_of
from engine.core.types import (
    MAX_ITEMS,
    Digest,
    DrainReplica,
    GenericAction,
    GuardedAction,
    Hypothesis,
    RedeployRelease,
    RemediationPlan,
    Repair,
    RevertChange,
    RiskLevel,
    RollBack,
    RunCommand,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    TruncatedBlastRadius,
)
from engine.observe.changes.undo_risks import DATA_STORE_VERSION
from engine.observe.fleet.finding_refs import is_plain_name
from engine.observe.fleet.manifest import Manifest

MAX_NAMED_SERVICES = 16
"""Number of services that a plan lists by name when its blast radius is too large to list."""
MAX_AUTO_REVERT_S = 3_600
"""Maximum lifetime of a change that reverts automatically, such as load shedding."""


_RANK = {RiskLevel.LOW: 0, RiskLevel.MEDIUM: 1, RiskLevel.HIGH: 2}


def catalogue_digest() -> Digest:
    """Return the hash of the newest action catalogue, for the genesis of a new cluster."""
    return NEWEST.digest


def tag_of(action: Repair) -> str:
    """Return the action's name in the catalogue: its wire tag, its kind or the parameter that it sets."""
    if isinstance(action, GenericAction):
        return action.kind
    return str(
        action.parameter if isinstance(action, SetParameter) else action.__struct_config__.tag
    )


def rule_of(action: Repair, catalogue: Catalogue = NEWEST) -> ActionRule | None:
    """Return the action catalogue's entry (risk and undo) for ``action``, or None if it has none."""
    return catalogue.rule(tag_of(action))


def risk_of(
    actions: tuple[Repair, ...], manifest: Manifest, catalogue: Catalogue = NEWEST
) -> RiskLevel:
    """Return the highest risk among ``actions``. Changing several services is high risk.

    The exception is a plan that only reverts changes, since several services may share a release.
    """
    only_reverts = all(isinstance(action, RevertChange) for action in actions)
    if len({action.service for action in actions}) > 1 and not only_reverts:
        return RiskLevel.HIGH
    risks = [_risk_of_one(action, manifest, catalogue) for action in actions]
    return max(risks, key=_RANK.__getitem__, default=RiskLevel.LOW)


def _risk_of_one(action: Repair, manifest: Manifest, catalogue: Catalogue) -> RiskLevel:
    rule, spec = rule_of(action, catalogue), manifest.spec(action.service)
    if rule is None:
        return RiskLevel.HIGH
    return rule.risk_if_stateful if spec is None or spec.stateful else rule.risk


def marked_manual(action: Repair, *, is_manual: bool) -> Repair:
    """Return a user-defined action with the given ``is_manual``, and any other action unchanged."""
    return replace(action, is_manual=is_manual) if isinstance(action, RunCommand) else action


def undo_of(actions: tuple[Repair, ...]) -> tuple[Repair, ...]:
    """Return the actions that undo ``actions``, in reverse order. Actions without an undo are skipped."""
    undo: list[Repair] = []
    for action in reversed(actions):
        match action:
            case RollBack():
                undo.append(RedeployRelease(action.service, action.process_instance.release))
            case SetParameter(service, parameter_kind, old, new, about):
                undo.append(SetParameter(service, parameter_kind, new, old, about))
            case RevertChange():
                undo.append(replace(action, expected=action.restored, restored=action.expected))
            case DrainReplica():
                undo.append(replace(action, drained=not action.drained))
            case RunCommand(has_undo=True) | GenericAction(has_undo=True):
                undo.append(replace(action, is_undo=True))
            case _:
                pass
    return tuple(undo)


def blast_radius_of(
    actions: tuple[Repair, ...], manifest: Manifest
) -> tuple[ServiceName, ...] | TruncatedBlastRadius:
    """Return the target services and all their direct and indirect callers, in manifest order.

    If there are too many for a list, return only the targets and their nearest callers, with a
    count of the rest.
    """
    nearest = dict.fromkeys(action.service for action in actions)
    for action in actions:
        nearest.update(dict.fromkeys(manifest.callers_of(action.service)))
    if len(nearest) > MAX_ITEMS:
        return TruncatedBlastRadius(
            tuple(nearest)[:MAX_NAMED_SERVICES], len(nearest) - MAX_NAMED_SERVICES
        )
    return tuple(service.name for service in manifest.service if service.name in nearest)


def plan(
    actions: tuple[Repair, ...],
    hypothesis: Hypothesis,
    manifest: Manifest,
    not_after_ms: int,
    catalogue: Catalogue = NEWEST,
    approval_reasons: tuple[str, ...] = (),
) -> RemediationPlan:
    """Build a plan, computing its undo, risk and blast radius from the catalogue and the manifest."""
    rules = filter(None, (rule_of(it, catalogue) for it in actions))
    reasons = {*approval_reasons, *(ALWAYS_ASKS for it in rules if it.always_asks)}
    rolled_back = (manifest.spec(it.service) for it in actions if isinstance(it, RollBack))
    if catalogue.format_version >= 5 and any(it is not None and it.stateful for it in rolled_back):
        reasons.add(DATA_STORE_VERSION)
    return RemediationPlan(
        actions=actions,
        undo=undo_of(actions),
        hypothesis=hypothesis,
        blast_radius=blast_radius_of(actions, manifest),
        risk=risk_of(actions, manifest, catalogue),
        not_after_ms=not_after_ms,
        approval_reasons=tuple(sorted(reasons)),
    )


def _is_valid_adjustment(action: SetParameter) -> bool:
    """Check that the action changes the value and that any automatic revert is within the time limit."""
    if not action.old or not action.new or action.old == action.new:
        return False
    min_lapse_s = 1 if action.parameter is RuntimeParameterKind.ADMITTED else 0
    return min_lapse_s <= action.lapses_s <= MAX_AUTO_REVERT_S


def _action_rejection_reason(action: Repair, manifest: Manifest, catalogue: Catalogue) -> str:
    spec = manifest.spec(action.service)
    if spec is None or manifest.spec(executing_service(action)) is None:
        return "acts on a service that is not monitored"
    rule = rule_of(action, catalogue)
    if rule is None:
        return f"uses the action {tag_of(action)}, which is not in the current action catalogue"
    if not rule.proposable:
        return f"uses the action {tag_of(action)}, which is allowed only as an undo"
    if isinstance(action, RollBack) and (
        spec.kind != "http" or action.to_release == action.process_instance.release
    ):
        return "rolls back to the current release, or rolls back a service that has no releases"
    if isinstance(action, SetParameter) and not _is_valid_adjustment(action):
        return "sets a parameter to its current value, or for an invalid duration"
    if spec.stateful and is_exhausted_restart(action):
        return "restarts a stateful service because of its pool or heap"
    if isinstance(action, GenericAction) and (reason := generic_rejection_reason(action, rule)):
        return reason
    return guarded_rejection_reason(action) if isinstance(action, GuardedAction) else ""


def plan_rejection_reason(
    proposed: RemediationPlan, manifest: Manifest, catalogue: Catalogue = NEWEST
) -> str:
    """Return why the catalogue rejects a plan, or an empty string if the plan is valid.

    Every agent and the actuator run these same checks.
    """
    count = len(proposed.actions)
    if count <= MAX_ITEMS and is_rolling(proposed, manifest, catalogue):
        count = max(Counter(node_of(it, manifest) for it in proposed.actions).values())
    if not 1 <= count <= catalogue.max_actions:
        return f"has {count} actions, but must have 1 to {catalogue.max_actions}"
    for action in proposed.actions:
        if reason := _action_rejection_reason(action, manifest, catalogue):
            return reason
    expected = plan(
        proposed.actions,
        proposed.hypothesis,
        manifest,
        proposed.not_after_ms,
        catalogue,
        tuple(it for it in proposed.approval_reasons if it and is_plain_name(it)),
    )
    if proposed.approval_reasons != expected.approval_reasons:
        return "has reasons for approval that are invalid or incomplete"
    if proposed.undo != expected.undo:
        return "has an undo that does not match the action catalogue"
    if proposed.risk is not expected.risk:
        return "has a risk level that does not match the action catalogue"
    if proposed.blast_radius != expected.blast_radius:
        return "has a blast radius that does not match the call graph"
    if proposed.hypothesis.service not in {action.service for action in proposed.actions}:
        return "does not act on the suspected service"
    return ""
