"""Every AWS operation that this integration calls, with its quota and its interval. No I/O.

The IAM policies and the call budget are made from these tables. ``docs/reference/aws-assumptions.md`` cites the quotas.
"""

import json
import re
import shlex
from collections.abc import Mapping
from typing import Any, NamedTuple

import msgspec

Json = Mapping[str, Any]

STATE_S, LIST_S, RARE_S = 30, 60, 900
MAX_PAGES = 100
UNPUBLISHED_QUOTA = 10
"""The calls per second that are assumed where AWS publishes no figure."""
_IAM_PREFIXES = {"elbv2": "elasticloadbalancing", "resourcegroupstaggingapi": "tag"}
_NEXT, _LOWER_NEXT = ("NextToken", "NextToken"), ("nextToken", "nextToken")
_MARKER, _NEXT_MARKER = ("Marker", "Marker"), ("Marker", "NextMarker")
_POSITION = ("position", "position")


class Operation(NamedTuple):
    """How one reading operation is called."""

    interval_s: int
    """How long a response is reused while its resource is healthy."""
    tokens: tuple[tuple[str, str], ...] = ()
    """The parameters that continue a list, each with the field of the response that has its value."""
    sample_pages: int = 0
    """If the start of the list is enough, how many pages are read."""
    is_hurried: bool = True
    """Whether a failing resource shortens the interval."""


READS: Mapping[str, Operation] = {
    "apigateway:GetResources": Operation(RARE_S, (_POSITION,)),
    "apigateway:GetRestApis": Operation(LIST_S, (_POSITION,)),
    "apigatewayv2:GetApiMappings": Operation(RARE_S, (_NEXT,), is_hurried=False),
    "apigatewayv2:GetApis": Operation(LIST_S, (_NEXT,)),
    "apigatewayv2:GetDomainNames": Operation(RARE_S, (_NEXT,), is_hurried=False),
    "apigatewayv2:GetIntegrations": Operation(LIST_S, (_NEXT,)),
    "apigatewayv2:GetRoutes": Operation(LIST_S, (_NEXT,)),
    "application-autoscaling:DescribeScalableTargets": Operation(LIST_S, (_NEXT,)),
    "autoscaling:DescribeAutoScalingGroups": Operation(STATE_S, (_NEXT,)),
    "autoscaling:DescribeInstanceRefreshes": Operation(LIST_S, (_NEXT,), 1),
    "autoscaling:DescribeScalingActivities": Operation(STATE_S, (_NEXT,), 1),
    "cloudformation:ListStackResources": Operation(RARE_S, (_NEXT,)),
    "cloudformation:ListStacks": Operation(LIST_S, (_NEXT,)),
    "cloudtrail:LookupEvents": Operation(LIST_S, (_NEXT,), 2, is_hurried=False),
    "cloudwatch:DescribeAlarms": Operation(STATE_S, (_NEXT,)),
    "cloudwatch:GetMetricData": Operation(LIST_S, (_NEXT,), is_hurried=False),
    "dynamodb:DescribeTable": Operation(LIST_S),
    "dynamodb:ListTables": Operation(
        LIST_S, (("ExclusiveStartTableName", "LastEvaluatedTableName"),)
    ),
    "ec2:DescribeLaunchTemplateVersions": Operation(LIST_S, (_NEXT,)),
    "ec2:DescribeRouteTables": Operation(LIST_S, (_NEXT,)),
    "ec2:DescribeSecurityGroups": Operation(STATE_S, (_NEXT,)),
    "ec2:DescribeSubnets": Operation(RARE_S, (_NEXT,), is_hurried=False),
    "ecs:DescribeServices": Operation(STATE_S),
    "ecs:DescribeTaskDefinition": Operation(4 * RARE_S, is_hurried=False),
    "ecs:DescribeTasks": Operation(STATE_S),
    "ecs:ListClusters": Operation(LIST_S, (_LOWER_NEXT,)),
    "ecs:ListServices": Operation(LIST_S, (_LOWER_NEXT,)),
    "ecs:ListTasks": Operation(STATE_S, (_LOWER_NEXT,), 10),
    "elasticache:DescribeCacheClusters": Operation(LIST_S, (_MARKER,)),
    "elasticache:DescribeReplicationGroups": Operation(LIST_S, (_MARKER,)),
    "elbv2:DescribeListeners": Operation(LIST_S, (_NEXT_MARKER,)),
    "elbv2:DescribeLoadBalancers": Operation(LIST_S, (_NEXT_MARKER,), is_hurried=False),
    "elbv2:DescribeRules": Operation(LIST_S, (_NEXT_MARKER,)),
    "elbv2:DescribeTargetGroups": Operation(LIST_S, (_NEXT_MARKER,)),
    "elbv2:DescribeTargetHealth": Operation(STATE_S),
    "iam:GetRolePolicy": Operation(RARE_S),
    "iam:ListAttachedRolePolicies": Operation(RARE_S, (_MARKER,)),
    "iam:ListRolePolicies": Operation(RARE_S, (_MARKER,)),
    "lambda:GetFunctionConcurrency": Operation(LIST_S),
    "lambda:GetFunctionConfiguration": Operation(RARE_S),
    "lambda:ListAliases": Operation(STATE_S, (_NEXT_MARKER,)),
    "lambda:ListEventSourceMappings": Operation(STATE_S, (_NEXT_MARKER,)),
    "lambda:ListFunctions": Operation(LIST_S, (_NEXT_MARKER,)),
    "logs:FilterLogEvents": Operation(STATE_S, (_LOWER_NEXT,), 3, is_hurried=False),
    "rds:DescribeDBClusters": Operation(STATE_S, (_MARKER,)),
    "rds:DescribeDBInstances": Operation(STATE_S, (_MARKER,)),
    "rds:DescribeEvents": Operation(LIST_S, (_MARKER,)),
    "resourcegroupstaggingapi:GetResources": Operation(
        2 * LIST_S, (("PaginationToken", "PaginationToken"),), is_hurried=False
    ),
    "route53:ListHostedZones": Operation(RARE_S, (_NEXT_MARKER,)),
    "route53:ListResourceRecordSets": Operation(
        RARE_S,
        tuple((f"StartRecord{it}", f"NextRecord{it}") for it in ("Name", "Type", "Identifier")),
    ),
    "secretsmanager:DescribeSecret": Operation(LIST_S),
    "sqs:GetQueueAttributes": Operation(LIST_S),
    "sqs:ListQueues": Operation(LIST_S, (_NEXT,)),
    "sts:GetCallerIdentity": Operation(RARE_S),
}
FIXES = frozenset({
    "autoscaling:StartInstanceRefresh", "autoscaling:UpdateAutoScalingGroup",
    "ecs:RegisterTaskDefinition", "ecs:StopTask", "ecs:TagResource", "ecs:UpdateService",
    "elbv2:ModifyListener", "elbv2:ModifyRule", "elbv2:ModifyTargetGroup",
    "lambda:DeleteFunctionConcurrency", "lambda:PutFunctionConcurrency", "lambda:UpdateAlias",
    "lambda:UpdateEventSourceMapping",
})  # fmt: skip
"""The only operations that the actuator runs. Any other call is printed for a person."""
QUOTAS: Mapping[str, int] = {
    "apigateway": 7, "apigateway:GetResources": 2,
    "cloudtrail": 2, "cloudwatch": 9, "dynamodb": 2_500, "ec2": 10, "ecs": 20,
    "elasticloadbalancing": 10, "lambda": 15, "logs": 5, "route53": 5, "sqs": 300, "tag": 15,
}  # fmt: skip
"""By IAM prefix, the lowest quota of these operations in calls per second. They all share it here."""
TIME_PARAMETERS = frozenset({"StartTime", "EndTime", "startTime"})
"""The parameters that move with the clock, and so do not make a call another one."""


def iam_action(operation: str) -> str:
    """Return the IAM action that allows ``operation``."""
    service, _, name = operation.partition(":")
    if service.startswith("apigateway"):
        return "apigateway:GET"
    return f"{_IAM_PREFIXES.get(service, service)}:{name}"


def quota_of(operation: str) -> tuple[str, int]:
    """Return the name of the operation's quota, and its calls per second."""
    name = operation if operation in QUOTAS else iam_action(operation).partition(":")[0]
    return name, QUOTAS.get(name, UNPUBLISHED_QUOTA)


def call_identity(operation: str, parameters: Json) -> str:
    """Return the text by which a repeated call is recognised."""
    fixed = {name: it for name, it in parameters.items() if name not in TIME_PARAMETERS}
    return f"{operation} {json.dumps(fixed, sort_keys=True)}"


class Call(msgspec.Struct, frozen=True):
    """One request, which can be run or printed as a command."""

    operation: str
    parameters: dict[str, Any]

    @property
    def words(self) -> list[str]:
        """The arguments of the AWS CLI."""
        service, _, name = self.operation.partition(":")
        words = [service, _dashed(name)]
        for key, value in self.parameters.items():
            if isinstance(value, bool):
                words.append(f"--{'' if value else 'no-'}{_dashed(key)}")
            else:
                text = value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))
                words += (f"--{_dashed(key)}", text)
        return words


class Region(NamedTuple):
    """One region of the account to which a profile leads."""

    name: str
    profile: str = ""
    account: str = ""
    """The id of the only account to which the credentials may belong, if one is pinned."""

    @property
    def label(self) -> str:
        return f"AWS {self.name} ({self.profile})" if self.profile else f"AWS {self.name}"

    def command(self, *calls: Call) -> str:
        """Return the shell command that makes ``calls`` in this region."""
        options = ("--region", self.name, *(("--profile", self.profile) if self.profile else ()))
        return " && ".join(shlex.join(("aws", *it.words, *options)) for it in calls)


def _dashed(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "-", name).lower()
