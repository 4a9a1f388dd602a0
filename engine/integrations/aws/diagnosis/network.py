"""Tests whether security groups and route tables let a connection through.

A rule that cannot be evaluated, such as a prefix list, counts as allowing it. Network ACLs are not read.
"""

from collections.abc import Sequence
from ipaddress import IPv4Network

from engine.integrations.aws import checks
from engine.integrations.aws.account import Account
from engine.integrations.aws.model import Impact, Problem, Resource, TrailQuery
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import Reader
from engine.integrations.aws.resources.access import group_setting_name
from engine.observe.checks.model import CheckedObject

TIMEOUT_SIGN = (
    r"timed? ?out|ETIMEDOUT|deadline exceeded|(not|n't|unable to|failed to) (\w+ ){0,2}(connect|reach)"
    r"|link failure|unreachable"
)
"""A security group drops packets, so a blocked connection is never refused."""


def blocked_connection(
    api: Reader, account: Account, caller: Resource, callee: Resource, port: int
) -> Problem | None:
    """Return the security group that keeps ``caller`` from a port of ``callee``, or None."""
    known, ids = account.security_groups, (*caller.security_groups, *callee.security_groups)
    if not (port and caller.security_groups and callee.security_groups and known.keys() >= {*ids}):
        return None
    if len({known[it].get("VpcId") for it in ids}) > 1:
        return None  # The source address depends on how the networks are joined.
    for owner, peer, direction in ((callee, caller, "Ingress"), (caller, callee, "Egress")):
        groups = [known[it] for it in owner.security_groups]
        field = "IpPermissions" if owner is callee else "IpPermissionsEgress"
        rules = [rule for it in groups for rule in it.get(field, ()) if _has_port(rule, port)]
        if any(_allows(api, it, peer) for it in rules):
            continue
        group = groups[0]
        what = (
            f"admit {caller.label}"
            if owner is callee
            else f"let {caller.label} reach {callee.label}"
        )
        rule = {"GroupId": group["GroupId"], "Protocol": "tcp", "Port": port}
        return Problem(
            check=checks.BLOCKED,
            object=CheckedObject("security-group", group["GroupId"]),
            statement=f"The security group {group['GroupName']} does not {what} on port {port}.",
            sign=TIMEOUT_SIGN,
            next_call=Call(
                f"ec2:AuthorizeSecurityGroup{direction}",
                {**rule, "SourceGroup": peer.security_groups[0]},
            ),
            is_repair=True,
            settings=tuple(map(group_setting_name, groups)),
            trail=TrailQuery((f"RevokeSecurityGroup{direction}",), group["GroupId"]),
        )
    return None


def closed_port(account: Account, front: Resource, port: int) -> Problem | None:
    """Return the security group of a load balancer that admits nobody to a listener, or None."""
    groups = list(filter(None, map(account.security_groups.get, front.security_groups)))
    rules = (rule for it in groups for rule in it.get("IpPermissions", ()))
    if (
        not groups
        or len(groups) < len(front.security_groups)
        or any(_has_port(it, port) for it in rules)
    ):
        return None
    group = groups[0]
    return Problem(
        check=checks.BLOCKED,
        object=CheckedObject("security-group", group["GroupId"]),
        statement=f"The security group {group['GroupName']} admits nobody to port {port} of the {front.title}.",
        next_call=Call("ec2:DescribeSecurityGroups", {"GroupIds": group["GroupId"]}),
        settings=tuple(map(group_setting_name, groups)),
        trail=TrailQuery(("RevokeSecurityGroupIngress",), group["GroupId"]),
    )


def _has_port(rule: Json, port: int) -> bool:
    in_range = rule.get("FromPort", 0) <= port <= rule.get("ToPort", 65_535)
    return bool(rule["IpProtocol"] == "-1" or (rule["IpProtocol"] in ("tcp", "6") and in_range))


def _allows(api: Reader, rule: Json, peer: Resource) -> bool:
    if any(it.get("GroupId") in peer.security_groups for it in rule.get("UserIdGroupPairs", ())):
        return True
    ranges = [IPv4Network(it["CidrIp"], strict=False) for it in rule.get("IpRanges", ())]
    if (
        rule.get("PrefixListIds")
        or rule.get("Ipv6Ranges")
        or any(not it.prefixlen for it in ranges)
    ):
        return True
    if not ranges:
        return False
    own = [IPv4Network(it["CidrBlock"]) for it in _subnets(api, peer) if it.get("CidrBlock")]
    return not own or any(it.overlaps(other) for it in ranges for other in own)


def _subnets(api: Reader, resource: Resource) -> Sequence[Json]:
    found = api.known_items("ec2:DescribeSubnets", "Subnets") if resource.subnets else ()
    return [it for it in found if it["SubnetId"] in resource.subnets]


def dead_route(api: Reader, resource: Resource) -> Problem | None:
    """Return a default route of the resource's subnets whose gateway is gone, or None."""
    for subnet in _subnets(api, resource):
        tables = api.about(resource.key).known_items("ec2:DescribeRouteTables", "RouteTables")
        linked = [(it, link) for it in tables for link in it.get("Associations", ())]
        own = [it for it, link in linked if link.get("SubnetId") == subnet["SubnetId"]]
        main = [it for it, link in linked if link.get("Main") and it["VpcId"] == subnet["VpcId"]]
        for table in (own or main)[:1]:
            for route in table.get("Routes", ()):
                if (route.get("DestinationCidrBlock"), route.get("State")) == (
                    "0.0.0.0/0",
                    "blackhole",
                ):
                    return _blackhole(resource, table["RouteTableId"], route)
    return None


def _blackhole(resource: Resource, table: str, route: Json) -> Problem:
    gateway = next((it for name, it in route.items() if name.endswith("Id")), "its target")
    return Problem(
        check=checks.BLOCKED,
        object=CheckedObject("route-table", table),
        statement=f"The default route of {resource.label} in {table} is a blackhole, because {gateway} is gone.",
        impact=Impact.POSSIBLE,
        is_confirmed=False,  # The failing connection may stay inside the VPC.
        sign=TIMEOUT_SIGN,
        next_call=Call("ec2:DescribeRouteTables", {"RouteTableIds": table}),
    )
