"""The operations that operators submit: commands on plans, on incidents and on the swarm itself."""

from engine.core.types.kinds import Duty, Ending, Post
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


class Approved(Value, frozen=True, tag="approved"):
    """An operator's approval of exactly the plan that was displayed."""

    command: CommandId
    incident: IncidentKey
    version: int
    plan: Digest
    not_after_ms: int


class Refused(Value, frozen=True, tag="refused"):
    """An operator's rejection of exactly the plan that was displayed."""

    command: CommandId
    incident: IncidentKey
    version: int
    plan: Digest


class Frozen(Value, frozen=True, tag="frozen"):
    """An operator's command to freeze all automation."""

    command: CommandId


class Thawed(Value, frozen=True, tag="thawed"):
    """An operator's command to unfreeze automation."""

    command: CommandId


class TakenOver(Value, frozen=True, tag="taken-over"):
    """An operator's command to take manual control of an incident. The swarm then only monitors it."""

    command: CommandId
    incident: IncidentKey
    version: int


class Noted(Value, frozen=True, tag="noted"):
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


class Replaced(Value, frozen=True, tag="replaced"):
    """An operator's command to replace an agent's key. It takes effect in the next epoch."""

    command: CommandId
    agent: AgentId
    public_key: bytes
    claim: bytes
    """The new key's signature over the identity of the agent that it replaces, which proves possession."""


class Configured(Value, frozen=True, tag="configured"):
    """An operator's command to replace the policy. It takes effect in the next epoch."""

    command: CommandId
    rules: bytes
    """The encoded ``engine.consensus.cluster.policy.Rules``, which do not include the escalation settings."""


# --- since log format 2 ---------------------------------------------------------------------------


class Acknowledged(Grown, frozen=True, tag="acknowledged"):
    """A person's acknowledgement that they are handling an incident. It expires at ``until_ms``."""

    command: CommandId
    incident: IncidentKey
    until_ms: int
    """Expiry time in Unix milliseconds."""
    person: str = ""
    """The person's name in an external tool, if the notifier submits the acknowledgement for them."""
    way: str = ""
    """The external tool (channel) through which the person acknowledged."""


class Remarked(Grown, frozen=True, tag="remarked"):
    """A person's note on an incident, sent through an external tool. It never influences a decision."""

    command: CommandId
    incident: IncidentKey
    text: str
    person: str
    way: str


class Ended(Grown, frozen=True, tag="ended"):
    """An operator's command to close an incident manually."""

    command: CommandId
    incident: IncidentKey
    version: int
    how: Ending
    text: str = ""


class Paused(Grown, frozen=True, tag="paused"):
    """An operator's command to start a maintenance window, in which services are monitored but not fixed."""

    command: CommandId
    services: tuple[ServiceName, ...]
    until_ms: int
    """End time in Unix milliseconds. The window ends once f+1 agents report that time as passed."""
    why: str = ""


class Resumed(Grown, frozen=True, tag="resumed"):
    """An operator's command to end a maintenance window early."""

    command: CommandId
    services: tuple[ServiceName, ...]


class Arranged(Grown, frozen=True, tag="arranged"):
    """An operator's command to replace the fleet manifest. It takes effect in the next epoch."""

    command: CommandId
    fleet: bytes
    """The encoded ``engine.consensus.cluster.fleet_manifest.Manifest``."""


class Appointed(Grown, frozen=True, tag="appointed"):
    """An operator's command to register or change a key and its role. It takes effect in the next epoch."""

    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    duty: Duty | None = None
    """The operator's role, or None for a notifier, which submits responses on behalf of people."""


class Dismissed(Grown, frozen=True, tag="dismissed"):
    """An operator's command to revoke a key. It takes effect in the next epoch."""

    command: CommandId
    name: AuthorId


class Upgraded(Grown, frozen=True, tag="upgraded"):
    """An operator's command to upgrade the action catalogue and the log format, from the next epoch on."""

    command: CommandId
    catalogue: bytes
    """The encoded ``engine.consensus.cluster.catalogues.Catalogue``."""


# --- since log format 3 ---------------------------------------------------------------------------


class Edited(Grown, frozen=True, tag="edited"):
    """An operator's edits to parts of the fleet manifest, each with the old value that it replaces.

    Concurrent edits therefore all succeed, unless they change the same value.
    """

    SINCE = 3
    command: CommandId
    edits: bytes
    """Encoded ``engine.consensus.cluster.fleet_edits.Edits``."""


class Enrolled(Grown, frozen=True, tag="enrolled"):
    """An operator's command to register an executor's or external monitor's key, from the next epoch on."""

    SINCE = 3
    command: CommandId
    name: AuthorId
    post: Post
    public_key: bytes
    claim: bytes
    """The key's own signature over the name, which proves possession."""
    place: str = ""
    """The member's node or site. An executor acts on the fleet's services on that node."""


class Moved(Grown, frozen=True, tag="moved"):
    """An operator's command that moves an agent, executor or monitor to a node, from the next epoch on."""

    SINCE = 3
    command: CommandId
    name: AuthorId
    place: str


class Invited(Grown, frozen=True, tag="invited"):
    """An operator's command to register a one-time key, which the invitee can only swap for their own."""

    SINCE = 3
    command: CommandId
    name: AuthorId
    public_key: bytes
    claim: bytes
    duty: Duty
    """The role that the invited person gets after accepting."""
    until_ms: int
    """Expiry time in Unix milliseconds. The key expires once f+1 agents report that time as passed."""


class Accepted(Grown, frozen=True, tag="accepted"):
    """An invitee's command that replaces their one-time key with a key that only they hold."""

    SINCE = 3
    name: AuthorId
    """The invitee's name, under which the one-time key was registered."""
    public_key: bytes
    claim: bytes
