"""A service's runtime parameters and blocking sessions, as its orchestrator reports them. No I/O.

An action may refer only to values that are reported here: a current value, an allowed new value or
a blocking session. Each agent takes them only from the status that it reads itself.
"""

from typing import Annotated

import msgspec

from engine.core.types import RuntimeParameterKind

MAX_PARAMETERS = 16
MAX_BLOCKERS = 8
MAX_VALUES = 8
ShortText = Annotated[str, msgspec.Meta(min_length=1, max_length=64)]


class RuntimeParameter(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A setting of a running service, such as its replica count, that ``SetParameter`` can change."""

    parameter: RuntimeParameterKind = msgspec.field(name="knob")
    now: ShortText
    """The current value."""
    may_be: Annotated[tuple[ShortText, ...], msgspec.Meta(max_length=MAX_VALUES)] = ()
    """The other allowed values, best first, such as earlier configurations or a larger size."""
    about: Annotated[str, msgspec.Meta(max_length=64)] = ""
    """Distinguishes parameters of the same kind: the caller of a route, or a process instance."""
    since_ms: int = 0
    """When the value last changed, in Unix milliseconds, or 0 if it is unchanged since the start."""
    is_full: bool = False
    """Whether the limit that this parameter sets is reached, so that further use is rejected."""


class BlockingSession(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A database session that blocks others, or a client that holds all connections."""

    session: ShortText
    started_ms: int
    waiting: int
    """Number of sessions that it blocks, or 0 if no other client can get a connection."""
    since_ms: int
    """When its transaction began, in Unix milliseconds."""
