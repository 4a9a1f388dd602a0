"""The operations that faults perform inside services, other than starting and stopping them."""

from typing import Protocol


class InternalFaultTarget(Protocol):
    """Interface for the faults that act inside a service: configuration, database sessions and cache."""

    def configuration(self, service: str) -> str:
        """Return the name of the service's live configuration."""
        ...

    async def configure(self, service: str, name: str) -> bool:
        """Load a configuration into the service. Return whether the service applied it."""
        ...

    async def lock(self, table: str) -> bool:
        """Lock a table in a dedicated session and hold the lock. Return whether it was granted."""
        ...

    async def locked(self, table: str) -> bool:
        """Check whether the session that locked ``table`` still exists."""
        ...

    async def unlock(self, table: str) -> None:
        """End the session that locked ``table``."""
        ...

    async def take_connections(self) -> None:
        """Open as many sessions as the database allows, as a client outside the shop."""
        ...

    async def turned_away(self) -> bool:
        """Check whether the database has no connections left for services."""
        ...

    async def give_connections_back(self) -> None:
        """Close the sessions that ``take_connections`` opened."""
        ...

    async def expire(self, service: str) -> None:
        """Expire the service's database password and end its sessions."""
        ...

    async def expired(self, service: str) -> bool:
        """Check whether the database rejects the service's password."""
        ...

    async def renew(self, service: str) -> None:
        """Make the service's expired password valid again."""
        ...

    async def fill_cache(self) -> None:
        """Write to the cache until it is full."""
        ...

    async def cache_refuses(self) -> bool:
        """Check whether the cache rejects writes."""
        ...

    async def empty_filling(self) -> None:
        """Delete the entries that ``fill_cache`` wrote."""
        ...

    async def burden(self, service: str, provider_ms: int) -> None:
        """Slow down the simulated third-party API that the service calls.

        The API then handles one request at a time and takes ``provider_ms`` for each.
        """
        ...

    async def insist(self, caller: str, retries: int) -> None:
        """Set how many times ``caller`` retries a failed request to another service."""
        ...

    async def answers_late(self, service: str) -> bool:
        """Check whether the service rejects a test request or delays it past its callers' timeout."""
        ...
