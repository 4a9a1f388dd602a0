"""Differences between the discovered services and the settings file. No I/O."""

from collections.abc import Iterable, Mapping

from engine.consensus.cluster.fleet_manifest import Manifest
from engine.remediation.orchestrators.base_binding import NON_IDENTITY_FIELDS, fields_of
from engine.remediation.orchestrators.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
)
from engine.remediation.resources.bindings import Binding
from engine.telemetry.service_names import ServiceNames

__all__ = ["configured_names", "new_and_missing_services", "new_calls"]


def configured_names(
    found: Iterable[DiscoveredService], resources: Mapping[str, Binding], manifest: Manifest
) -> list[tuple[DiscoveredService, str | None]]:
    """Pair each discovered service with its name in the settings, or with None if it is not in them."""
    names = ServiceNames.of(manifest.service)
    bound = {_key(fields_of(it)): name for name, it in resources.items()}
    return [(it, bound.get(_key(it.resource)) or names.match(it.name)) for it in found]


def new_and_missing_services(
    found: Iterable[DiscoveredService], resources: Mapping[str, Binding], manifest: Manifest
) -> tuple[tuple[DiscoveredService, ...], tuple[str, ...]]:
    """Return the newly discovered services, and the names of configured ones that were not found.

    A service that the user has renamed is recognized by the container, unit or workload that runs it.
    """
    known: set[str] = set()
    new = []
    for service, name in configured_names(found, resources, manifest):
        if name is None:
            new.append(service)
        else:
            known.add(name)
    return tuple(new), tuple(it.name for it in manifest.service if it.name not in known)


def new_calls(found: Iterable[DiscoveredCall], manifest: Manifest) -> tuple[DiscoveredCall, ...]:
    """Return the observed calls between configured services that the manifest lacks.

    Calls inferred from a service's configuration count only if the manifest has no calls at all,
    because the user may have removed one on purpose.
    """
    names = ServiceNames.of(manifest.service)
    known = {(it.caller, it.callee) for it in manifest.call}
    seen = {
        (names.match(it.caller), names.match(it.callee)): it
        for it in found
        if it.known_by is CallEvidence.SOCKETS
        or (not known and it.known_by is CallEvidence.ENVIRONMENT)
    }
    return tuple(it for pair, it in seen.items() if None not in pair and pair not in known)


def _key(table: Mapping[str, object]) -> tuple[tuple[str, str], ...]:
    """Return a comparison key for a resource, treating omitted and empty fields alike."""
    named = {key: value for key, value in table.items() if value and key not in NON_IDENTITY_FIELDS}
    return tuple(sorted((key, str(value)) for key, value in named.items()))
