"""Finds the risks that a user should review before approving a deployment plan. No I/O.

Resource replacements are detected from the change set's ``Replacement`` and ``PolicyAction``
fields. A conditional replacement is only a warning, because CloudFormation itself cannot predict it
(aws-cdk issue 30546).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec

from engine.core.quantities import pluralize
from infra.account_facts import PlanNote
from infra.deploy.cost import cost_breakdown, idle_cost_usd, plan_metadata
from infra.deploy.permissions import broadened_permissions
from infra.deploy.plan import (
    Hazard,
    HazardLevel,
    IdleCostEstimate,
    PlannedResourceChange,
    StackPlan,
)
from infra.deploy.stack_status import StackRecoveryAction, recovery_action
from infra.deploy.usage_prices import usage_price_lines
from infra.environments import AccountSettings
from infra.names import HARNESS_RESOURCE_TYPE

STATEFUL_TYPES = (
    "AWS::DynamoDB::",
    "AWS::S3::Bucket",
    "AWS::KMS::Key",
    "AWS::EFS::FileSystem",
    "AWS::Kinesis::Stream",
    "AWS::SQS::Queue",
    "AWS::Logs::LogGroup",
    "AWS::OpenSearchServerless::Collection",
    "AWS::RDS::",
    "AWS::SecretsManager::Secret",
    "AWS::Cognito::UserPool",
)
"""Resource types that hold data. An entry that ends in ``::`` matches all types of that service."""
MAX_PERMISSIONS = 40
"""Maximum number of new permissions listed per stack. The rest are only counted."""
LEVEL_ORDER = {level: rank for rank, level in enumerate(HazardLevel)}

Template = dict[str, Any]


def ineffective_settings(
    owner: AccountSettings, planned: Iterable[Template] = ()
) -> tuple[Hazard, ...]:
    """Return a note for each setting in ``accounts.toml`` that has no effect on the ``planned`` templates."""
    kinds = {
        it.get("Type") for template in planned for it in template.get("Resources", {}).values()
    }
    if not owner.bedrock_agents or HARNESS_RESOURCE_TYPE in kinds:
        return ()
    why = (
        "bedrock_agents has no effect: an AgentCore harness is created only if [llm] in swarm.toml "
        "has bedrock = true and names no harness."
    )
    return (Hazard(HazardLevel.NOTE, "setting", "", "", why),)


def hazards_of(
    stacks: Sequence[StackPlan],
    templates: Mapping[str, tuple[Template, Template]],
    statuses: Mapping[str, str],
    cost: IdleCostEstimate,
) -> tuple[Hazard, ...]:
    """Return all hazards of a plan, most severe first.

    Args:
        stacks: The planned changes for each stack.
        templates: For each stack, the deployed template (empty if there is none) and the new one.
        statuses: The current status of each stack.
        cost: The idle cost of the resources.
    """
    found: list[Hazard] = []
    for stack in stacks:
        found += [
            hazard for change in stack.changes for hazard in _change_hazards(stack.name, change)
        ]
        old, new = templates[stack.name]
        found += _permission_hazards(stack, old, new)
    for name, status in statuses.items():
        recovery = recovery_action(status)
        if recovery is not StackRecoveryAction.NONE:
            level = (
                HazardLevel.DANGER
                if recovery in (StackRecoveryAction.DELETE, StackRecoveryAction.DELETE_AGAIN)
                else HazardLevel.WARNING
            )
            found.append(Hazard(level, "stuck", name, "", f"{status}: will {recovery.description}"))
    found += _cost_hazards(cost)
    for _, new in templates.values():
        for note in msgspec.convert(plan_metadata(new).get("notes", ()), list[PlanNote]):
            level = HazardLevel.WARNING if note.is_warning else HazardLevel.NOTE
            found.append(Hazard(level, note.kind, "", "", note.text))
    return tuple(
        sorted(found, key=lambda hazard: (LEVEL_ORDER[hazard.level], hazard.stack, hazard.resource))
    )


def cost_of(
    templates: Mapping[str, tuple[Template, Template]], budget_usd: float
) -> IdleCostEstimate:
    """Return the idle cost of all stacks before and after the deployment."""
    before = sum(idle_cost_usd(old)[0] for old, _ in templates.values())
    after = sum(idle_cost_usd(new)[0] for _, new in templates.values())
    by_use = set().union(*(idle_cost_usd(new)[1] for _, new in templates.values()))
    return IdleCostEstimate(
        round(float(before), 2),
        round(float(after), 2),
        float(budget_usd),
        tuple(sorted(by_use)),
        cost_breakdown(new for _, new in templates.values()),
        usage_price_lines(new for _, new in templates.values()),
    )


def _change_hazards(stack: str, change: PlannedResourceChange) -> Iterator[Hazard]:
    holds_data = any(
        change.type == kind or (kind.endswith("::") and change.type.startswith(kind))
        for kind in STATEFUL_TYPES
    )
    retained = change.policy in ("Retain", "ReplaceAndRetain", "Snapshot", "ReplaceAndSnapshot")
    bad = HazardLevel.DANGER if holds_data and not retained else HazardLevel.WARNING
    what = f"{change.type} {change.logical}"
    if change.action == "Remove":
        fate = "is retained outside the stack" if retained else "is deleted"
        data = ", with its data" if bad is HazardLevel.DANGER else ""
        yield Hazard(bad, "deletion", stack, change.logical, f"{what} {fate}{data}")
    elif change.replacement == "True" or change.policy.startswith("ReplaceAnd"):
        data = "; its data is lost" if bad is HazardLevel.DANGER else ""
        why = f" because of {', '.join(change.properties)}" if change.properties else ""
        yield Hazard(bad, "replacement", stack, change.logical, f"{what} is replaced{why}{data}")
    elif change.replacement == "Conditional" and holds_data:
        yield Hazard(
            HazardLevel.WARNING,
            "replacement",
            stack,
            change.logical,
            f"{what} may be replaced: CloudFormation decides only during the update",
        )


def _permission_hazards(stack: StackPlan, old: Template, new: Template) -> list[Hazard]:
    gained = broadened_permissions(old, new)
    if stack.new or not old:
        # All permissions of a new stack are new, so report only a count. The template has the
        # details.
        if not gained:
            return []
        wide = sum(" on * " in f"{words} " for _, words in gained)
        why = f"the new stack grants {pluralize(len(gained), 'permission')}, {wide} of them on all resources"
        return [
            Hazard(
                HazardLevel.WARNING if wide else HazardLevel.NOTE, "permission", stack.name, "", why
            )
        ]
    shown = [
        Hazard(HazardLevel.WARNING, "permission", stack.name, logical, words)
        for logical, words in gained[:MAX_PERMISSIONS]
    ]
    if len(gained) > MAX_PERMISSIONS:
        why = f"and {len(gained) - MAX_PERMISSIONS} more permissions"
        shown.append(Hazard(HazardLevel.WARNING, "permission", stack.name, "", why))
    return shown


def _cost_hazards(cost: IdleCostEstimate) -> Iterator[Hazard]:
    idle_cost = f"{cost.after_usd:.0f} USD a month when idle"
    if cost.after_usd > cost.budget_usd:
        why = f"{idle_cost}, over the budget of {cost.budget_usd:.0f}"
        yield Hazard(HazardLevel.WARNING, "cost", "", "", why)
    elif cost.after_usd > cost.before_usd:
        why = f"{idle_cost}, {cost.after_usd - cost.before_usd:.0f} more than now"
        yield Hazard(HazardLevel.NOTE, "cost", "", "", why)
