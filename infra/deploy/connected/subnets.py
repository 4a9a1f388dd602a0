"""Chooses the subnets of an existing VPC from EC2's responses. No I/O."""

from collections.abc import Collection, Sequence
from enum import IntEnum

from engine.core.codec import Malformed
from engine.integrations.aws.operations import Json
from infra.account_facts import Network, Subnet

MIN_FREE_ADDRESSES = 16
ZONES_WITHOUT_FARGATE = frozenset({"use1-az3"})


class _Exit(IntEnum):
    """How a subnet reaches the internet, from the most to the least wanted."""

    PRIVATE = 0
    PUBLIC = 1
    UNKNOWN = 2
    """It has no default route, or one to a VPN, an appliance or a transit gateway."""


def choose_subnets(
    vpc: str, subnets: Sequence[Json], tables: Sequence[Json], named: Collection[str], zones: range
) -> Network:
    """Return one subnet in each zone, for a number of zones that is in ``zones``.

    A subnet without a NAT or an internet gateway is used only if it is ``named``.

    Raises:
        Malformed: There are no such subnets.
    """
    if unknown := set(named) - {it["SubnetId"] for it in subnets}:
        raise Malformed(f"{vpc} has no subnet {min(unknown)}. Correct subnets in [deploy]")
    found: dict[_Exit, dict[str, Subnet]] = {it: {} for it in _Exit}
    for it in sorted(subnets, key=lambda it: (it["AvailabilityZone"], it["SubnetId"])):
        if it["SubnetId"] in named if named else _is_usable(it):
            table, zone = _route_table(it["SubnetId"], tables), it["AvailabilityZone"]
            exit_kind = _exit_of(table)
            subnet = Subnet(
                it["SubnetId"], zone, table.get("RouteTableId", ""), it.get("CidrBlock", "")
            )
            found[_Exit.PRIVATE if named and exit_kind is _Exit.UNKNOWN else exit_kind].setdefault(
                zone, subnet
            )
    for exit_kind in (_Exit.PRIVATE, _Exit.PUBLIC):
        if len(found[exit_kind]) >= max(zones.start, len(named)):
            chosen = tuple(found[exit_kind].values())[: len(named) or zones[-1]]
            return Network(vpc, chosen, tuple(it.zone for it in chosen), exit_kind is _Exit.PUBLIC)
    if named:
        raise Malformed(
            f"subnets in [deploy] needs at least {zones.start}, each in another zone, and either all "
            "private or all public"
        )
    raise Malformed(
        f"{vpc} needs subnets with free addresses and a NAT or an internet gateway in at least {zones.start} of its zones. "
        "If other subnets can reach AWS's services, set vpc and subnets in [deploy]"
    )


def _is_usable(subnet: Json) -> bool:
    is_local_zone = sum(map(str.isdigit, subnet["AvailabilityZone"])) > 1
    return (
        "CidrBlock" in subnet
        and subnet.get("AvailableIpAddressCount", MIN_FREE_ADDRESSES) >= MIN_FREE_ADDRESSES
        and not (is_local_zone or subnet.get("OutpostArn"))
        and subnet.get("AvailabilityZoneId") not in ZONES_WITHOUT_FARGATE
    )


def _route_table(subnet: str, tables: Sequence[Json]) -> Json:
    pairs = [(link, it) for it in tables for link in it.get("Associations", ())]
    own = [it for link, it in pairs if link.get("SubnetId") == subnet]
    return next(iter(own or [it for link, it in pairs if link.get("Main")]), {})


def _exit_of(table: Json) -> _Exit:
    for route in table.get("Routes", ()):
        if route.get("DestinationCidrBlock") == "0.0.0.0/0" and route.get("State") != "blackhole":
            if route.get("NatGatewayId"):
                return _Exit.PRIVATE
            if route.get("GatewayId", "").startswith("igw-"):
                return _Exit.PUBLIC
    return _Exit.UNKNOWN
