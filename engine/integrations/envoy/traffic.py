"""How Envoy logs requests. No I/O."""

from engine.observe.checks.traffic.conventions import TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Add an access_log to its HTTP connection manager",
)
