"""The list of checks of databases, caches and brokers. No I/O."""

from engine.core.integrations import Role
from engine.observe.checks.datastores.connections import CONNECTION_LEAK
from engine.observe.checks.datastores.database import DATABASE_CHECKS
from engine.observe.checks.datastores.queues import QUEUE_CHECKS
from engine.observe.checks.integration_checks import checks_of
from engine.observe.checks.model import Check

CHECKS: tuple[Check, ...] = (
    *DATABASE_CHECKS,
    CONNECTION_LEAK,
    *QUEUE_CHECKS,
    *checks_of(Role.STORE),
)
