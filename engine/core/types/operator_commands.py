"""The operations that operators submit: commands on plans, on incidents and on the swarm itself."""

import msgspec

from engine.core.types.kinds import EnrolledRole, ManualResolution, OperatorRole
from engine.core.types.names import (
    AgentId,
    AuthorId,
    CommandId,
    Digest,
    Grown,
    IncidentKey,
    ServiceName,
    Value,
)


class PlanApproved(Value, frozen=True, tag="approved"):
    """An operator's approval of exactly the plan that was displayed."""

    command: CommandId
    incident: IncidentKey
    version: int
    plan: Digest
    not_after_ms: int


class PlanRejected(Value, frozen=True, tag="refused"):
    """An operator's rejection of exactly the plan that was displayed."""

    command: CommandId
    incident: IncidentKey
    version: int
    plan: Digest


class AttemptApproved(Grown, frozen=True, tag="plan-approved"):
    """An operator's approval or rejection of a plan, which stays valid while the agents vote."""

    SINCE = 4
    REVISION = 2
    command: CommandId
    incident: IncidentKey
    attempt: int
    plan: Digest
    approved: bool


class AutomationFrozen(Value, frozen=True, tag="frozen"):
    """An operator's command to freeze all automation."""

    command: CommandId


class AutomationUnfrozen(Value, frozen=True, tag="thawed"):
    """An operator's command to unfreeze automation."""

    command: CommandId


class IncidentTakenOver(Value, frozen=True, tag="taken-over"):
    """An operator's command to take manual control of an incident. The swarm then only monitors it."""

    command: CommandId
    incident: IncidentKey
    version: int


class NoteAdded(Value, frozen=True, tag="noted"):
    """An operator's note on an incident. It never influences a decision."""

    command: CommandId
    incident: IncidentKey
    text: str


class UndoRequested(Value, frozen=True, tag="undo-requested"):
    """An operator's request to undo a plan that was executed."""

    command: CommandId
    incident: IncidentKey
    version: int
    plan: Digest


class AgentKeyReplaced(Value, frozen=True, tag="replaced"):
    """An operator's command to replace an agent's key. It takes effect in the next epoch."""

    command: CommandId
    agent: AgentId
    public_key: bytes
    claim: bytes
    """The new key's signature over the identity of the agent that it replaces, which proves possession."""


class PolicyChanged(Value, frozen=True, tag="configured"):
    """An operator's command to replace the policy. It takes effect in the next epoch."""

    command: CommandId
    rules: bytes
    """The encoded ``engine.consensus.cluster.policy.Rules``, which do not include the escalation settings."""


# --- since log format 2 ---------------------------------------------------------------------------


class IncidentAcknowledged(Grown, frozen=True, tag="acknowledged"):
    """A person's acknowledgement that they are handling an incident. It expires at ``until_ms``."""

    command: CommandId
    incident: IncidentKey
    until_ms: int
    """Expiry time in Unix milliseconds."""
    person: str = ""
    """The person's name in an external tool, if the notifier submits the acknowledgement for them."""
    channel: str = msgspec.field(name="way", default="")
    """The external tool (channel) through which the person acknowledged."""


class ExternalNoteAdded(Grown, frozen=True, tag="remarked"):
    """A person's note on an incident, sent through an external tool. It never influences a decision."""

    command: CommandId
    incident: IncidentKey
    text: str
    person: str
    channel: str = msgspec.field(name="way")


class IncidentClosedManually(Grown, frozen=True, tag="ended"):
    """An operator's command to close an incident manually."""

    command: CommandId
    incident: IncidentKey
    version: int
    how: ManualResolution
    text: str = ""


class MaintenanceStarted(Grown, frozen=True, tag="paused"):
    """An operator's command to start a maintenance window, in which services are monitored but not fixed."""

    command: CommandId
    services: tuple[ServiceName, ...]
    until_ms: int
    """End time in Unix milliseconds. The window ends once f+1 agents report that time as passed."""
    why: str = ""


class MaintenanceEnded(Grown, frozen=True, tag="resumed"):
    """An operator's command to end a maintenance window early."""

    command: CommandId
    services: tuple[ServiceName, ...]


class FleetReplaced(Grown, frozen=True, tag="arranged"):
    """An operator's command to replace the fleet manifest. It takes effect in the next epoch."""

    command: CommandId
    fleet: bytes
    """The encoded ``engine.observe.fleet.manifest.Manifest``."""


class RoleGranted(Grown, frozen=True, tag="appointed"):
    """An operator's command to register the key of another person or of the notifier, or to change a key's role.

    The command takes effect in the next epoch (version of the cluster configuration).
    """

    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    role: OperatorRole | None = msgspec.field(name="duty", default=None)
    """The operator's role, or None for a notifier, which submits responses on behalf of people."""


class KeyRevoked(Grown, frozen=True, tag="dismissed"):
    """An operator's command to revoke a key. It takes effect in the next epoch."""

    command: CommandId
    name: AuthorId


class CatalogueUpgraded(Grown, frozen=True, tag="upgraded"):
    """An operator's command to upgrade the list of allowed remediation actions and the log format.

    It takes effect in the next epoch (version of the cluster configuration).
    """

    command: CommandId
    catalogue: bytes
    """The encoded ``engine.consensus.cluster.catalogues.Catalogue``."""


# --- since log format 3 ---------------------------------------------------------------------------


class FleetEdited(Grown, frozen=True, tag="edited"):
    """An operator's edits to parts of the fleet manifest, each with the old value that it replaces.

    Concurrent edits therefore all succeed, unless they change the same value.
    """

    SINCE = 3
    command: CommandId
    edits: bytes
    """Encoded ``engine.consensus.cluster.fleet_edits.Edits``."""


class MemberEnrolled(Grown, frozen=True, tag="enrolled"):
    """An operator's command to register the key of an executor or an external monitor.

    It takes effect in the next epoch (version of the cluster configuration).
    """

    SINCE = 3
    command: CommandId
    name: AuthorId
    post: EnrolledRole
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    node: str = msgspec.field(name="place", default="")
    """The member's node or site. An executor acts on the fleet's services on that node."""


class MemberMoved(Grown, frozen=True, tag="moved"):
    """An operator's command to move an agent, executor or external monitor to another node.

    It takes effect in the next epoch (version of the cluster configuration).
    """

    SINCE = 3
    command: CommandId
    name: AuthorId
    node: str = msgspec.field(name="place")


class OperatorInvited(Grown, frozen=True, tag="invited"):
    """An operator's command to invite a new operator by registering a one-time key.

    The invited person can use that key only to register a key of their own.
    """

    SINCE = 3
    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    role: OperatorRole = msgspec.field(name="duty")
    """The role that the invited person gets after accepting."""
    until_ms: int
    """Expiry time in Unix milliseconds. The key expires once f+1 agents report that time as passed."""


class InvitationAccepted(Grown, frozen=True, tag="accepted"):
    """An invitee's command that replaces their one-time key with a key that only they hold."""

    SINCE = 3
    name: AuthorId
    """The invitee's name, under which the one-time key was registered."""
    public_key: bytes
    claim: bytes
