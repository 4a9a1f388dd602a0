"""The mean durations of routes, in the form in which they outlast a restart. No I/O."""

from typing import NamedTuple

import msgspec

MAX_PER_LOG = 640
KEPT_MS = 35 * 86_400_000
"""How long the baseline of a route without requests is kept."""


class Baseline(NamedTuple):
    """How long the requests of a route, an upstream or a site usually take."""

    mean_ms: float = 0.0
    requests: int = 0
    until_ms: int = 0
    """The time of the last request that it includes."""
    slow: tuple[float, float] = (0.0, 0.0)
    """The unusually slow requests and all requests that make up the normal share of slow ones."""


class Baselines(msgspec.Struct):
    """The baselines by log, and by the kind and name of their series."""

    logs: dict[str, dict[str, Baseline]] = {}

    def forget_unused(self, now_ms: int) -> None:
        """Remove the baselines that are too old, and the oldest of a log that has too many."""
        for routes in self.logs.values():
            newest = sorted(routes.items(), key=lambda item: -item[1].until_ms)
            for rank, (route, baseline) in enumerate(newest):
                if rank >= MAX_PER_LOG or now_ms - baseline.until_ms > KEPT_MS:
                    del routes[route]
