"""The interface through which general code connects to one kind of data store."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.pooling import PoolerSource
from engine.observe.checks.datastores.profile import StoreProfile
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.read.base import StoreConnection
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType

MAX_DATABASES = 16
"""Maximum number of databases of one server whose schemas are read."""
MAX_ROWS = 50_000
"""Maximum number of rows of one query of a schema."""


class StoredSettings(NamedTuple):
    """The settings that a server itself writes to a file, without those that can hold a password."""

    file: str
    text: str
    loaded_ms: int


@dataclass
class Schemas:
    """What is known about the schemas of one server."""

    fingerprints: dict[str, object] = field(default_factory=dict[str, object])
    """Values that are cheap to read, and that differ after a listing has changed."""
    listings: dict[str, bytes] = field(default_factory=dict[str, bytes])
    """The schema of each database."""
    settings: StoredSettings | None = None
    problem: str = ""


class StoreDriver(StoreProfile, ABC):
    """One kind of store, with the code that connects to it."""

    @abstractmethod
    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        """Return the collectors of one server, without a connection. ``settings`` are those of all stores."""

    @abstractmethod
    def open(self, access: StoreAccess, login: Login) -> StoreConnection:
        """Log in, or raise ``StoreError``."""

    def poolers(
        self, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> PoolerSource:
        """Return a reader of all servers of this kind, if it is a pooler."""
        return PoolerSource()

    def is_replica(self, access: StoreAccess) -> bool:
        """Check whether the server is known to be a replica in which no account can be created."""
        return False

    def run_setup(self, access: StoreAccess, statements: Sequence[str], password: str) -> None:
        """Run the statements for the account as the local administrator, or raise ``StoreError``."""
        raise StoreError(NEEDS_PASSWORD)

    def setup_script(
        self, access: StoreAccess, statements: Sequence[str], password: str
    ) -> list[str]:
        """Return the lines with which the user runs the statements. With ``statement_tool``, they are for a shell."""
        return list(statements)

    def read_schemas(self, access: StoreAccess, schemas: Schemas) -> None:
        """Update ``schemas``, or raise ``StoreError``."""


NEEDS_PASSWORD = "its administrator needs a password"  # noqa: S105 - A message.
DRIVERS = ExtensionPoint[StoreDriver]("store")


def driver_of(kind: StoreType) -> StoreDriver:
    """Return the driver of one kind of store."""
    return DRIVERS.all[kind]


def poolers_of(
    kind: StoreType, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
) -> PoolerSource:
    """Return a reader of the poolers that can be in front of a database of this kind."""
    poolers = (it for it in DRIVERS.all.values() if it.pooler_of is kind)
    return next((it.poolers(settings, credentials_dir) for it in poolers), PoolerSource())


def consented_logins(access: StoreAccess) -> list[Login]:
    """Return the administrator's logins for creating the account, or raise ``StoreError``."""
    if logins := access.administrator_logins(is_consented=True):
        return logins
    raise StoreError(NEEDS_PASSWORD)
