"""The nodes on which a plan runs, and whether their actuators can run it. No I/O.

The planner, the voters, the state machine and the actuator all use these rules.
"""

from engine.consensus.cluster.catalogues import Catalogue
from engine.consensus.cluster.generic_actions import is_drain
from engine.core.types import GenericAction, RemediationPlan, Repair, ServiceName
from engine.observe.fleet.instances import SEVERAL_HOSTS_SINCE
from engine.observe.fleet.manifest import Manifest

SPANS_SEVERAL_NODES = (
    "the plan's services are on several nodes, which needs ledger format 5.3 (admin upgrade)"
)


def executing_service(action: Repair) -> ServiceName:
    """Return the service on whose node ``action`` runs: its target, or the proxy that drains that."""
    if isinstance(action, GenericAction) and is_drain(action):
        return ServiceName(action.target.name)
    return action.service


def node_of(action: Repair, fleet: Manifest) -> str:
    """Return the node whose actuator runs ``action``. It is empty for the engine's machine."""
    spec = fleet.spec(executing_service(action))
    return spec.node if spec is not None else ""


def spans_nodes(plan: RemediationPlan, fleet: Manifest) -> bool:
    """Check whether the actions of ``plan`` run on more than one node."""
    return len({node_of(it, fleet) for it in plan.actions}) > 1


def is_rolling(plan: RemediationPlan, fleet: Manifest, catalogue: Catalogue) -> bool:
    """Check whether ``plan`` runs host by host, so that the agents must clear each of its steps."""
    return catalogue.version >= SEVERAL_HOSTS_SINCE and spans_nodes(plan, fleet)


def unrunnable_reason(plan: RemediationPlan, fleet: Manifest, catalogue: Catalogue) -> str:
    """Return why no actuator would run a plan that the catalogue permits, or an empty string."""
    is_too_early = catalogue.version < SEVERAL_HOSTS_SINCE
    return SPANS_SEVERAL_NODES if is_too_early and spans_nodes(plan, fleet) else ""
