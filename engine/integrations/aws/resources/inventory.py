"""Lists the resources of a region, and reads any of them."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.aws.stacks import members_of
from engine.integrations.aws.model import Key, Kind, Listed, Resource
from engine.integrations.aws.reader import UNEXPECTED, CallFailedError, CallFailure, Reader
from engine.integrations.aws.resources import (
    balancers,
    caches,
    databases,
    ecs,
    functions,
    gateways,
    groups,
    queues,
    tables,
)
from engine.integrations.aws.resources.owners import Owners
from engine.observe.platforms.parse_errors import PARSE_ERRORS

_TAGGED_TYPES = (
    *("ecs:service", "lambda:function", "rds:db", "rds:cluster", "elasticache:cluster"),
    *("dynamodb:table", "sqs", "elasticloadbalancing:loadbalancer"),
)


class _KindReader(NamedTuple):
    list_all: Callable[[Reader], Iterable[Listed]]
    read: Callable[[Reader, Key, Sequence[Key]], Resource | None]
    """Also gets all wanted resources of the kind. It returns None for one that does not exist."""


_READERS: Mapping[Kind, _KindReader] = {
    Kind.ECS: _KindReader(ecs.list_all, ecs.read),
    Kind.FUNCTION: _KindReader(functions.list_all, functions.read),
    Kind.GROUP: _KindReader(groups.list_all, groups.read),
    Kind.DATABASE: _KindReader(databases.list_instances, databases.read),
    Kind.CLUSTER: _KindReader(databases.list_clusters, databases.read),
    Kind.CACHE: _KindReader(caches.list_all, caches.read),
    Kind.TABLE: _KindReader(tables.list_all, tables.read),
    Kind.QUEUE: _KindReader(queues.list_all, queues.read),
    Kind.BALANCER: _KindReader(balancers.list_all, balancers.read),
    Kind.HTTP_API: _KindReader(gateways.list_http, gateways.read_http),
    Kind.REST_API: _KindReader(gateways.list_rest, gateways.read_rest),
}


class Inventory(NamedTuple):
    """The resources that exist. A resource's tags are None if they cannot be read."""

    listed: Mapping[Key, Listed]
    kinds: frozenset[Kind]
    """The kinds whose list is complete."""
    owners: Owners


def read_inventory(api: Reader, owners: Owners) -> Inventory:
    """List all resources with their tags and stacks."""
    tagged = api.optional(
        "resourcegroupstaggingapi:GetResources",
        ResourceTypeFilters=list(_TAGGED_TYPES),
        ResourcesPerPage=100,
    )
    tags = {
        _local_arn(it["ResourceARN"]): {tag["Key"]: tag["Value"] for tag in it.get("Tags", ())}
        for it in (tagged or {}).get("ResourceTagMappingList", ())
    }
    listed, kinds = dict[Key, Listed](), set[Kind]()
    for kind, reader in _READERS.items():
        try:
            found = sorted(reader.list_all(api), key=lambda it: it.key)
        except CallFailedError:
            continue
        except PARSE_ERRORS as error:
            api.failures.append(_unexpected(kind, error))
            continue
        kinds.add(kind)
        for it in found:
            has_own = it.tags is not None or tagged is None
            listed[it.key] = it._replace(
                tags=it.tags if has_own else tags.get(_local_arn(it.arn), {}),
                stacks=owners.of(members_of(*it.key)),
            )
    return Inventory(listed, frozenset(kinds), owners)


def read_resource(
    api: Reader, key: Key, peers: Sequence[Key] = ()
) -> Resource | CallFailure | None:
    """Return a resource, the reason why it cannot be read, or None if it does not exist."""
    failures = len(api.failures)
    try:
        found = _READERS[key.kind].read(api.about(key), key, peers or (key,))
    except CallFailedError as error:
        return None if error.failure.is_missing else error.failure
    except PARSE_ERRORS as error:
        api.failures.append(_unexpected(key.kind, error))
        return api.failures[-1]
    return found and replace(found, is_complete=found.is_complete and len(api.failures) == failures)


def _unexpected(kind: Kind, error: Exception) -> CallFailure:
    return CallFailure(f"{kind}:Describe", UNEXPECTED, f"{type(error).__name__} {error}"[:100])


def _local_arn(arn: str) -> tuple[str, ...]:
    """Return an ARN without its partition, region and account."""
    parts = arn.split(":", 5)
    return (*parts[2:3], *parts[5:])
