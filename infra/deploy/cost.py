"""Estimates the idle cost of a template, in US dollars per month. No I/O.

Prices are us-east-1 on-demand list prices for Linux on x86, from the AWS pricing pages, at 730
hours per month. The estimate is meant to reveal an expensive resource, such as an extra NAT
gateway, before it is created. It is not a bill: the amounts of logs and storage are allowances, and
other traffic and requests are excluded and listed as such.
"""

import math
from collections.abc import Iterable, Iterator
from typing import Any

from infra.account_facts import PLAN_METADATA_KEY
from infra.deploy.plan import CostItem

HOURS_PER_MONTH = 730
VCPU_HOUR_USD = 0.04048
GIB_HOUR_USD = 0.004445
"""Fargate price per GiB of memory per hour."""
SHARD_HOUR_USD = 0.015
"""Price of one provisioned Kinesis shard per hour."""
MONTHLY_PRICES_USD = {
    "AWS::EC2::NatGateway": 0.045 * HOURS_PER_MONTH,
    "AWS::EC2::VPCEndpoint": 0.01 * HOURS_PER_MONTH,
    "AWS::ElasticLoadBalancingV2::LoadBalancer": 0.0225 * HOURS_PER_MONTH,
    "AWS::EC2::EIP": 0.005 * HOURS_PER_MONTH,
    "AWS::KMS::Key": 1.0,
    "AWS::CloudWatch::Alarm": 0.10,
    "AWS::CloudWatch::CompositeAlarm": 0.50,
    "AWS::CloudWatch::Dashboard": 3.0,
    "AWS::SecretsManager::Secret": 0.40,
    "AWS::Route53::HostedZone": 0.50,
    "AWS::ServiceDiscovery::PrivateDnsNamespace": 0.50,
    # An OpenSearch collection with a standby has at least two compute units.
    "AWS::OpenSearchServerless::Collection": 2 * 0.24 * HOURS_PER_MONTH,
}
"""Fixed monthly price in dollars of one resource of each type."""
GATEWAY = "AWS::EC2::NatGateway"
SERVICE = "AWS::ECS::Service"
STREAM = "AWS::Kinesis::Stream"
POLLING, LOGS, STORAGE, WRITES, METRICS, HEARTBEATS = (
    "polling",
    "logs",
    "storage",
    "writes",
    "metrics",
    "heartbeats",
)
USAGE_PRICES_USD = {
    LOGS: 0.50 + 0.03,
    STORAGE: 0.30 + 0.05,
    WRITES: 0.06,
    METRICS: 0.30,
    HEARTBEATS: 0.75,
}
"""The price of one unit. The heartbeats are 175,000 writes of 2 KB, and 44,000 calls to CloudWatch."""
INSIGHTS_METRICS_PER_CLUSTER, INSIGHTS_METRICS_PER_SERVICE = 13, 25
"""The metrics of Container Insights. The second figure includes those of the task definition."""
DISPLAY_NAMES = {
    POLLING: "account, polled",
    LOGS: "GB of logs (allowance)",
    STORAGE: "GB on EFS, with backups (allowance)",
    WRITES: "GB written to EFS (allowance)",
    METRICS: "CloudWatch metrics",
    HEARTBEATS: "heartbeat, published",
    "task address": "public IP addresses of tasks",
    SERVICE: "Fargate tasks",
    STREAM: "Kinesis shards",
    GATEWAY: "NAT gateways",
    "AWS::EC2::VPCEndpoint": "VPC endpoints",
    "AWS::ElasticLoadBalancingV2::LoadBalancer": "load balancers",
    "AWS::EC2::EIP": "public IP addresses",
    "AWS::KMS::Key": "KMS keys",
    "AWS::CloudWatch::Alarm": "alarms",
    "AWS::CloudWatch::CompositeAlarm": "composite alarms",
    "AWS::CloudWatch::Dashboard": "dashboards",
    "AWS::SecretsManager::Secret": "secrets",
    "AWS::Route53::HostedZone": "public DNS zones",
    "AWS::ServiceDiscovery::PrivateDnsNamespace": "private DNS zones",
    "AWS::OpenSearchServerless::Collection": "OpenSearch collections",
}
"""The display name of each resource type in the cost breakdown."""
REMOVED_ON_PAUSE = frozenset({SERVICE, GATEWAY})
"""Resource types that ``deploy pause`` removes. None of them holds data or a name."""
_USED_BY_TASKS = frozenset({POLLING, LOGS, WRITES, METRICS, HEARTBEATS, "task address"})
_FREE = (
    "AWS::IAM::",
    "AWS::CloudFormation::",
    "AWS::CDK::",
    "AWS::EC2::",
    "AWS::Events::Rule",
    "AWS::Lambda::Permission",
    "AWS::Budgets::",
    "AWS::ECS::Cluster",
    "AWS::ECS::TaskDefinition",
    "AWS::KMS::Alias",
    "AWS::Logs::MetricFilter",
    "AWS::SNS::Subscription",
    "AWS::SNS::TopicPolicy",
    "AWS::SQS::QueuePolicy",
    "AWS::S3::BucketPolicy",
    "AWS::SSM::",
    "AWS::EFS::MountTarget",
    "AWS::EFS::AccessPoint",
    "AWS::ServiceDiscovery::Service",
    "AWS::OpenSearchServerless::SecurityPolicy",
    "AWS::OpenSearchServerless::AccessPolicy",
)


def idle_cost_usd(template: dict[str, Any]) -> tuple[float, set[str]]:
    """Return the idle cost in dollars per month, and the resource types that it excludes.

    Those are the types that are billed by usage or that have no price in this module.
    """
    total = sum(usd for _, _, usd in _priced_resources(template))
    by_use = {
        kind
        for resource in template.get("Resources", {}).values()
        if not _has_price(kind := str(resource.get("Type", "")), resource)
        and not kind.startswith(_FREE)
    }
    return total, by_use


def cost_breakdown(templates: Iterable[dict[str, Any]]) -> tuple[CostItem, ...]:
    """Return the monthly idle cost by resource type, most expensive first."""
    counts: dict[str, float] = {}
    sums: dict[str, float] = {}
    for template in templates:
        for kind, count, usd in _priced_resources(template):
            counts[kind] = counts.get(kind, 0) + count
            sums[kind] = sums.get(kind, 0.0) + usd
    parts = [
        CostItem(
            DISPLAY_NAMES[kind],
            round(counts[kind]),
            round(usd, 2),
            0.0 if kind in REMOVED_ON_PAUSE | _USED_BY_TASKS else round(usd, 2),
        )
        for kind, usd in sums.items()
        if usd
    ]
    return tuple(sorted(parts, key=lambda part: (-part.usd, part.what)))


def _has_price(kind: str, resource: dict[str, Any]) -> bool:
    """Check whether a resource has a known fixed price.

    A stream without shards is billed by usage.
    """
    if kind == STREAM:
        return "ShardCount" in (resource.get("Properties") or {})
    return kind in MONTHLY_PRICES_USD or kind == SERVICE


def _priced_resources(template: dict[str, Any]) -> Iterator[tuple[str, float, float]]:
    """Yield the type, count and monthly dollar cost of each resource that has an idle cost."""
    resources: dict[str, dict[str, Any]] = template.get("Resources", {})
    yield from _usage(template)
    for resource in resources.values():
        kind = str(resource.get("Type", ""))
        properties = resource.get("Properties") or {}
        if not _has_price(kind, resource):
            continue
        if kind == SERVICE:
            count = _number(properties.get("DesiredCount"), 1)
            yield kind, count, count * _task_usd(properties, resources)
        elif kind == STREAM:
            count = _number(properties["ShardCount"], 1)
            yield kind, count, count * SHARD_HOUR_USD * HOURS_PER_MONTH
        elif kind != "AWS::EC2::VPCEndpoint":
            yield kind, 1, MONTHLY_PRICES_USD[kind]
        elif properties.get("VpcEndpointType") == "Interface":
            subnet_count = len(properties.get("SubnetIds") or ["one"])
            yield kind, subnet_count, subnet_count * MONTHLY_PRICES_USD[kind]


def plan_metadata(template: dict[str, Any]) -> dict[str, Any]:
    """Return what the Compute stack records for the plan, or nothing for any other template."""
    return dict((template.get("Metadata") or {}).get(PLAN_METADATA_KEY, {}))


def _usage(template: dict[str, Any]) -> Iterator[tuple[str, float, float]]:
    """Yield what the running swarm uses, in the form of ``_priced_resources``."""
    if not (metadata := plan_metadata(template)):
        return
    services = [it["Properties"] for it in template["Resources"].values() if it["Type"] == SERVICE]
    networks = (it["NetworkConfiguration"]["AwsvpcConfiguration"] for it in services)
    public = sum(it["AssignPublicIp"] == "ENABLED" for it in networks)
    yield "task address", public, public * MONTHLY_PRICES_USD["AWS::EC2::EIP"]
    yield POLLING, 1, _number(metadata.get("polling_usd"), 0)
    amounts = {LOGS: len(services), STORAGE: 4 + len(services), METRICS: 2, HEARTBEATS: 1}
    if len(services) > 1:  # A single task has neither elastic throughput nor Container Insights.
        amounts[WRITES] = 10 * len(services)
        amounts[METRICS] += INSIGHTS_METRICS_PER_CLUSTER + INSIGHTS_METRICS_PER_SERVICE * len(
            services
        )
    for kind, count in amounts.items():
        yield kind, count, count * USAGE_PRICES_USD[kind]


def _task_usd(service: dict[str, Any], resources: dict[str, dict[str, Any]]) -> float:
    """Return the monthly dollar cost of one task of an ECS service."""
    reference = service.get("TaskDefinition")
    name = reference.get("Ref", "") if isinstance(reference, dict) else ""
    task = (resources.get(name) or {}).get("Properties") or {}
    hour = (
        _number(task.get("Cpu"), 256) / 1024 * VCPU_HOUR_USD
        + _number(task.get("Memory"), 512) / 1024 * GIB_HOUR_USD
    )
    return hour * HOURS_PER_MONTH


def _number(value: object, otherwise: float) -> float:
    """Convert a template property to a non-negative number.

    Return the given default if the property is a CloudFormation reference or is invalid.
    """
    if not isinstance(value, int | float | str):
        return otherwise
    try:
        number = float(value)
    except ValueError, OverflowError:
        return otherwise
    return max(0.0, number) if math.isfinite(number) else otherwise
