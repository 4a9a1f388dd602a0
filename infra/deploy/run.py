"""The data types of a deployment run: its phases, events and state.

Tags and field names are stored in journals. New ones may be added, but existing ones never change.
"""

from dataclasses import dataclass
from enum import StrEnum

import msgspec

__all__ = [
    "ENDS",
    "UNTOUCHED",
    "AnyEvent",
    "Approved",
    "Baked",
    "Began",
    "Broke",
    "Checked",
    "Event",
    "Finding",
    "Kind",
    "Phase",
    "Planned",
    "Preflighted",
    "Run",
    "Stopped",
    "Succeeded",
    "Synthesised",
    "Verdict",
]


class Kind(StrEnum):
    """The operation that a deployment run performs."""

    PLAN = "plan"
    APPLY = "apply"
    ROLLBACK = "rollback"
    DESTROY = "destroy"


class Phase(StrEnum):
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


ENDS = frozenset(
    {Phase.DONE, Phase.ROLLED_BACK, Phase.DESTROYED, Phase.REFUSED, Phase.FAILED},
)


UNTOUCHED = frozenset({Phase.PREFLIGHT, Phase.SYNTHESIS, Phase.PLAN, Phase.APPROVAL})
"""The phases in which nothing has been changed yet."""


class Verdict(StrEnum):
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


class Finding(msgspec.Struct, frozen=True):
    """The result of one pre-flight or health check."""

    name: str
    verdict: Verdict
    evidence: str
    latency_ms: float = 0.0
    tries: int = 1


class Event(msgspec.Struct, frozen=True, tag_field="event"):
    """Base class of the events in a deployment run."""


class Began(Event, frozen=True, tag="began"):
    """Event: a user requested the run."""

    number: int
    kind: Kind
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


class Preflighted(Event, frozen=True, tag="pre-flight"):
    """Event: the pre-flight checks finished with these results."""

    findings: tuple[Finding, ...]


class Synthesised(Event, frozen=True, tag="synthesised"):
    """Event: the cloud assembly was synthesised and stored."""

    assembly: str
    """Hexadecimal digest of all the assembly's files."""


class Planned(Event, frozen=True, tag="planned"):
    """Event: the plan was created."""

    plan: str
    """Hexadecimal digest of the plan, which an approval must give."""
    changes: int
    stacks: tuple[str, ...]
    """The stacks that change, in dependency order."""
    dangers: int


class Approved(Event, frozen=True, tag="approved"):
    """Event: a user approved one specific plan."""

    plan: str
    by: str
    typed_name: str = ""


class Succeeded(Event, frozen=True, tag="succeeded"):
    """Event: an apply, rollback or destroy step succeeded."""


class Checked(Event, frozen=True, tag="checked"):
    """Event: the health checks finished with these results."""

    findings: tuple[Finding, ...]


class Baked(Event, frozen=True, tag="baked"):
    """Event: the bake period ended, or an alarm fired during it."""

    alarms: tuple[str, ...] = ()
    watched: int = 0
    """Number of alarms that were watched."""


class Broke(Event, frozen=True, tag="broke"):
    """Event: the current step failed."""

    reason: str
    remedy: str = ""


class Stopped(Event, frozen=True, tag="stopped"):
    """Event: a user stopped the run, or a later run superseded it."""

    reason: str


@dataclass(frozen=True)
class Run:
    """The current state of a deployment run."""

    number: int = 0
    kind: Kind = Kind.APPLY
    environment: str = ""
    target: str = ""
    build: str = ""
    phase: Phase = Phase.PREFLIGHT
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
    findings: tuple[Finding, ...] = ()
    """The results of the latest health checks."""
    rollbacks: int = 0
    """Number of rollback attempts so far."""
    reason: str = ""
    """Why the run failed, was refused or was rolled back. Empty otherwise."""
    remedy: str = ""
    """What the user can do to fix the problem."""

    @property
    def over(self) -> bool:
        """Whether the run has ended."""
        return self.phase in ENDS

    @property
    def well(self) -> bool:
        """Whether the run achieved what was requested."""
        match self.kind:
            case Kind.PLAN:
                return self.phase is Phase.APPROVAL
            case Kind.APPLY:
                return self.phase is Phase.DONE
            case Kind.ROLLBACK:
                return self.phase is Phase.ROLLED_BACK
            case Kind.DESTROY:
                return self.phase is Phase.DESTROYED


AnyEvent = (
    Began
    | Preflighted
    | Synthesised
    | Planned
    | Approved
    | Succeeded
    | Checked
    | Baked
    | Broke
    | Stopped
)
