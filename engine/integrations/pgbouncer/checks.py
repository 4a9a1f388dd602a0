"""The check of PgBouncer. The diagnosis uses it too, so general code defines it. No I/O."""

from engine.observe.checks.datastores.connections import POOL_EXHAUSTED

CHECKS = (POOL_EXHAUSTED,)
