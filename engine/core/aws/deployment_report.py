"""The part of a deployed engine's heartbeat from which the health checks see that it works. No I/O."""

import msgspec

REPORT = "report"
"""The attribute of the heartbeat item that holds the report as JSON."""
MAX_ITEMS, MAX_CHARS = 5, 200
"""The limits of each list and each text. DynamoDB bills every write by its size."""


class DeploymentReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the engine has read and delivered."""

    has_quorum: bool = False
    services: int = 0
    """The number of services that have a resource."""
    read: int = 0
    """How many of them have a current state."""
    unread: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()
    """Why a part of the account is not checked."""
    channels: tuple[str, ...] = ()
    delivered_ms: dict[str, int] = {}
    """By channel, when it accepted the test notification."""
    undelivered: dict[str, str] = {}
    """By channel, why the test has failed."""
    notifier_problems: tuple[str, ...] = ()
    pending_fleet: str = ""
    """The changes of the deployed settings that take effect only with an operator's signature."""
    pending_policy: str = ""
