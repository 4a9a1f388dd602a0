"""Adding the services of a node that joins with a reusable token to the fleet. No I/O.

A token holder is not an operator. It can add services on its own node, but cannot change anything
that exists.
"""

import re
from collections.abc import Iterator
from typing import Annotated

import msgspec

from engine.core.codec import Malformed, decode, encode
from engine.core.types import NodeJoined, Policy
from engine.observe.fleet.manifest import (
    EVERY_REPAIR,
    MAX_FLEET_BYTES,
    MAX_SERVICES,
    CallSpec,
    Manifest,
    ServiceSpec,
    validate_fleet,
)

NAME_IN_USE = "this name is already in use"
SERVICE_NAME_IN_USE = "the fleet already uses this service name"
_NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
"""A node's name becomes a file name and a subject of the bus."""
_RESERVED = frozenset({"engine"})
"""Commands use this name for the engine's own host."""


class NodeServices(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The services that a joining node runs, and the calls between them."""

    service: Annotated[tuple[ServiceSpec, ...], msgspec.Meta(max_length=MAX_SERVICES)] = ()
    call: Annotated[tuple[CallSpec, ...], msgspec.Meta(max_length=4 * MAX_SERVICES)] = ()


def is_node_name(name: str) -> bool:
    """Check whether a node may choose ``name`` for itself."""
    return _NODE_NAME.fullmatch(name) is not None and name not in _RESERVED


def name_key(name: str) -> str:
    """Return ``name`` without case and punctuation, which telemetry does not preserve."""
    return re.sub(r"[^a-z0-9]", "", name.lower()) or name


def names_in_use(fleet: Manifest) -> frozenset[str]:
    """Return all service names, aliases, caller names and SLO names in ``fleet``, normalized.

    Normalization removes case and punctuation (``name_key``).
    """
    return frozenset(map(name_key, _names(fleet)))


def _names(fleet: Manifest) -> Iterator[str]:
    for spec in fleet.service:
        yield from (spec.name, *spec.aliases)
    yield from (call.caller for call in fleet.call)
    yield from (slo.subject for slo in fleet.slos)


def fleet_with_node(fleet: Manifest, joined: NodeJoined, mode: Policy) -> Manifest:
    """Return ``fleet`` plus the services of the joining node, with their autonomy limited to ``mode``.

    Aliases that the fleet already uses are dropped, so the node cannot capture other services' telemetry.

    Raises:
        Malformed: The node refers to a service that is not its own, or the fleet would be invalid.
    """
    if len(joined.services) > MAX_FLEET_BYTES:
        raise Malformed(
            f"the node's list of services has {len(joined.services)} bytes; the limit is "
            f"{MAX_FLEET_BYTES}"
        )
    found, used = decode(joined.services, NodeServices), names_in_use(fleet)
    for spec in found.service:
        if name_key(spec.name) in used:
            raise Malformed(f"{SERVICE_NAME_IN_USE}: {spec.name}")
    own = {spec.name for spec in found.service}
    if any(not {call.caller, call.callee} <= own for call in found.call):
        raise Malformed("a joining node can declare calls between its own services only")
    services = tuple(
        msgspec.structs.replace(
            spec,
            node=str(joined.name),
            modes={EVERY_REPAIR: mode},
            aliases=tuple(it for it in spec.aliases if name_key(it) not in used),
        )
        for spec in found.service
    )
    wanted = msgspec.structs.replace(
        fleet, service=(*fleet.service, *services), call=(*fleet.call, *found.call)
    )
    return validate_fleet(encode(wanted))
