"""Creates the collectors for the data stores among the monitored services."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.datastores.connections import CONNECTIONS
from engine.observe.checks.datastores.read.base import StoreCollector
from engine.observe.checks.datastores.read.credentials import load_account
from engine.observe.checks.datastores.read.driver import DRIVERS, driver_of
from engine.observe.checks.datastores.read.processes import find_server
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType


def datastore_collectors(
    services: Sequence[ServiceTarget],
    settings: Mapping[str, DatastoreConfig],
    credentials_dir: Path | None,
    state_dir: Path | None = None,
) -> list[Collector]:
    """Return the collectors for all stores that run as a service or that the settings name.

    This opens no connection. A store may be recognisable only while it runs, so call this again when
    the services' processes change, and add the collectors whose names are new.
    """
    collectors: list[Collector] = []
    replicated = {it.name for it in services if len(it.pids) > 1}
    for name, kind in store_types(services, settings, credentials_dir).items():
        if kind:
            collectors += driver_of(kind).collectors(name, settings, credentials_dir)
            collectors += [_OtherReplicas(name)] if name in replicated else []
        elif name in settings:
            collectors.append(_UnknownStore(name))
    for it in collectors:
        if isinstance(it, StoreCollector):
            it.keep_baselines_in(state_dir)
    return collectors


def store_types(
    services: Sequence[ServiceTarget],
    settings: Mapping[str, DatastoreConfig],
    credentials_dir: Path | None,
) -> dict[str, StoreType | None]:
    """Return the kind of store, if any, of each service and each enabled store in the settings."""
    targets = {name: ServiceTarget(name=name) for name in settings}
    targets |= {it.name: it for it in services}
    return {
        name: _store_type(target, config, services, credentials_dir)
        for name, target in targets.items()
        if (config := settings.get(name, DatastoreConfig())).enabled
    }


def _store_type(
    target: ServiceTarget,
    config: DatastoreConfig,
    services: Sequence[ServiceTarget],
    credentials_dir: Path | None,
) -> StoreType | None:
    if config.type:
        return config.type
    server = None if target.is_job else find_server(target, services)
    if server and (not driver_of(server.type).pooler_of or config.may_be_pooler):
        return server.type
    if stored := load_account(credentials_dir, target.name):
        return stored.type
    # A running service without a server process only uses a store's image, as a backup job does.
    if config.address or not (target.pids or target.is_job):
        # A pooler has the kind of the database whose protocol it speaks.
        for it in DRIVERS.all.values() if config.may_be_pooler else ():
            if it.pooler_of == target.kind and it.type in target.name.lower():
                return it.type
        return next((it for it in StoreType if it == target.kind), None)
    return None


class _UnknownStore(Collector):
    """Reports that the settings name a store whose type cannot be recognised."""

    checks = (CONNECTIONS.id,)
    interval_s = deep_interval_s = 60.0

    def __init__(self, service: str) -> None:
        self.name = f"data store {service}"
        self.service = service

    def collect(self, context: CheckContext) -> CollectorResult:
        raise CheckUnavailableError(
            f"The type of {self.service} is unknown",
            remedy=f"Set type in [checks.datastore.{self.service}] "
            f"to one of {', '.join(StoreType)}.",
        )


class _OtherReplicas(Collector):
    """Reports that only one of a store's replicas is read."""

    checks = ()
    interval_s = deep_interval_s = 60.0

    def __init__(self, service: str) -> None:
        self.name = f"other replicas of {service}"
        self.service = service

    def collect(self, context: CheckContext) -> CollectorResult:
        target = context.service(self.service)
        if target is not None and len(target.pids) > 1:
            raise CheckUnavailableError(
                f"{self.service} has {len(target.pids)} replicas, and only one is checked",
                remedy="Give each other replica a [checks.datastore.NAME] with its type and address.",
            )
        return CollectorResult(empty_reason="it has no other replica")
