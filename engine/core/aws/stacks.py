"""Finds the CloudFormation stack that owns an object, from the stacks' own lists. No I/O.

The tag with a stack's name is missing on ECS services, queues, tables and caches.
``DescribeStackResources`` returns only one of the objects that share a name.
"""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Any, NamedTuple

from engine.core.aws.bindings import to_unix_ms

Member = tuple[str, str]
"""The kind and the name of an object. For a monitored resource, that is its key."""
Read = Callable[..., Mapping[str, Any]]
"""Takes an operation and its parameters, and returns all pages of the response."""

LIST_STACKS, LIST_MEMBERS = "cloudformation:ListStacks", "cloudformation:ListStackResources"
UNIQUE = "id"
"""The kind of the objects whose ARN or id no other object can have."""
MEMBER_TYPES: Mapping[str, tuple[str, str]] = {
    "AWS::ApiGateway::RestApi": ("restapi", ".+"),
    "AWS::ApiGatewayV2::Api": ("httpapi", ".+"),
    "AWS::AutoScaling::AutoScalingGroup": ("asg", ".+"),
    "AWS::DynamoDB::GlobalTable": ("dynamodb", ".+"),
    "AWS::DynamoDB::Table": ("dynamodb", ".+"),
    "AWS::EC2::Instance": (UNIQUE, ".+"),
    "AWS::EC2::LaunchTemplate": (UNIQUE, ".+"),
    "AWS::ECS::Service": ("ecs", "(?<=:service/)[^|]+"),
    "AWS::ElastiCache::CacheCluster": ("elasticache", ".+"),
    "AWS::ElastiCache::ReplicationGroup": ("elasticache", ".+"),
    "AWS::ElasticLoadBalancingV2::Listener": (UNIQUE, ".+"),
    "AWS::ElasticLoadBalancingV2::ListenerRule": (UNIQUE, ".+"),
    "AWS::ElasticLoadBalancingV2::LoadBalancer": ("elb", r"[^/]+(?=/\w+$)"),
    "AWS::ElasticLoadBalancingV2::TargetGroup": (UNIQUE, ".+"),
    "AWS::Lambda::Alias": ("alias", "(?<=:function:).+"),
    "AWS::Lambda::EventSourceMapping": (UNIQUE, ".+"),
    "AWS::Lambda::Function": ("lambda", ".+"),
    "AWS::RDS::DBCluster": ("aurora", ".+"),
    "AWS::RDS::DBInstance": ("rds", ".+"),
    "AWS::SQS::Queue": ("sqs", "[^/]+$"),
}
"""By CloudFormation's type, the kind, and a pattern for the name in the physical id."""
_STATUSES = (
    *("CREATE_IN_PROGRESS", "CREATE_FAILED", "CREATE_COMPLETE", "DELETE_IN_PROGRESS", "DELETE_FAILED"),
    *("ROLLBACK_IN_PROGRESS", "ROLLBACK_FAILED", "ROLLBACK_COMPLETE"),
    *("UPDATE_IN_PROGRESS", "UPDATE_FAILED", "UPDATE_COMPLETE", "UPDATE_COMPLETE_CLEANUP_IN_PROGRESS"),
    *("UPDATE_ROLLBACK_IN_PROGRESS", "UPDATE_ROLLBACK_FAILED", "UPDATE_ROLLBACK_COMPLETE"),
    *("UPDATE_ROLLBACK_COMPLETE_CLEANUP_IN_PROGRESS", "IMPORT_IN_PROGRESS", "IMPORT_COMPLETE"),
    *("IMPORT_ROLLBACK_IN_PROGRESS", "IMPORT_ROLLBACK_FAILED", "IMPORT_ROLLBACK_COMPLETE"),
)  # fmt: skip
"""Those of a stack with resources. Without a filter, the list has the deleted stacks of 90 days."""


class Stack(NamedTuple):
    """One stack of a region."""

    id: str
    names: tuple[str, ...]
    """Its name, and then those of the stacks in which it is nested."""
    changing: str
    """The one of those that CloudFormation is changing, or an empty string."""
    updated_ms: int


def list_stacks(read: Read) -> list[Stack]:
    """Return the stacks, with the most recently updated one first."""
    rows = read(LIST_STACKS, StackStatusFilter=list(_STATUSES)).get("StackSummaries", ())
    by_id = {row["StackId"]: row for row in rows}
    stacks = []
    for row in rows:
        chain = [row]
        while (parent := by_id.get(chain[-1].get("ParentId"))) and parent not in chain:
            chain.append(parent)
        names = tuple(link["StackName"] for link in chain)
        changing = (link["StackName"] for link in chain if "IN_PROGRESS" in link["StackStatus"])
        updated_ms = to_unix_ms(row.get("LastUpdatedTime") or row["CreationTime"])
        stacks.append(Stack(row["StackId"], names, next(changing, ""), updated_ms))
    return sorted(stacks, key=lambda stack: -stack.updated_ms)


def list_members(read: Read, stack: Stack) -> set[Member]:
    """Return the objects of a stack that can be monitored or changed."""
    members = set[Member]()
    for row in read(LIST_MEMBERS, StackName=stack.id).get("StackResourceSummaries", ()):
        if row["ResourceType"] in MEMBER_TYPES and row["ResourceStatus"] != "DELETE_COMPLETE":
            kind, pattern = MEMBER_TYPES[row["ResourceType"]]
            if name := re.search(pattern, row.get("PhysicalResourceId", "")):
                members.add((kind, name[0]))
    return members


def stack_objection(read: Read, targets: Collection[Member]) -> str:
    """Return why no fix may change ``targets`` now, or an empty string."""
    for stack in list_stacks(read):
        if stack.changing and not list_members(read, stack).isdisjoint(targets):
            return f"CloudFormation is changing the stack {stack.changing}"
    return ""


def members_of(kind: str, name: str) -> list[Member]:
    """Return how a stack may list a resource. An older ARN of an ECS service lacks its cluster."""
    return [(kind, name), (kind, name.rpartition("/")[2])] if kind == "ecs" else [(kind, name)]


def members_in(parameters: Mapping[str, Any]) -> list[Member]:
    """Return what the parameters of a request may refer to by an ARN, an id or a Lambda alias."""
    members, values = list[Member](), list(parameters.values())
    if {"FunctionName", "Name"} <= parameters.keys():
        members.append(("alias", f"{parameters['FunctionName']}:{parameters['Name']}"))
    for value in values:
        if isinstance(value, str):
            members.append((UNIQUE, value))
        elif isinstance(value, dict | list):
            values += value.values() if isinstance(value, dict) else value
    return members
