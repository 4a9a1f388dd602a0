"""The result of polling a service's state from any orchestrator, and the error if that fails."""

import msgspec

from engine.core.lifecycle import ActionHold, ContainerHealth, OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.fleet.manifest import ReleaseChange
from engine.observe.fleet.replica_status import ReplicaStatus
from engine.observe.fleet.runtime_parameters import RuntimeParameter


class StateUnavailableError(Exception):
    """A service's state cannot be read now. The error has the reason and a command that fixes it."""

    def __init__(self, why: str, fix: str = "", *, is_denied: bool = False) -> None:
        super().__init__(why)
        self.fix = fix
        self.is_denied = is_denied


class ObservedState(msgspec.Struct, frozen=True):
    """The state of a service at one poll."""

    alive: bool
    run: str = ""
    """A stable ID of the process instance. Empty if the service is down and has no such ID."""
    pid: int = 0
    """The process ID, or 0 if unknown."""
    started_ms: int = 0
    """The start time in Unix milliseconds, or 0 if unknown."""
    release: str = ""
    exit: str = ""
    """How the last process exited. Empty while the service is running."""
    on_purpose: bool = False
    """Whether the service was stopped on purpose, which is not a fault."""
    restarts: int = 0
    """How often the orchestrator has restarted the service automatically."""
    last_exit: str = ""
    """How the previous process exited, if it was restarted automatically."""
    findings: tuple[OrchestratorFinding, ...] = msgspec.field(name="complaints", default=())
    """The orchestrator's findings on why the service does not work."""
    past: tuple[ReleaseChange, ...] = ()
    """Earlier releases, oldest first, if the orchestrator keeps a history."""
    parameters: tuple[RuntimeParameter, ...] = msgspec.field(name="dials", default=())
    """The runtime parameters that the orchestrator itself can change."""
    phase: OrchestratorPhase = OrchestratorPhase.NONE
    """The lifecycle phase that the orchestrator reports."""
    ended_ms: int = 0
    """When the last process exited, in Unix milliseconds, or 0 if unknown."""
    replaced_by: Who | None = None
    """Who replaced the previous process; the orchestrator if it exited by itself. None if this must be derived from the restart count."""
    replicas: int = 0
    """The desired number of replicas, or 0 for a service that is a single process."""
    made: str = ""
    """The ID of the created resource, such as a container. A new ID means new settings."""
    may_take_ms: int = 0
    """How long the orchestrator allows the current start to take, or 0 if unknown."""
    speaks: str = ""
    """The replica with the most informative log, if each has its own. Empty if any will do."""
    coming: ReleaseChange | None = None
    """A release that is being rolled out beside the live one but does not serve yet."""
    hold: ActionHold = ActionHold.NONE
    """An operation of the orchestrator that currently forbids actions on the service."""
    containers: tuple[tuple[str, int], ...] = ()
    """The ID and the main process of each running container of the service."""
    revision: str = ""
    """A text that changes whenever the service's containers or their settings may have changed."""
    each_replica: tuple[ReplicaStatus, ...] = ()
    """The state of each replica, if the orchestrator does not replace failing ones."""
    processes: tuple[int, ...] = ()
    """All main processes of a service that runs without containers, if it can have several."""
    health: ContainerHealth = ContainerHealth.NONE
    """The state of the newest container's own health check."""
    crashes_ms: tuple[int, ...] = ()
    """When the last processes crashed, oldest first, if the orchestrator has kept that."""
    stops_first: bool = True
    """False if a restart is a rolling replacement, which keeps an old instance until a new one is ready."""
