"""The checks that only PostgreSQL has. General code uses them too, and so defines them. No I/O."""

from engine.checks.datastores.counters import WRAPAROUND
from engine.checks.datastores.replication import ARCHIVING, PRIMARY_LOST, SLOT

CHECKS = (PRIMARY_LOST, SLOT, ARCHIVING, WRAPAROUND)
