"""The results of one machine's probes of the other machines. No I/O."""

from enum import StrEnum

import msgspec

MAX_PROBES = 512
"""Maximum number of addresses that one machine probes."""


class ProbeOutcome(StrEnum):
    """The result of one attempt to connect."""

    CONNECTED = "connected"
    REFUSED = "refused"
    """Something has answered, so the host is probably running."""
    NO_ANSWER = "no answer"


class PathProbe(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of the path to a port of another machine, which has accepted a connection before."""

    node: str
    service: str
    address: str
    outcome: ProbeOutcome = ProbeOutcome.CONNECTED
    failing_ms: int = 0
    """The time from the start of the first probe with this outcome to the end of the latest one."""
    callers: tuple[str, ...] = ()
    """The services of the probing machine that use the address."""
