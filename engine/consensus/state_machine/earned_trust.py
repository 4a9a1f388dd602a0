"""Earned autonomy: an action needs approval until it has fixed that service once. No I/O."""

from collections.abc import Mapping

from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.action_guards import is_worker_restart, trust_suffix
from engine.consensus.cluster.effective_policy import EffectivePolicy
from engine.consensus.state_machine.state import ActionTrackRecord, record_key
from engine.core.types import GuardedAction, Policy, RemediationPlan, Repair, RunCommand
from engine.observe.fleet.instances import SEVERAL_HOSTS_SINCE, siblings_of


def must_earn_trust(plan: RemediationPlan, policy: EffectivePolicy) -> bool:
    """Check whether ``plan`` needs a record of success before it may run without approval.

    In a fleet without ``earns_trust``, only guarded actions do, so that an upgrade adds no automatic
    fix. That ends when the policy allows even high-risk fixes, or the service allows the action by name.
    """
    if policy.fleet.earns_trust:
        return True
    if policy.rules.automation.high is Policy.AUTO:
        return False
    is_new = is_worker_restart(plan) and policy.catalogue.allows(RunCommand)
    guarded = (it for it in plan.actions if is_new or isinstance(it, GuardedAction))
    specs = ((policy.fleet.spec(it.service), tag_of(it)) for it in guarded)
    return any(spec is None or spec.modes.get(tag) is not Policy.AUTO for spec, tag in specs)


def has_earned_trust(
    plan: RemediationPlan,
    records: Mapping[str, ActionTrackRecord],
    policy: EffectivePolicy | None = None,
) -> bool:
    """Check whether each action in ``plan`` has fixed its target, or a sibling of it, before."""
    has_suffix = policy is None or policy.catalogue.allows(RunCommand)

    def has_helped(action: Repair) -> bool:
        name = tag_of(action) + has_suffix * trust_suffix(action, plan)
        found = (records.get(record_key(it, name)) for it in sharing_trust(action.service, policy))
        return any(it is not None and it.helped for it in found)

    return all(map(has_helped, plan.actions))


def sharing_trust(service: str, policy: EffectivePolicy | None) -> tuple[str, ...]:
    """Return ``service`` and, from format 5.3 on, its other instances."""
    if policy is None or policy.catalogue.version < SEVERAL_HOSTS_SINCE:
        return (service,)
    return (service, *siblings_of(policy.fleet, service))
