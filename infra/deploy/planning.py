"""Builds a deployment plan from CloudFormation change sets, and adds its risks and cost."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from infra.deploy.assembly import AssemblyStack, assembly_digest, stacks_of, template_of
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.hazards import cost_of, hazards_of, ineffective_settings
from infra.deploy.plan import DeployPlan, IdleCostEstimate, PlannedResourceChange, StackPlan
from infra.deploy.template_diff import changes_between
from infra.environments import Environment
from infra.target import describe_target

Template = dict[str, Any]


def change_set_name(run: int) -> str:
    """Return the name of the CloudFormation change sets for the deployment with the given number."""
    return f"incident-commander-run-{run}"


def rollback_change_set_name(run: int) -> str:
    """Return the name of the CloudFormation change sets that roll back the given deployment."""
    return f"{change_set_name(run)}-back"


def read_plan(
    cloud: AwsAccountClient,
    environment: Environment,
    assembly: Path,
    digest: str,
    change_set: str,
    before: dict[str, str],
) -> DeployPlan:
    """Read the prepared change sets and return the plan.

    Args:
        cloud: The AWS client.
        environment: The target environment.
        assembly: The assembly's directory.
        digest: The assembly's digest.
        change_set: The name of the change sets.
        before: Each stack's status before the change sets were prepared.

    Raises:
        CloudFailed: A change set could not be created or read.
    """
    stacks = stacks_of(assembly)
    changes = {stack.name: cloud.changes(stack.name, change_set) for stack in stacks}
    templates = _templates(cloud, stacks, before)
    return _build_plan(environment, digest, changes, templates, before)


def plan_from_templates(
    cloud: AwsAccountClient, environment: Environment, assembly: Path
) -> DeployPlan:
    """Return a plan made by comparing templates, which needs only read permissions.

    This plan cannot be approved, because it has no change sets to execute.

    Raises:
        CloudFailed: AWS cannot be queried.
    """
    stacks = stacks_of(assembly)
    before = {stack.name: cloud.fact(stack.name).status for stack in stacks}
    templates = _templates(cloud, stacks, before)
    changes = {name: changes_between(old, new) for name, (old, new) in templates.items()}
    return _build_plan(environment, assembly_digest(assembly), changes, templates, before)


def _templates(
    cloud: AwsAccountClient, stacks: Sequence[AssemblyStack], before: Mapping[str, str]
) -> dict[str, tuple[Template, Template]]:
    """Return the deployed template and the new template of each stack."""
    return {
        # A stack in review returns its change set's template, although nothing is deployed yet.
        stack.name: (
            {} if _is_new(stack.name, before) else cloud.template(stack.name),
            template_of(stack),
        )
        for stack in stacks
    }


def _is_new(name: str, before: Mapping[str, str]) -> bool:
    return before.get(name, "") in ("", "REVIEW_IN_PROGRESS")


def _build_plan(
    environment: Environment,
    digest: str,
    changes: Mapping[str, tuple[PlannedResourceChange, ...]],
    templates: Mapping[str, tuple[Template, Template]],
    before: dict[str, str],
) -> DeployPlan:
    """Build the deployment plan from each stack's resource changes, and add its risks and cost."""
    plans = [
        StackPlan(name, _is_new(name, before), found) for name, found in changes.items() if found
    ]
    cost = cost_of(templates, environment.budget_usd_per_month)
    # The emulator is free, so it gets no cost hazards.
    charged = IdleCostEstimate(0.0, 0.0, cost.budget_usd, ()) if environment.emulated else cost
    hazards = hazards_of(plans, templates, before, charged) + ineffective_settings(
        environment.owner, (new for _, new in templates.values())
    )
    return DeployPlan(
        environment.name, describe_target(environment), digest, tuple(plans), hazards, cost
    )


def stack_names(stacks: Sequence[StackPlan]) -> tuple[str, ...]:
    """Return the names of the planned stacks, in order."""
    return tuple(stack.name for stack in stacks)
