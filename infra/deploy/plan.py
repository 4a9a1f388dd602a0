"""The data types of a deployment plan, and its digest. No I/O.

The digest covers the content that a user reviews, not CloudFormation's identifiers. The same
assembly and stacks therefore give the same digest on any machine at any time. This lets a CI
workflow approve in one job and apply in the next.
"""

from enum import StrEnum
from typing import Any

import msgspec

from engine.core.codec import digest_of


class HazardLevel(StrEnum):
    """The severity of a hazard."""

    DANGER = "danger"
    """Data may be lost."""
    WARNING = "warning"
    NOTE = "note"


class Hazard(msgspec.Struct, frozen=True):
    """A risk that a user should review before approving a plan."""

    level: HazardLevel
    kind: str
    """One of: replacement, deletion, permission, cost, protection, stuck, setting, database, paging."""
    stack: str
    resource: str
    why: str


class PlannedResourceChange(msgspec.Struct, frozen=True):
    """A planned change to one resource."""

    logical: str
    type: str
    action: str
    """Add, Modify, Remove, Import or Dynamic."""
    replacement: str = ""
    """For a Modify, whether the resource is replaced: True, False or Conditional."""
    policy: str = ""
    """What happens to the old resource: Delete, Retain, Snapshot, ReplaceAndDelete and so on."""
    properties: tuple[str, ...] = ()
    """The properties that differ, sorted."""


class StackPlan(msgspec.Struct, frozen=True):
    """The planned changes to one stack."""

    name: str
    new: bool
    changes: tuple[PlannedResourceChange, ...]


class CostItem(msgspec.Struct, frozen=True):
    """One resource type's line in the monthly cost estimate for an idle environment."""

    what: str
    count: int
    usd: float
    paused_usd: float
    """The monthly cost that remains while the environment is paused."""


class IdleCostEstimate(msgspec.Struct, frozen=True, omit_defaults=True):
    """The cost of an environment's idle resources, in US dollars per month at list price.

    Fields with default values are not serialised, so adding such a field does not change the digest
    of older plans.
    """

    before_usd: float
    after_usd: float
    budget_usd: float
    by_use: tuple[str, ...]
    """Resource types that are billed by usage or have no known price."""
    parts: tuple[CostItem, ...] = ()
    """The breakdown of ``after_usd``, most expensive first."""
    used: tuple[str, ...] = ()
    """Descriptions of the Bedrock resources that are billed by usage, with their prices."""

    @property
    def paused_usd(self) -> float:
        """The monthly cost in dollars that remains while the environment is paused."""
        return sum(part.paused_usd for part in self.parts)


class DeployPlan(msgspec.Struct, frozen=True):
    """A deployment plan: everything that an approval covers."""

    environment: str
    target: str
    assembly: str
    stacks: tuple[StackPlan, ...]
    """The stacks that have changes, in dependency order."""
    hazards: tuple[Hazard, ...]
    cost: IdleCostEstimate

    @property
    def changes(self) -> int:
        """Number of resources that the plan changes."""
        return sum(len(stack.changes) for stack in self.stacks)

    def at(self, level: HazardLevel) -> int:
        """Return how many of the plan's risks have the severity ``level``."""
        return sum(hazard.level is level for hazard in self.hazards)


def deploy_plan_digest(plan: DeployPlan) -> str:
    """Return the plan's hexadecimal hash, which a user quotes to approve exactly this plan.

    Saving and loading the plan do not change the hash.
    """
    # Round-trip first, because an integer in a float field is written as an integer but read as a
    # float.
    kept = msgspec.json.decode(msgspec.json.encode(plan), type=DeployPlan)
    return digest_of("deploy plan", msgspec.json.encode(kept, order="deterministic")).hex()


def changes_of(described: list[dict[str, Any]]) -> tuple[PlannedResourceChange, ...]:
    """Return the changes from all pages of a ``DescribeChangeSet`` response, sorted by logical ID."""
    found = []
    for entry in described:
        change = entry.get("ResourceChange")
        if not change:
            continue
        found.append(
            PlannedResourceChange(
                logical=change["LogicalResourceId"],
                type=change["ResourceType"],
                action=change["Action"],
                replacement=change.get("Replacement", ""),
                policy=change.get("PolicyAction", ""),
                properties=tuple(
                    sorted({_property_name(detail) for detail in change.get("Details", ())})
                ),
            )
        )
    return tuple(sorted(found, key=lambda change: change.logical))


def _property_name(detail: dict[str, Any]) -> str:
    target = detail.get("Target", {})
    name = target.get("Name") or target.get("Attribute") or "?"
    return str(name)
