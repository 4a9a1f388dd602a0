"""The names that telemetry sources share with the clients that show their status."""

from enum import StrEnum

PROBE_SOURCE = "promise to users"
"""Key of the synthetic probe in ``ScreenState.sources``. It is present only if a probe is configured."""


class DropReason(StrEnum):
    """Why a source's data was last dropped, if a notice or a hint depends on it."""

    OTHER = ""
    OVERLOAD = "overload"
    UNKNOWN_SERVICE = "unknown-service"
