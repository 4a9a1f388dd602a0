"""The PgBouncer connection pooler."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="PgBouncer", role=Role.STORE, programs=r"pgbouncer", ports=(6432,), pools="postgres"
)
