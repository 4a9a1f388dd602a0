"""Discovers the resources of a region. Only ``--aws`` leads here, so no other discovery contacts AWS."""

from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.integrations.aws.budget import INSPECTION
from engine.integrations.aws.client import RegionAccess
from engine.integrations.aws.model import Key
from engine.integrations.aws.reader import CallFailedError
from engine.integrations.aws.resources.inventory import read_inventory
from engine.integrations.aws.resources.owners import Owners, read_owners
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.aws.survey import Survey, Surveyor
from engine.observe.platforms.discovered import DiscoveryResult

MAX_INSPECTED_STACKS = 30
"""Each stack delays the report of an outage by half a second."""


class Discovery(NamedTuple):
    """The survey of a scope, and the id of its account."""

    account: str
    survey: Survey


def questions(
    _where: object, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return no query for the discovery of a machine."""
    return []


def discover(
    scope: AwsConfig, progress: Callable[[str], object] = str, also: Collection[Key] = ()
) -> Discovery:
    """Read and walk the resources in ``scope`` and those in ``also`` once.

    Raises:
        Malformed: There are no valid credentials, nothing can be listed, or a stack is unknown.
    """
    api = RegionAccess(scope.location, INSPECTION).begin_poll()
    try:
        caller = api.get("sts:GetCallerIdentity")
    except CallFailedError as error:
        raise Malformed(
            f"Nothing was checked. {error.failure.limitation(api.region).text}"
        ) from None
    progress(
        f"Listing the resources of account {caller['Account']} in {scope.region}. Nothing is changed."
    )
    owners = Owners()
    if scope.stacks:
        owners = read_owners(api, partial(filter, lambda stack: scope.names_stack(stack.names)))
    if failure := scope.stack_failure(owners):
        raise Malformed(f"Nothing was checked. {failure.limitation(api.region).text}")
    inventory = read_inventory(api, owners)
    if not inventory.kinds:
        raise Malformed(f"Nothing was checked. {api.failures[-1].limitation(api.region).text}")
    for stack in () if api.failures else scope.stacks:
        if not any(
            map(
                replace(scope, stacks=(stack,), tags=(), exclude_names=()).selects,
                inventory.listed.values(),
            )
        ):
            raise Malformed(
                f"No supported resource in {scope.region} belongs to the stack {stack}. Check its name"
            )
    wanted = [key for key, it in inventory.listed.items() if scope.selects(it)]
    progress(
        f"Reading {len(wanted):,} of {len(inventory.listed):,} resources, within a tenth of AWS's quotas."
    )
    wanted = [*dict.fromkeys((*wanted, *also))]
    survey = Surveyor().survey(api, inventory, wanted)
    origins = (outcome.trail.origin for outcome in survey.outcomes)
    if not scope.stacks and any(origin and origin.problem.settings for origin in origins):
        # Only the drift warning needs the stacks. All other responses are reused.
        owners = read_owners(api, lambda stacks: stacks[:MAX_INSPECTED_STACKS])
        survey = Surveyor().survey(api, inventory._replace(owners=owners), wanted)
    return Discovery(caller["Account"], survey)
