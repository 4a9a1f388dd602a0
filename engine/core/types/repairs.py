"""The typed remediation actions, and the plans that consist of them."""

import msgspec

from engine.core.types.evidence import Hypothesis, InstanceId
from engine.core.types.guarded_actions import GuardedAction
from engine.core.types.kinds import RiskLevel, RuntimeParameterKind
from engine.core.types.names import Grown, ServiceName, Value


class RestartService(Value, frozen=True, tag="restart-service"):
    """Action that stops the given process instance, if it still runs, and starts the same release again."""

    service: ServiceName
    process_instance: InstanceId = msgspec.field(name="generation")


class RollBack(Value, frozen=True, tag="roll-back"):
    """Action that rolls a service back to an earlier release, replacing the given process instance."""

    service: ServiceName
    process_instance: InstanceId = msgspec.field(name="generation")
    to_release: str


class RedeployRelease(Value, frozen=True, tag="deploy"):
    """Action that redeploys the release that a ``RollBack`` replaced. It is the undo of a rollback."""

    service: ServiceName
    to_release: str


Action = RestartService | RollBack | RedeployRelease
"""The actions that the executors of every release support."""


class SetParameter(Grown, frozen=True, tag="adjust"):
    """Action that changes a service's runtime parameter from ``old`` to ``new``. Its undo reverts it.

    It is executed only if the current value is ``old``, and counts as done once the value is ``new``.
    """

    service: ServiceName
    parameter: RuntimeParameterKind = msgspec.field(name="knob")
    old: str
    new: str
    about: str = ""
    """The affected caller (for a route) or replica (for an instance), if there are several."""
    lapses_s: int = 0
    """Seconds after which the change is reverted automatically, or 0 for never."""


class EndSession(Grown, frozen=True, tag="end-session"):
    """Action that ends a blocking database session, or all sessions of a client that holds too many."""

    service: ServiceName
    session: str
    """The session's ID, or the client's name."""
    started_ms: int
    """The session's start time, which distinguishes it from other sessions with the same ID."""


class FlushCache(Grown, frozen=True, tag="flush-cache"):
    """Action that empties the cache of the given process instance."""

    service: ServiceName
    process_instance: InstanceId = msgspec.field(name="generation")


Repair = Action | SetParameter | EndSession | FlushCache | GuardedAction
"""Any action that a plan can contain. The active catalogue defines which ones may be proposed."""


class TruncatedBlastRadius(Grown, frozen=True):
    """A plan's blast radius, if it has too many services to list them all."""

    first: tuple[ServiceName, ...]
    """The services that the plan acts on, and their nearest callers."""
    more: int


class RemediationPlan(Value, frozen=True, omit_defaults=True):
    """A remediation plan: typed actions with the hypothesis, blast radius, risk and undo."""

    actions: tuple[Repair, ...]
    """The actions, executed in order. ``StepExecuted.step`` is a zero-based index into them."""
    undo: tuple[Repair, ...]
    """The actions that revert the plan. Empty if the catalogue defines no undo for its actions."""
    hypothesis: Hypothesis
    """The diagnosed fault that the plan is meant to fix."""
    blast_radius: tuple[ServiceName, ...] | TruncatedBlastRadius
    """The services that the actions may affect."""
    risk: RiskLevel
    not_after_ms: int
    """Expiry time in Unix milliseconds, after which the plan must not be executed."""
    approval_reasons: tuple[str, ...] = ()
    """The sorted ids of the reasons for which the plan needs approval. From format 5 on."""

    @property
    def reached(self) -> tuple[ServiceName, ...]:
        """The services in the blast radius that are listed by name."""
        return (
            self.blast_radius.first
            if isinstance(self.blast_radius, TruncatedBlastRadius)
            else self.blast_radius
        )

    @property
    def reached_unnamed(self) -> int:
        """Number of further services in the blast radius that are not listed by name."""
        return self.blast_radius.more if isinstance(self.blast_radius, TruncatedBlastRadius) else 0
