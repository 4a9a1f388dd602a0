"""Makes the plan of a run: change sets prepared, read back, and judged."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from infra.deploy.assembly import StackOf, digest_of_folder, stacks_of, template_of
from infra.deploy.cloud import Cloud
from infra.deploy.comparing import changes_between
from infra.deploy.hazards import cost_of, hazards_of, settings_in_vain
from infra.deploy.plan import Change, Cost, Plan, StackPlan
from infra.environments import Environment
from infra.target import banner

__all__ = ["change_set_name", "compare", "names_of", "read_plan", "way_back_name"]

Template = dict[str, Any]


def change_set_name(run: int) -> str:
    """What the change sets of run ``run`` are called."""
    return f"incident-commander-run-{run}"


def way_back_name(run: int) -> str:
    """What the change sets of its rollback are called."""
    return f"{change_set_name(run)}-back"


def read_plan(
    cloud: Cloud,
    environment: Environment,
    assembly: Path,
    digest: str,
    change_set: str,
    before: dict[str, str],
) -> Plan:
    """The plan that the prepared change sets make up.

    Args:
        cloud: the account.
        environment: what it is for.
        assembly: where the assembly lies.
        digest: the assembly's.
        change_set: what the change sets are called.
        before: each stack's status before anything was prepared.

    Raises:
        CloudFailed: a change set could not be made or read.
    """
    stacks = stacks_of(assembly)
    changes = {stack.name: cloud.changes(stack.name, change_set) for stack in stacks}
    templates = _templates(cloud, stacks, before)
    return _judged(environment, digest, changes, templates, before)


def compare(cloud: Cloud, environment: Environment, assembly: Path) -> Plan:
    """What an assembly would change, by its templates alone: for who may read and nothing else.

    Nobody can approve it: there are no change sets that could be carried out.

    Raises:
        CloudFailed: the account cannot be asked.
    """
    stacks = stacks_of(assembly)
    before = {stack.name: cloud.fact(stack.name).status for stack in stacks}
    templates = _templates(cloud, stacks, before)
    changes = {name: changes_between(old, new) for name, (old, new) in templates.items()}
    return _judged(environment, digest_of_folder(assembly), changes, templates, before)


def _templates(
    cloud: Cloud, stacks: Sequence[StackOf], before: Mapping[str, str]
) -> dict[str, tuple[Template, Template]]:
    """For each stack, what is deployed now and what would be."""
    return {
        # A stack in review shows the template of its change set; nothing of it is there yet.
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
    """The plan that the changes make up, with hazards and cost."""
    plans = [
        StackPlan(name, _is_new(name, before), found) for name, found in changes.items() if found
    ]
    cost = cost_of(templates, environment.budget_usd_per_month)
    # An emulator costs nothing, whatever its stacks would cost elsewhere.
    charged = Cost(0.0, 0.0, cost.budget_usd, ()) if environment.emulated else cost
    hazards = hazards_of(plans, templates, before, charged) + settings_in_vain(environment.owner)
    return Plan(environment.name, banner(environment), digest, tuple(plans), hazards, cost)


def names_of(stacks: Sequence[StackPlan]) -> tuple[str, ...]:
    """The names of the stacks that change, in order."""
    return tuple(stack.name for stack in stacks)
