"""The settings of the agents' input journals, from the ``[recording]`` table."""

from typing import Literal

import msgspec

Retention = Literal["incidents", "all", "none"]


class RecordingConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings for the journal in which each agent stores the telemetry that it receives."""

    keep: Retention = "incidents"
    """What the journal stores: the time around ``incidents``, ``all`` of the time, or ``none``."""
