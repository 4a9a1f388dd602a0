"""How Traefik logs requests. No I/O."""

from engine.observe.checks.traffic.conventions import TrafficConventions

TRAFFIC = TrafficConventions(
    how_to_enable="Start it with --accesslog=true",
    log_directories=("/var/log/traefik",),
)
