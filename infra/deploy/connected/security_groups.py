"""Evaluates the rules of the security groups in an existing VPC. No I/O."""

from collections.abc import Collection, Iterable, Iterator
from ipaddress import IPv4Network

from engine.integrations.aws.operations import Json
from infra.account_facts import Network, PlanNote

_START_SERVICES = ("ecr.api", "ecr.dkr", "logs")
"""Fargate calls these services before a task's first process runs."""
_USED_SERVICES = (
    *_START_SERVICES,
    *("apigateway", "autoscaling", "bedrock-runtime", "cloudtrail", "ec2", "ecs", "elasticache"),
    *("elasticloadbalancing", "events", "kinesis-streams", "lambda", "monitoring", "rds", "s3"),
    *("secretsmanager", "sns", "sqs", "ssm", "ssmmessages", "sts", "tagging"),
)


def admits(groups: Iterable[Json], port: int, network: Network, source: str = "") -> bool:
    """Check whether ``groups`` admit TCP ``port`` from the group ``source``, or from all subnets."""
    rules = [
        rule
        for group in groups
        for rule in group.get("IpPermissions", ())
        if rule["IpProtocol"] == "-1"
        or (rule["IpProtocol"] == "tcp" and rule["FromPort"] <= port <= rule["ToPort"])
    ]
    ranges = [
        IPv4Network(it["CidrIp"], strict=False) for rule in rules for it in rule.get("IpRanges", ())
    ]
    return source in _peers(rules) or all(
        it.cidr and any(map(IPv4Network(it.cidr).subnet_of, ranges)) for it in network.subnets
    )


def _peers(rules: Iterable[Json]) -> set[str]:
    return {it["GroupId"] for rule in rules for it in rule.get("UserIdGroupPairs", ())}


def groups_referring_to(groups: Iterable[Json], own: Collection[str]) -> list[str]:
    """Return the other groups with a rule that refers to one of ``own``, and so blocks its deletion."""
    return sorted(
        it["GroupId"]
        for it in groups
        if it["GroupId"] not in own
        and _peers((*it.get("IpPermissions", ()), *it.get("IpPermissionsEgress", ()))) & {*own}
    )


def without_deployed_rules(group: Json, template: Json, source: str) -> Json:
    """Return ``group`` without the inbound rules from ``source`` that ``template`` has added."""
    deployed = {
        ("tcp", it["Properties"]["FromPort"], it["Properties"]["ToPort"])
        for it in template.get("Resources", {}).values()
        if it["Type"] == "AWS::EC2::SecurityGroupIngress"
        and it["Properties"]["GroupId"] == group["GroupId"]
    }
    rules = [
        {
            **rule,
            "UserIdGroupPairs": [
                it for it in rule.get("UserIdGroupPairs", ()) if it["GroupId"] != source
            ],
        }
        if (rule["IpProtocol"], rule.get("FromPort"), rule.get("ToPort")) in deployed
        else rule
        for rule in group.get("IpPermissions", ())
    ]
    return {**group, "IpPermissions": rules}


def endpoint_notes(
    endpoints: Iterable[Json], groups: Collection[Json], network: Network, source: str
) -> Iterator[PlanNote]:
    """Warn of each interface endpoint that would receive the tasks' calls, but does not admit them."""
    for endpoint in endpoints:
        service = endpoint["ServiceName"].split(".", 3)[-1]
        attached = sorted(it["GroupId"] for it in endpoint.get("Groups", ()))
        if not (attached and endpoint.get("PrivateDnsEnabled") and service in _USED_SERVICES):
            continue
        if not admits((it for it in groups if it["GroupId"] in attached), 443, network, source):
            effect = "start" if service in _START_SERVICES else f"call {service}"
            text = (
                f"No task can {effect} unless {attached[0]} of the endpoint {endpoint['VpcEndpointId']} "
                f"admits TCP 443 from {', '.join(it.cidr for it in network.subnets)}."
            )
            yield PlanNote("network", text, is_warning=True)
