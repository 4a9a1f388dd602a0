"""The list of checks of databases, caches and brokers. No I/O."""

from engine.checks.datastores.connections import CONNECTION_LEAK
from engine.checks.datastores.database import DATABASE_CHECKS
from engine.checks.datastores.queues import QUEUE_CHECKS
from engine.checks.integration_checks import checks_of
from engine.checks.model import Check
from engine.core.integrations import Role

CHECKS: tuple[Check, ...] = (
    *DATABASE_CHECKS,
    CONNECTION_LEAK,
    *QUEUE_CHECKS,
    *checks_of(Role.STORE),
)
