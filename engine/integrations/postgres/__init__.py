"""The PostgreSQL database."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="PostgreSQL", role=Role.STORE, programs=r"postgres|postmaster", ports=(5432,)
)
