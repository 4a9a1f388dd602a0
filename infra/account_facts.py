"""What a deployment has read from the account and the settings, so that synthesis makes no call. No I/O."""

from typing import Any

import msgspec

Statement = dict[str, Any]
NETWORK_METADATA_KEY = "IncidentCommanderNetwork"
"""The template metadata key of the ``Network``, by which an update stays in the same subnets."""
PLAN_METADATA_KEY = "IncidentCommanderPlan"
"""The template metadata key of the notes and of the cost of polling."""


class Subnet(msgspec.Struct, frozen=True):
    """A subnet of an existing VPC."""

    id: str
    zone: str
    route_table: str
    cidr: str


class Network(msgspec.Struct, frozen=True):
    """Where the tasks run. The default is a new VPC in the environment's usual zones."""

    vpc: str = ""
    subnets: tuple[Subnet, ...] = ()
    zones: tuple[str, ...] = ()
    is_public: bool = False
    """Whether a task needs a public address to reach AWS."""


class DatabaseRule(msgspec.Struct, frozen=True, order=True):
    """The way from the tasks to a security group of the user's databases."""

    group: str
    port: int
    has_consent: bool
    """Whether the deployment may add the inbound rule to that group."""


class PlanNote(msgspec.Struct, frozen=True):
    """A sentence that the user should read before approving the plan."""

    kind: str
    text: str
    is_warning: bool = False


class Grants(msgspec.Struct, frozen=True):
    """The permissions that depend on the settings."""

    reads_account: bool = False
    """Whether the settings have resources of ``connect --aws``."""
    has_handwritten_resources: bool = True
    is_read_only: bool = False
    fix_policies: tuple[dict[str, Any], ...] = ()
    statements: dict[str, list[Statement]] = {}
    """By component, the access to secrets and to the user's own topic."""


class AccountFacts(msgspec.Struct, frozen=True):
    """All inputs of the stacks that are not fixed for an environment."""

    network: Network = Network()
    databases: tuple[DatabaseRule, ...] = ()
    outbound_ports: tuple[int, ...] = ()
    """The ports other than 443 that the settings name."""
    grants: Grants = msgspec.field(default_factory=Grants)
    polling_usd: float = 0.0
    notes: tuple[PlanNote, ...] = ()
    notify_digest: str = ""
    """A value that changes whenever the channels must be tested again."""
    paging_topic: str = ""
    """The ARN of the user's own topic for pages, if it is in the same account and region."""
