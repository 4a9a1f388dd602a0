"""How often the sources of an agent's telemetry have declared that they deliver. No I/O."""

from typing import NamedTuple


class Cadence(NamedTuple):
    """The interval that each kind of source declares for all services, or 0 if it declares none.

    A source with an interval is missing from the start until it delivers. A source without one is
    expected only after it has delivered, because a user's fleet may not have it at all.
    """

    status_ms: int = 0
    """The orchestrator's status."""
    calls_ms: int = 0
    """The counts of calls between services."""
    health_ms: int = 0
    """This agent's own health checks. Without an interval, the agents take turns and retry a failure."""


UNDECLARED = Cadence()
EVERY_SECOND = Cadence(1_000, 1_000, 1_000)
"""The cadence of the demo shop's sources. A drill lasts only a minute."""


def cadence_of(*, is_demo: bool) -> Cadence:
    """Return the cadence for recorded telemetry, whose sources do not run and so cannot declare it."""
    return EVERY_SECOND if is_demo else UNDECLARED
