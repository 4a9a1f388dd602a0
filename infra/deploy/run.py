"""The data types of a deployment run: its phases, events and state.

Tags and field names are stored in journals. New ones may be added, but existing ones never change.
"""

from dataclasses import dataclass
from enum import StrEnum

import msgspec


class DeployKind(StrEnum):
    """The operation that a deployment run performs."""

    PLAN = "plan"
    APPLY = "apply"
    ROLLBACK = "rollback"
    DESTROY = "destroy"


class DeployPhase(StrEnum):
    """The phase of a deployment run."""

    PREFLIGHT = "pre-flight"
    SYNTHESIS = "synthesis"
    PLAN = "plan"
    APPROVAL = "approval"
    APPLY = "apply"
    HEALTH = "health"
    BAKE = "bake"
    ROLLBACK = "rollback"
    RECHECK = "recheck"
    DESTROY = "destroy"
    DONE = "done"
    ROLLED_BACK = "rolled back"
    DESTROYED = "destroyed"
    REFUSED = "refused"
    """The run ended without changing anything."""
    FAILED = "failed"
    """The run failed after making changes and needs an operator. ``remedy`` has the next step."""


FINAL_PHASES = frozenset(
    {
        DeployPhase.DONE,
        DeployPhase.ROLLED_BACK,
        DeployPhase.DESTROYED,
        DeployPhase.REFUSED,
        DeployPhase.FAILED,
    },
)


PRE_CHANGE_PHASES = frozenset(
    {DeployPhase.PREFLIGHT, DeployPhase.SYNTHESIS, DeployPhase.PLAN, DeployPhase.APPROVAL}
)
"""The phases in which nothing has been changed yet."""


class DeployCheckVerdict(StrEnum):
    """The verdict of a pre-flight or health check."""

    OK = "ok"
    DEGRADED = "degraded"
    """The component works, but worse than it should. This does not stop a deployment."""
    CONTROL_PLANE_ONLY = "control-plane-only"
    """The resource exists in the emulator, but its function is not emulated and so is unverified."""
    NOT_CHECKED = "not-checked"
    """The check could not run here. This never counts as a pass."""
    PAUSED = "paused"
    """A user paused the environment."""
    FAILED = "failed"


class DeployCheckResult(msgspec.Struct, frozen=True):
    """The result of one pre-flight or health check."""

    name: str
    verdict: DeployCheckVerdict
    evidence: str
    latency_ms: float = 0.0
    tries: int = 1


class DeployEvent(msgspec.Struct, frozen=True, tag_field="event"):
    """Base class of the events in a deployment run."""


class DeployStarted(DeployEvent, frozen=True, tag="began"):
    """Event: a user started a deployment run."""

    number: int
    kind: DeployKind
    environment: str
    target: str
    """A description of the target's account, region and endpoint."""
    build: str
    needs_approval: bool
    """Whether a user must approve the plan by its digest."""
    needs_name: bool
    """Whether the user must also type the environment's name."""
    bake_s: int
    good: int = 0
    """The run to roll back to if this one fails, or 0 if there is no known good run."""


class PreflightCompleted(DeployEvent, frozen=True, tag="pre-flight"):
    """Event: the pre-flight checks finished with these results."""

    findings: tuple[DeployCheckResult, ...]


class AssemblySynthesised(DeployEvent, frozen=True, tag="synthesised"):
    """Event: the cloud assembly was synthesised and stored."""

    assembly: str
    """Hexadecimal digest of all the assembly's files."""


class DeployPlanned(DeployEvent, frozen=True, tag="planned"):
    """Event: the deployment plan was created."""

    plan: str
    """Hexadecimal digest of the plan, which an approval must give."""
    changes: int
    stacks: tuple[str, ...]
    """The stacks that change, in dependency order."""
    dangers: int


class DeployApproved(DeployEvent, frozen=True, tag="approved"):
    """Event: a user approved one specific plan."""

    plan: str
    by: str
    typed_name: str = ""


class DeployStepSucceeded(DeployEvent, frozen=True, tag="succeeded"):
    """Event: an apply, rollback or destroy step succeeded."""


class DeployHealthChecked(DeployEvent, frozen=True, tag="checked"):
    """Event: the health checks finished with these results."""

    findings: tuple[DeployCheckResult, ...]


class BakeCompleted(DeployEvent, frozen=True, tag="baked"):
    """Event: the period of watching alarms after a deployment ended, or an alarm fired during it."""

    alarms: tuple[str, ...] = ()
    watched: int = 0
    """Number of alarms that were watched."""


class DeployStepFailed(DeployEvent, frozen=True, tag="broke"):
    """Event: the current step failed."""

    reason: str
    remedy: str = ""


class DeployStopped(DeployEvent, frozen=True, tag="stopped"):
    """Event: a user stopped the deployment run, or a later run superseded it."""

    reason: str


@dataclass(frozen=True)
class DeployRunState:
    """The current state of a deployment run."""

    number: int = 0
    kind: DeployKind = DeployKind.APPLY
    environment: str = ""
    target: str = ""
    build: str = ""
    phase: DeployPhase = DeployPhase.PREFLIGHT
    needs_approval: bool = True
    needs_name: bool = True
    bake_s: int = 0
    good: int = 0
    assembly: str = ""
    plan: str = ""
    changes: int = 0
    dangers: int = 0
    stacks: tuple[str, ...] = ()
    approved_by: str = ""
    findings: tuple[DeployCheckResult, ...] = ()
    """The results of the latest health checks."""
    rollbacks: int = 0
    """Number of rollback attempts so far."""
    reason: str = ""
    """Why the run failed, was refused or was rolled back. Empty otherwise."""
    remedy: str = ""
    """What the user can do to fix the problem."""

    @property
    def over(self) -> bool:
        """Whether the deployment run has ended."""
        return self.phase in FINAL_PHASES

    @property
    def is_successful(self) -> bool:
        """Whether the requested plan, apply, rollback or destroy operation succeeded."""
        match self.kind:
            case DeployKind.PLAN:
                return self.phase is DeployPhase.APPROVAL
            case DeployKind.APPLY:
                return self.phase is DeployPhase.DONE
            case DeployKind.ROLLBACK:
                return self.phase is DeployPhase.ROLLED_BACK
            case DeployKind.DESTROY:
                return self.phase is DeployPhase.DESTROYED


AnyDeployEvent = (
    DeployStarted
    | PreflightCompleted
    | AssemblySynthesised
    | DeployPlanned
    | DeployApproved
    | DeployStepSucceeded
    | DeployHealthChecked
    | BakeCompleted
    | DeployStepFailed
    | DeployStopped
)
