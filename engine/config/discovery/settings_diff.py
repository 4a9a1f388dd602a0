"""Differences between the discovered services and the settings file. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

from engine.config.discovery.capabilities import binding_of
from engine.config.discovery.project_names import former_names
from engine.config.host_discovery import (
    HOST_TOOLS,
    DiscoveryConfig,
    resource_key,
    supervisor_socket,
)
from engine.config.services import internal_name, toml
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.base_binding import NON_IDENTITY_FIELDS, fields_of
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
)
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.telemetry.service_names import ServiceNames
from engine.remediation.resources.bindings import Binding


def configured_names(
    found: Iterable[DiscoveredService], resources: Mapping[str, Binding], manifest: Manifest
) -> list[tuple[DiscoveredService, str | None]]:
    """Pair each discovered service with its name in the settings, or with None if it is not in them."""
    names = ServiceNames.of(manifest.service)
    bound = {_key(fields_of(it)): name for name, it in resources.items()}

    def by_name(service: DiscoveredService) -> str | None:
        return next(filter(None, map(names.match, (*former_names(service), service.name))), None)

    return [(it, bound.get(_key(it.resource)) or by_name(it)) for it in found]


def kept_names(
    found: Iterable[DiscoveredService], resources: Mapping[str, Binding], manifest: Manifest
) -> dict[str, str]:
    """Return the name in the settings for each discovered name to which a project was added."""
    pairs = configured_names(found, resources, manifest)
    return {it.name: name for it, name in pairs if name and former_names(it)}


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


def new_calls(
    found: Iterable[DiscoveredCall],
    manifest: Manifest,
    added: Sequence[str] = (),
    *,
    follows_host: bool = False,
) -> tuple[DiscoveredCall, ...]:
    """Return the observed calls between configured services that the manifest lacks.

    Calls inferred from a service's configuration count only if the manifest has no calls at all,
    because the user may have removed one on purpose. They always count with ``follows_host``, and for
    a callee among the services that are being ``added``.
    """
    names = ServiceNames.of(manifest.service)
    known = {(it.caller, it.callee) for it in manifest.call}
    seen = {
        (names.match(it.caller), it.callee if it.callee in added else names.match(it.callee)): it
        for it in found
        if it.known_by is CallEvidence.SOCKETS
        or (
            (follows_host or not known or it.callee in added)
            and it.known_by is CallEvidence.ENVIRONMENT
        )
    }
    return tuple(it for pair, it in seen.items() if None not in pair and pair not in known)


def is_left_out(service: DiscoveredService, config: DiscoveryConfig | None) -> bool:
    """Check whether the user has excluded an unlisted service, or deleted it from the settings."""
    binding = binding_of(service.resource) if service.resource else None
    names = (service.name, internal_name(service.name), *former_names(service))
    return bool(config and config.leaves_out(binding, *names))


def discovery_table_text(where: DiscoveryOptions, found: Iterable[DiscoveredService]) -> str:
    """Return the ``[discovery]`` table for what was scanned, or "" if no service runs on this host."""
    tools = tuple(
        it
        for it in where.tools
        if it in HOST_TOOLS and not (it == "docker" and where.docker_is_far)
    )
    bindings = [binding_of(it.resource) for it in found if it.resource]
    sockets = sorted({*where.supervisord, *filter(None, map(supervisor_socket, bindings))})
    config = DiscoveryConfig(tools, tuple(sockets))
    known = [resource_key(it) for it in bindings if it and config.workload_of(it)]
    lines = [
        "[discovery]             # new services are monitored in observe mode, and deleted ones are dropped",
        f"tools = {toml(tools)}",
        *([f"supervisord = {toml(sockets)}"] if sockets else []),
        'exclude = []            # names, such as "test-*"',
        "# One of these stays unmonitored if you delete its table.",
        f"known = {toml(known)}",
    ]
    return "\n".join(lines) + "\n\n" if known else ""


def _key(table: Mapping[str, object]) -> tuple[tuple[str, str], ...]:
    """Return a comparison key for a resource, treating omitted and empty fields alike."""
    named = {key: value for key, value in table.items() if value and key not in NON_IDENTITY_FIELDS}
    return tuple(sorted((key, str(value)) for key, value in named.items()))
