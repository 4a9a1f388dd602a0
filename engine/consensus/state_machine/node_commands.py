"""The operator commands that a node's key may sign about the node's own services. No I/O."""

from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.service_lifecycle import is_executor_of
from engine.core.types import ChangeDeclared, MaintenanceEnded, MaintenanceStarted, Operation
from engine.observe.fleet.instances import SEVERAL_HOSTS_SINCE


def is_node_command(state: MachineState, operation: Operation) -> bool:
    """Check whether ``operation`` is a command that its author may sign as a node.

    Raises:
        OperationIgnored: The command concerns another node's service, or an operator's window.
    """
    if (
        not isinstance(operation, MaintenanceStarted | MaintenanceEnded | ChangeDeclared)
        or state.effective_policy.catalogue.version < SEVERAL_HOSTS_SINCE
        or author_kind_of(state.author, state.genesis) is not AuthorKind.EXECUTOR
    ):
        return False
    is_change = isinstance(operation, ChangeDeclared)
    for name in (
        (operation.service,) if isinstance(operation, ChangeDeclared) else operation.services
    ):
        if not is_executor_of(state, name):
            raise OperationIgnored("a node's key may do this only for that node's own services")
        window = None if is_change else state.planned.get(name)
        if window is not None and window.operator != state.author:
            raise OperationIgnored(
                f"{window.operator} started the maintenance window of {name}, so only an operator "
                "can change it"
            )
    return True
