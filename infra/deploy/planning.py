"""Builds a run's plan from its prepared change sets, and adds the hazards and the cost."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from infra.deploy.assembly import StackOf, digest_of_folder, stacks_of, template_of
from infra.deploy.cloud import Cloud
from infra.deploy.hazards import cost_of, hazards_of, settings_in_vain
from infra.deploy.plan import Change, Cost, Plan, StackPlan
from infra.deploy.template_diff import changes_between
from infra.environments import Environment
from infra.target import banner

__all__ = ["change_set_name", "compare", "names_of", "read_plan", "way_back_name"]

Template = dict[str, Any]


def change_set_name(run: int) -> str:
    """Return the name of the change sets of run ``run``."""
    return f"incident-commander-run-{run}"


def way_back_name(run: int) -> str:
    """Return the name of the change sets that roll back run ``run``."""
    return f"{change_set_name(run)}-back"


def read_plan(
    cloud: Cloud,
    environment: Environment,
    assembly: Path,
    digest: str,
    change_set: str,
    before: dict[str, str],
) -> Plan:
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
    return _judged(environment, digest, changes, templates, before)


def compare(cloud: Cloud, environment: Environment, assembly: Path) -> Plan:
    """Return a plan made by comparing templates, which needs only read permissions.

    This plan cannot be approved, because it has no change sets to execute.

    Raises:
        CloudFailed: AWS cannot be queried.
    """
    stacks = stacks_of(assembly)
    before = {stack.name: cloud.fact(stack.name).status for stack in stacks}
    templates = _templates(cloud, stacks, before)
    changes = {name: changes_between(old, new) for name, (old, new) in templates.items()}
    return _judged(environment, digest_of_folder(assembly), changes, templates, before)


def _templates(
    cloud: Cloud, stacks: Sequence[StackOf], before: Mapping[str, str]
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


def _judged(
    environment: Environment,
    digest: str,
    changes: Mapping[str, tuple[Change, ...]],
    templates: Mapping[str, tuple[Template, Template]],
    before: dict[str, str],
) -> Plan:
    """Build the plan from the changes, with its hazards and cost."""
    plans = [
        StackPlan(name, _is_new(name, before), found) for name, found in changes.items() if found
    ]
    cost = cost_of(templates, environment.budget_usd_per_month)
    # The emulator is free, so it gets no cost hazards.
    charged = Cost(0.0, 0.0, cost.budget_usd, ()) if environment.emulated else cost
    hazards = hazards_of(plans, templates, before, charged) + settings_in_vain(environment.owner)
    return Plan(environment.name, banner(environment), digest, tuple(plans), hazards, cost)


def names_of(stacks: Sequence[StackPlan]) -> tuple[str, ...]:
    """Return the names of the planned stacks, in order."""
    return tuple(stack.name for stack in stacks)
