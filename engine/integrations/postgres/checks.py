"""The checks that only PostgreSQL has. No I/O."""

from engine.checks.datastores.replication import PRIMARY_LOST
from engine.integrations.postgres.retention import ARCHIVING, SLOT, WRAPAROUND

CHECKS = (PRIMARY_LOST, SLOT, ARCHIVING, WRAPAROUND)
