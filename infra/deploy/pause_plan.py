"""Plans a pause: the order in which tasks stop, and the environment's paused state. No I/O.

The engine and agents stop first, so that no more decisions are made. The actuator stops next, with
time to finish its actions. The bus follows, because the others use it to shut down. A resume
reverses the order. Monitored services stop last and start first, so that a pause is not mistaken
for an incident.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

from engine.migrations.command_lines import current_arguments
from infra.deploy.cost import GATEWAY, SERVICE

Template = dict[str, Any]
_STOP_ORDER = (
    ("engine and agents", frozenset({"engine", "agent"})),
    ("actuator", frozenset({"actuator"})),
    ("bus", frozenset({"bus"})),
)
"""The steps, each with the first word of its tasks' commands.

Any other task is a monitored service.
"""
_WATCHED = "monitored services"
MANUALLY_STOPPED_ROLE = "actuator"
"""Operators stop the actuator to disable remediation (docs/reference/aws.md).

That does not count as a pause.
"""


@dataclass(frozen=True)
class EcsWorkload:
    """One ECS service in an assembly."""

    resource: str
    """The resource's name, as ``Stack.LogicalId``."""
    cluster: str
    service: str
    role: str
    """The first word of the task's command: engine, agent, actuator, bus or something else."""
    count: int
    """The desired task count when the environment is not paused."""


class PauseStep(NamedTuple):
    """A group of ECS services whose tasks stop or start together."""

    name: str
    workloads: tuple[EcsWorkload, ...]


class PauseState(StrEnum):
    """Whether an environment is paused."""

    NONE = "awake"
    HALF = "half paused"
    """A pause or a resume was interrupted."""
    WHOLE = "paused"


def workloads_of(stack: str, template: Template) -> list[EcsWorkload]:
    """Return the ECS services in a stack's template."""
    resources: Mapping[str, Template] = template.get("Resources", {})

    def referred(value: object) -> Template:
        name = value.get("Ref", "") if isinstance(value, dict) else ""
        return (resources.get(name) or {}).get("Properties") or {}

    found = []
    for logical, resource in resources.items():
        if resource.get("Type") != SERVICE:
            continue
        properties = resource.get("Properties") or {}
        containers = referred(properties.get("TaskDefinition")).get("ContainerDefinitions") or [{}]
        # A deployed template can be from an earlier release.
        command = current_arguments(containers[0].get("Command") or [""])
        found.append(
            EcsWorkload(
                f"{stack}.{logical}",
                str(referred(properties.get("Cluster")).get("ClusterName", "")),
                str(properties.get("ServiceName", "")),
                str(command[1] if command[0] == "serve" else command[0]),
                int(properties.get("DesiredCount", 1)),
            )
        )
    return found


def pause_steps(workloads: Sequence[EcsWorkload]) -> list[PauseStep]:
    """Return the steps of a pause in order. A resume runs them in reverse."""
    steps = [
        PauseStep(name, tuple(one for one in workloads if one.role in roles))
        for name, roles in _STOP_ORDER
    ]
    known = frozenset().union(*(roles for _, roles in _STOP_ORDER))
    steps.append(PauseStep(_WATCHED, tuple(one for one in workloads if one.role not in known)))
    return [step for step in steps if step.workloads]


def pause_state_of(wanted: Mapping[str, int]) -> PauseState:
    """Return the pause state, given each ECS service's desired task count."""
    resting = {name for name, count in wanted.items() if not count}
    if resting and len(resting) == len(wanted):
        return PauseState.WHOLE
    if any(not name.endswith(f"-{MANUALLY_STOPPED_ROLE}") for name in resting):
        return PauseState.HALF
    return PauseState.NONE


def without_gateways(template: Template) -> Template:
    """Return the CloudFormation template without its NAT gateways and their routes.

    The Elastic IP addresses are kept, so that resuming the environment can reuse them.
    """
    resources: Mapping[str, Template] = template.get("Resources", {})
    gone = {name for name, resource in resources.items() if resource.get("Type") == GATEWAY}
    if not gone:
        return template
    left = {
        name: resource
        for name, resource in resources.items()
        if name not in gone and not _routes_to(resource, gone)
    }
    return {**template, "Resources": left}


def _routes_to(resource: Template, gateways: set[str]) -> bool:
    target = (resource.get("Properties") or {}).get("NatGatewayId")
    return isinstance(target, dict) and target.get("Ref") in gateways
