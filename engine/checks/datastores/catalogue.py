"""The list of checks of PostgreSQL, MySQL, Redis and RabbitMQ. No I/O."""

from engine.checks.model import Check

CHECKS: tuple[Check, ...] = ()
