"""The list of checks of PostgreSQL, PgBouncer, MySQL, Redis and RabbitMQ. No I/O."""

from engine.checks.datastores.counters import WRAPAROUND
from engine.checks.datastores.database import DATABASE_CHECKS
from engine.checks.datastores.queues import QUEUE_CHECKS
from engine.checks.datastores.replication import ARCHIVING, SLOT
from engine.checks.model import Check
from engine.integrations.pgbouncer.pools import POOL_EXHAUSTED
from engine.integrations.postgres.standby import PRIMARY_LOST
from engine.integrations.rabbitmq.findings import ALARM
from engine.integrations.redis.findings import REDIS_CHECKS

CHECKS: tuple[Check, ...] = tuple(
    dict.fromkeys(
        (
            *DATABASE_CHECKS,
            POOL_EXHAUSTED,
            PRIMARY_LOST,
            SLOT,
            ARCHIVING,
            WRAPAROUND,
            *REDIS_CHECKS,
            *QUEUE_CHECKS,
            ALARM,
        )
    )
)
