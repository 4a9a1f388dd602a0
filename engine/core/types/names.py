"""Identifier types, size limits and the base classes of all values in the log."""

from typing import NewType

import msgspec

AuthorId = NewType("AuthorId", str)
"""Name of anyone who may sign a submission: an agent, the actuator, the SLO probe, an operator."""
AgentId = NewType("AgentId", AuthorId)
"""Name of one agent, for instance ``diagnosis-1``."""
ServiceName = NewType("ServiceName", str)
IncidentKey = NewType("IncidentKey", str)
"""An incident's key, ``fleet/subject#number``: the fleet, the affected service or SLO, and a counter."""
CommandId = NewType("CommandId", str)
"""An ID that an operator assigns to a command. If it is repeated, the first one in the log wins."""
Digest = NewType("Digest", bytes)
"""A SHA-256 digest, 32 bytes."""

MAX_TEXT = 240
"""Maximum length in characters of any text in an operation: names, templates and notes."""
MAX_ITEMS = 32
"""Maximum number of elements in any list in an operation."""


class Value(msgspec.Struct, frozen=True, gc=False, forbid_unknown_fields=True):
    """Base class of the immutable values that make up operations."""

    SINCE = 1
    """The first log format in which this type is allowed."""
    REVISION = 0
    """The first revision of the format ``SINCE`` in which this type is allowed."""


class Grown(Value, frozen=True, omit_defaults=True):
    """Base class of ledger values that may gain fields in later releases.

    Default values are not encoded, so adding a field with a default keeps all stored encodings
    unchanged and canonical. Never change a default, and never add a field to a released ``Value``.
    Put new content into a new subclass of this class.
    """

    SINCE = 2
