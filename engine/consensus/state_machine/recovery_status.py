"""The agreed attribute that says how well an incident's recovery is proven. No I/O."""

from enum import StrEnum

RECOVERY = "recovery"
"""The attribute's name. Its subject is an incident, and its value is one ``RecoveryStatus``."""


class RecoveryStatus(StrEnum):
    """What the agents know about a recovery. The values are stored in ledgers."""

    AWAITED = "awaited"
    """Nothing fails any more, but no request has succeeded where requests failed."""
    UNVERIFIED = "unverified"
    """The agents have stopped waiting for evidence of a recovery."""
    POSTPONED = "postponed"
    """Nothing fails after a restart, but the leak that made it necessary is not known to have ended."""
    UNACCEPTED = "unaccepted"
    """A symptom has lasted until it became the baseline, so only a person can close the incident."""
    LASTED = "lasted"
    """The probation of the incident's fix is over."""
