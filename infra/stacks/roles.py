"""The least-privilege IAM roles of the swarm's components.

Roles refer to resources by name (``infra.names``). They can therefore all be defined and reviewed
here, without exports between stacks. Each component's permissions are derived from the calls that
it makes (``infra.stacks.calls``).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms

from engine.integrations.aws.model import READ_ONLY_TAG
from engine.integrations.aws.operations import Json
from engine.integrations.aws.permissions import read_policy
from infra.names import ResourceNames
from infra.stacks.calls import CALLS, INDIRECT_CALLS
from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.resource_scopes import DISCOVERY_REASON, resource_scopes_for

_WILDCARD_REASONS = {
    "ec2:CreateTags": "The condition allows tags only on what a launch creates",
    "ec2:RunInstances": "The condition allows only the launch template of a monitored group",
    "ecs:RegisterTaskDefinition": "ECS numbers the revisions of a monitored service's task definition",
    "ecs:StopTask": "ECS generates the IDs of the tasks in a monitored service's cluster",
    "iam:PassRole": "CloudFormation generates the names of the sample service's roles",
    "kms:Decrypt": "The condition allows a key only through SNS, and only for the topic for pages",
    "lambda:UpdateEventSourceMapping": "The condition allows only the mappings of monitored functions",
    "ssm:SendCommand": "The settings name the document, which AWS or another account may own",
}
"""By action, why its resource has a wildcard. cdk-nag rejects a wildcard of any other action."""


@dataclass(frozen=True)
class IamRoleSpec:
    """The definition of one swarm component's IAM role."""

    part: str
    service: str
    """The AWS service that assumes the role."""
    statements: tuple[iam.PolicyStatement, ...]
    accepted: dict[str, str] = field(default_factory=dict)
    """The suppressed cdk-nag findings, each with its reason."""


def _allow(
    *actions: str, on: list[str], when: Mapping[str, object] | None = None
) -> iam.PolicyStatement:
    return iam.PolicyStatement(
        actions=list(actions), resources=on, conditions=dict(when) if when else None
    )


def _execution_role(names: ResourceNames) -> IamRoleSpec:
    logs = names.arn("logs", f"log-group:{names.log_group('swarm')}:*")
    return IamRoleSpec(
        "execution",
        "ecs-tasks",
        (
            _allow("ecr:GetAuthorizationToken", on=["*"]),
            _allow(
                "ecr:BatchCheckLayerAvailability",
                "ecr:BatchGetImage",
                "ecr:GetDownloadUrlForLayer",
                on=[
                    names.arn(
                        "ecr",
                        f"repository/cdk-hnb659fds-container-assets-{names.environment.account}"
                        f"-{names.environment.region}",
                    )
                ],
            ),
            _allow("logs:CreateLogStream", "logs:PutLogEvents", on=[logs]),
        ),
        {
            "Resource::*": (
                "ecr:GetAuthorizationToken does not support resource-level permissions (ECR "
                "authorization reference)"
            ),
            f"Resource::{logs}": "ECS names the streams in the swarm's log group after their tasks",
        },
    )


def _role_from_calls(names: ResourceNames, part: str) -> IamRoleSpec:
    """Return a component's role, with the permissions that its AWS calls need."""
    statements: list[iam.PolicyStatement] = []
    accepted: list[tuple[str, str]] = []
    scopes = resource_scopes_for(names, part)
    grants = names.environment.facts.grants
    parts = {"engine", "agent", "actuator"} if names.environment.is_single_task else {part}
    for name in sorted(parts):
        statements += map(iam.PolicyStatement.from_json, grants.statements.get(name, ()))
        accepted += _wildcard_reasons(grants.statements.get(name, ()))
    if grants.reads_account and parts != {"engine"}:
        for statement in read_policy()["Statement"]:
            statements.append(iam.PolicyStatement.from_json(statement))
            accepted += ((it, DISCOVERY_REASON) for it in statement["Resource"])
    for calls in (*CALLS, *INDIRECT_CALLS):
        if not parts.isdisjoint(calls.by) and (scope := scopes.get(calls.on)) is not None:
            statements.append(_allow(*calls.actions, on=scope.resources, when=scope.when))
            accepted += ((it, scope.why) for it in scope.resources)
    return IamRoleSpec(part, "ecs-tasks", tuple(statements), _findings(accepted))


def _wildcard_reasons(statements: Iterable[Json]) -> list[tuple[str, str]]:
    return [
        (arn, _WILDCARD_REASONS[action])
        for it in statements
        for action in it["Action"]
        if action in _WILDCARD_REASONS
        for arn in it["Resource"]
    ]


def _findings(reasons: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the cdk-nag finding of each ARN with a wildcard, with all reasons for it."""
    found: dict[str, list[str]] = {}
    for arn, why in dict.fromkeys(reasons):
        if "*" in arn:
            found.setdefault(f"Resource::{arn}", []).append(why)
    return {finding: ". ".join(it) for finding, it in found.items()}


def _fix_policies(part: StackContext, stack: cdk.Stack, component: str) -> list[iam.IManagedPolicy]:
    """Create the policies for fixes if the component runs them. Inline policies would be too small."""
    grants, found = part.environment.facts.grants, list[iam.IManagedPolicy]()
    if grants.is_read_only or component != (
        "engine" if part.environment.is_single_task else "actuator"
    ):
        return found
    for number, it in enumerate(grants.fix_policies, 1):
        policy = iam.ManagedPolicy(
            stack, f"Fixes{number}", document=iam.PolicyDocument.from_json(it)
        )
        for finding, why in _findings(_wildcard_reasons(it["Statement"])).items():
            suppress_rule(policy, f"AwsSolutions-IAM5[{finding}]", why)
        found.append(policy)
    return found


def _engine_role(names: ResourceNames) -> IamRoleSpec:
    return _role_from_calls(names, "engine")


def _actuator_role(names: ResourceNames) -> IamRoleSpec:
    return _role_from_calls(names, "actuator")


def _agent_role(names: ResourceNames) -> IamRoleSpec:
    return _role_from_calls(names, "agent")


def _bus_role(_names: ResourceNames) -> IamRoleSpec:
    """Return the IAM role of the message bus, which needs no AWS API permissions."""
    return IamRoleSpec("bus", "ecs-tasks", ())


ROLES = (_execution_role, _engine_role, _actuator_role, _agent_role, _bus_role)


def build_roles(part: StackContext, stack: cdk.Stack, key: kms.IKey) -> None:
    """Create all roles, each with permission to use the environment's KMS key."""
    for described in ROLES[:2] if part.environment.is_single_task else ROLES:
        role_of = described(part.names)
        role = iam.Role(
            stack,
            f"{role_of.part.capitalize()}Role",
            role_name=part.names.service(role_of.part),
            description=f"Incident Commander {part.environment.name}: {role_of.part}",
            assumed_by=iam.ServicePrincipal(
                f"{role_of.service}.amazonaws.com",
                # Prevents another account from making the service assume this role (confused
                # deputy).
                conditions={"StringEquals": {"aws:SourceAccount": part.environment.account}},
            ),
            managed_policies=_fix_policies(part, stack, role_of.part),
            inline_policies={
                **(
                    {"work": iam.PolicyDocument(statements=list(role_of.statements))}
                    if role_of.statements
                    else {}
                ),
                "key": iam.PolicyDocument(
                    statements=[_allow("kms:Decrypt", "kms:GenerateDataKey", on=[key.key_arn])]
                ),
            },
        )
        if part.environment.facts.grants.is_read_only:
            cdk.Tags.of(role).add(READ_ONLY_TAG, "true")
        for finding, why in role_of.accepted.items():
            suppress_rule(role, f"AwsSolutions-IAM5[{finding}]", why)
