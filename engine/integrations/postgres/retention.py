"""The checks of what PostgreSQL retains for too long: WAL and old transaction ids. No I/O."""

from engine.core.quantities import format_size
from engine.core.types import FaultKind
from engine.observe.checks.datastores.replication import ReplicationState
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_FINDINGS_PER_CHECK

SLOT_BYTES = 1 << 30
MAX_AGE = 2**31 - 1
WARNING_AGE = 1_500_000_000
CRITICAL_AGE = MAX_AGE - 12_000_000
"""PostgreSQL stops writing 3 million ids before the limit (1 million before version 14)."""

SLOT = Check(
    id="postgres.replication_slot",
    title="An unused replication slot retains WAL",
    why="PostgreSQL keeps all WAL for the slot until the disk is full.",
    condition="The finding is informational if a replication slot is inactive. The finding is a "
    "warning if an inactive slot has retained at least 1 GiB of WAL for 1 minute.",
    unit="bytes",
    permission="the PostgreSQL role pg_monitor",
    fault=FaultKind.LEAK,
)
ARCHIVING = Check(
    id="postgres.archiving",
    title="WAL archiving fails",
    why="Point-in-time recovery misses recent writes, and WAL accumulates until the disk is full.",
    condition="The finding is a warning if PostgreSQL has been failing to archive a WAL file for 1 "
    "minute.",
    unit="failures",
    permission="the PostgreSQL role pg_monitor",
    fault=FaultKind.FAILED,
)
WRAPAROUND = Check(
    id="postgres.wraparound",
    title="PostgreSQL is running out of transaction ids",
    why="PostgreSQL stops accepting writes until the database has been vacuumed.",
    condition="The finding is a warning if the oldest transaction id or multixact id in a database "
    "reaches an age of 1.5 billion. The finding is critical if only 12 million ids are "
    "left before wraparound.",
    unit="transactions",
    fault=FaultKind.USED_UP,
)


def wraparound_findings(store: Store, database: str, age: int) -> list[CheckFinding]:
    """Return a finding if the ``age`` of the oldest transaction id in ``database`` is close to wraparound."""
    if age < WARNING_AGE:
        return []
    return [
        store.finding(
            WRAPAROUND,
            FindingSeverity.CRITICAL if age >= CRITICAL_AGE else FindingSeverity.WARNING,
            f"The database {database} of {store.service} has {max(0, MAX_AGE - age):,} transaction "
            "ids left before wraparound. It needs a vacuum.",
            about=CheckedObject("database", database),
            command=store.sql(
                "SELECT datname, age(datfrozenxid), mxid_age(datminmxid) FROM pg_database"
            ),
            value=age,
            limit=MAX_AGE,
        )
    ]


def _wal_findings(store: Store, state: ReplicationState) -> list[CheckFinding]:
    findings = [
        store.finding(
            SLOT,
            FindingSeverity.WARNING if retained >= SLOT_BYTES else FindingSeverity.INFO,
            f"The replication slot {name} of {store.service} is inactive and retains "
            f"{format_size(retained)} of WAL.",
            about=CheckedObject("slot", name),
            command=store.sql("SELECT * FROM pg_replication_slots"),
            value=retained,
            limit=SLOT_BYTES,
        )
        for name, retained in state.inactive_slots[:MAX_FINDINGS_PER_CHECK]
    ]
    if state.unarchived:
        findings.append(
            store.finding(
                ARCHIVING,
                FindingSeverity.WARNING,
                f"{store.service} cannot archive the WAL file {state.unarchived}.",
                command=store.sql("SELECT * FROM pg_stat_archiver"),
                value=state.archive_failures,
            )
        )
    return findings


RETENTION = _wal_findings
