"""Redis and the servers that speak its protocol."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="Redis", role=Role.STORE, programs=r"(?:redis|valkey|keydb)-server", ports=(6379,)
)
