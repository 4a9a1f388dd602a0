"""The checks that only PostgreSQL has. No I/O."""

from engine.integrations.postgres.retention import ARCHIVING, SLOT, WRAPAROUND
from engine.observe.checks.datastores.replication import PRIMARY_LOST

CHECKS = (PRIMARY_LOST, SLOT, ARCHIVING, WRAPAROUND)
