"""Lists the handlers of the guarded actions on one machine."""

from collections.abc import Mapping
from typing import NamedTuple

from engine.config.loader import EngineSettings
from engine.consensus.cluster.catalogues import DRAIN_INSTANCE, RESTART_EXHAUSTED
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    RestartReplica,
    RevertChange,
    RunCommand,
    StartService,
    StopQuery,
)
from engine.observe.changes.saved_states import SavedStates
from engine.observe.checks.runner import CheckScheduler
from engine.observe.platforms.restorer import RESTORERS
from engine.remediation.actions.action_log import ActionLog
from engine.remediation.actions.databases import (
    CloseIdleConnectionsHandler,
    Databases,
    StopQueryHandler,
)
from engine.remediation.actions.drain_instance import BalancerDrainHandler
from engine.remediation.actions.replicas import (
    DrainReplicaHandler,
    ReplicaFinder,
    RestartReplicaHandler,
)
from engine.remediation.actions.restart_exhausted import RestartExhaustedHandler
from engine.remediation.actions.revert_change import RevertChangeHandler
from engine.remediation.actions.run_command import RunCommandHandler
from engine.remediation.actions.start_service import StartServiceHandler
from engine.remediation.actuator.guarded_executor import Handlers
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader
from engine.server.actuator.host_handlers import host_handlers


class MachineAccess(NamedTuple):
    """What handlers need to read and change the services of this machine."""

    paths: DataPaths
    settings: EngineSettings
    bindings: Mapping[str, LocalBinding]
    reader: ServiceStateReader
    clock: Clock
    states: SavedStates | None = None
    """None if changes are not recorded."""
    checks: CheckScheduler | None = None
    """None if no checks run."""


def action_handlers(machine: MachineAccess) -> Handlers:
    """Return the handler of each type of guarded action."""
    handlers: Handlers = {}
    checks = machine.checks
    databases = Databases(lambda: checks.collectors if checks else (), machine.clock)
    if machine.states is not None:
        restorers = [
            create(
                {name: it for name, it in machine.bindings.items() if it.package_name == directory}
            )
            for directory, create in RESTORERS.all.items()
        ]
        handlers[RevertChange] = RevertChangeHandler(
            machine.states,
            machine.bindings,
            machine.reader,
            machine.paths.actuator / "replaced",
            restorers,
            save_snapshot=databases.retry_save,
        )
    handlers[RunCommand] = RunCommandHandler(
        machine.settings.action,
        ActionLog(machine.paths.actuator / "commands.jsonl", machine.clock),
        lambda: checks.report if checks else None,
    )
    starts = ActionLog(machine.paths.actuator / "starts.jsonl", machine.clock)
    handlers[StartService] = StartServiceHandler(machine.bindings, machine.reader, starts)
    exhausted = ActionLog(machine.paths.actuator / "exhausted-restarts.jsonl", machine.clock)
    handlers[RESTART_EXHAUSTED] = RestartExhaustedHandler(
        machine.bindings, machine.reader, exhausted
    )
    if checks is not None:
        handlers |= host_handlers(
            checks,
            machine.states,
            machine.bindings,
            machine.reader,
            machine.paths.actuator,
            machine.clock,
        )
    finder = ReplicaFinder(
        machine.bindings, machine.reader, machine.clock, lambda: checks.report if checks else None
    )
    restarts = ActionLog(machine.paths.actuator / "replica-restarts.jsonl", machine.clock)
    handlers[RestartReplica] = RestartReplicaHandler(finder, restarts)
    handlers[DrainReplica] = DrainReplicaHandler(finder)
    handlers[DRAIN_INSTANCE] = BalancerDrainHandler(
        lambda proxy: [pid for _, pid in machine.reader.processes_of(proxy)]
    )
    handlers[StopQuery] = StopQueryHandler(databases)
    handlers[CloseIdleConnections] = CloseIdleConnectionsHandler(databases)
    return handlers
