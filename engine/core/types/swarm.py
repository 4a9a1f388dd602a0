"""Status reports that agents send for display only. They bypass consensus and are not verified."""

import msgspec

from engine.core.types.names import AgentId, Digest, ServiceName


class TraceEvent(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """One consensus message, as recorded by the agent that received it. For display only."""

    sender: AgentId
    receiver: AgentId
    kind: str
    """The message type, such as ``prepare``, or ``passed-on prepare`` if another agent signed it."""
    view: int
    sequence_number: int
    digest: bytes
    """The first 8 bytes of the digest, which are enough to tell two digests apart in a display."""
    sent_ns: int
    """The send time by the sender's monotonic clock, as stated in the message, or 0 if it has none."""
    received_ns: int
    refused: str = ""
    """The reason why the message was dropped or rejected. Empty if it was accepted."""


class Vitals(msgspec.Struct, frozen=True, array_like=True):
    """The consensus progress and health that an agent reports once a second, for display only."""

    agent: AgentId
    view: int
    executed: int
    """The highest sequence number that the agent has executed."""
    phase: str
    """The replica's consensus phase: idle, pre-prepared, prepared, committed or view-change."""
    window_age_ms: int
    """Age of the agent's newest observation, or -1 before the first one."""
    trace_dropped: int
    bus_dropped: int
    ready: bool
    """Whether the agent receives telemetry from the fleet and follows the log."""


class AgentCatalogueSupport(msgspec.Struct, frozen=True, array_like=True):
    """An agent's periodic report of the action catalogues that its software version supports, by hash."""

    agent: AgentId
    catalogues: tuple[Digest, ...]


class AgentProbeReport(msgspec.Struct, frozen=True, array_like=True):
    """An agent's report of its latest synthetic probe of a user-facing URL, outside the ledger."""

    agent: AgentId
    service: ServiceName
    """The user-facing service that was probed."""
    at_ms: int
    """Time at which the latest response arrived."""
    failing_ms: int
    """Start time of the first failed probe since the last success, or 0 if the latest one succeeded."""
    took_ms: int
