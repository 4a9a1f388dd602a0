"""The IAM policies for reading a region and for fixing its resources. No I/O."""

import json
from collections.abc import Collection, Iterable, Iterator, Sequence

from engine.core.types import ChangeKind
from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.model import Kind, Resource
from engine.integrations.aws.operations import READS, Call, Json, iam_action
from engine.observe.platforms.permission import RequiredPermission

MAX_POLICY_CHARS = 6_144
_API_PATHS = (
    *("apis", "apis/*/integrations", "apis/*/routes", "restapis", "restapis/*/resources"),
    *("domainnames", "domainnames/*/apimappings"),
)
"""``apigateway:GET`` on all paths would also reveal API keys."""


def permissions(
    bindings: Sequence[AwsResource], _user: str, _watched: Sequence[object] = ()
) -> Iterator[RequiredPermission]:
    """Yield the policy for reading. That for fixes needs the ARNs, which ``connect --aws`` reads."""
    if bindings:
        yield RequiredPermission(
            "The IAM policy for reading AWS", "", json.dumps(read_policy(), indent=2)
        )


def read_policy() -> Json:
    """Return the policy for exactly the calls that monitoring makes."""
    actions = set(map(iam_action, READS)) - {"apigateway:GET", "sts:GetCallerIdentity"}
    paths = (f"arn:*:apigateway:*::/{it}" for it in _API_PATHS)
    return _policy([_allow(actions, ["*"]), _allow(["apigateway:GET"], paths)])


def fix_policies(resources: Sequence[Resource]) -> list[Json]:
    """Return the policy for fixes, in as many parts as IAM's limit on the size requires."""
    statements, half = fix_policy(resources)["Statement"], len(resources) // 2
    if half and policy_chars(statements) > MAX_POLICY_CHARS:
        return fix_policies(resources[:half]) + fix_policies(resources[half:])
    return packed_policies(part for it in statements for part in _split(it))


def _split(statement: Json) -> list[Json]:
    """Split a statement with more resources than fit into one policy."""
    arns = statement["Resource"]
    if not (half := len(arns) // 2) or policy_chars([statement]) <= MAX_POLICY_CHARS:
        return [statement]
    return [
        it for part in (arns[:half], arns[half:]) for it in _split({**statement, "Resource": part})
    ]


def fix_policy(resources: Iterable[Resource]) -> Json:
    """Return the policy for the fixes of ``resources``. It has no statement if there are none."""
    targets: dict[str, set[str]] = {}
    roles, mapped = set[str](), set[str]()
    for it in resources:
        for action, arn in _grants(it):
            targets.setdefault(action, set()).add(arn)
        roles.update(() if _has_foreign_releases(it) else it.passed_roles)
        mapped.update((it.arn, f"{it.arn}:*") if it.consumed else ())
    actions: dict[frozenset[str], list[str]] = {}
    for action, arns in sorted(targets.items()):
        actions.setdefault(frozenset(arns), []).append(action)
    statements = [_allow(names, arns) for arns, names in actions.items()]
    if mapped:
        own = {"ArnLike": {"lambda:FunctionArn": sorted(mapped)}}
        statements.append({**_allow(["lambda:UpdateEventSourceMapping"], ["*"]), "Condition": own})
    return _policy([*statements, *pass_role_statements(roles, "ecs-tasks")])


def pass_role_statements(roles: Collection[str], service: str) -> list[Json]:
    """Return the right to pass ``roles`` to only one service, such as ``ec2``."""
    # AWS's minimum policy for CodePipeline's ECS action, which makes the same calls, names both.
    names = (service, "ecs") if service == "ecs-tasks" else (service,)
    only = {"StringEquals": {"iam:PassedToService": [f"{it}.amazonaws.com" for it in names]}}
    return [{**_allow(["iam:PassRole"], roles), "Condition": only}] if roles else []


def launch_statements(template_arn: str, image: str) -> list[Json]:
    """Return the rights that Auto Scaling demands of a caller who sets this launch template."""
    own = template_arn.rpartition(":")[0]
    shared = f"{own.rpartition(':')[0]}:"  # Images and snapshots have no account.
    uses = {"ArnEquals": {"ec2:LaunchTemplate": template_arn}}
    # The group chooses the subnet, so only the image and the snapshots can be tied to the template.
    named = {**uses, "Bool": {"ec2:IsLaunchTemplateResource": "true"}}
    parameter = image.partition("resolve:ssm:")[2]
    if parameter and not parameter.startswith("arn:"):
        owner = (shared if parameter.startswith("/aws/") else own).replace(":ec2:", ":ssm:")
        parameter = f"{owner}:parameter/{parameter.partition(':')[0].lstrip('/')}"
    at_launch = {"StringEquals": {"ec2:CreateAction": "RunInstances"}}
    return [
        {**_allow(["ec2:RunInstances"], [f"{own}:*/*"]), "Condition": uses},
        {
            **_allow(["ec2:RunInstances"], [f"{shared}:image/*", f"{shared}:snapshot/*"]),
            "Condition": named,
        },
        {**_allow(["ec2:CreateTags"], [f"{own}:*/*"]), "Condition": at_launch},
        *([_allow(["ssm:GetParameters"], [parameter])] if parameter else []),
    ]


def packed_policies(statements: Iterable[Json]) -> list[Json]:
    """Return the distinct statements in policies that fit IAM's limit on the size."""
    parts: list[list[Json]] = []
    for it in {json.dumps(it): it for it in statements}.values():
        room = (part for part in parts if policy_chars([*part, it]) <= MAX_POLICY_CHARS)
        if (part := next(room, None)) is None:
            parts.append([it])
        else:
            part.append(it)
    return list(map(_policy, parts))


def policy_chars(statements: Sequence[Json]) -> int:
    """Return the size of a policy as IAM counts it."""
    return len(json.dumps(_policy(statements), separators=(",", ":")))


def _has_foreign_releases(resource: Resource) -> bool:
    """Check whether a controller such as CodeDeploy makes the releases, so that no fix does."""
    return any(not it.is_restorable for it in resource.settings if it.kind is ChangeKind.RELEASE)


def _grants(resource: Resource) -> Iterator[tuple[str, str]]:
    """Yield the actions of a resource's fixes, each with the ARN that it needs."""
    calls = [call for it in resource.settings if it.is_restorable for call in it.calls]
    if resource.key.kind is Kind.ECS:
        cluster = resource.key.name.partition("/")[0]
        yield "ecs:StopTask", f"{resource.arn.partition(':service/')[0]}:task/{cluster}/*"
        family = resource.rollout.release.partition(":")[0]
        if not _has_foreign_releases(resource):
            for it in ("ecs:RegisterTaskDefinition", "ecs:TagResource"):
                yield it, f"{resource.arn.partition(':service/')[0]}:task-definition/{family}:*"
    elif resource.key.kind is Kind.FUNCTION:
        calls += (Call(f"lambda:{it}FunctionConcurrency", {}) for it in ("Put", "Delete"))
        calls += () if resource.is_complete else (Call("lambda:UpdateAlias", {}),)
    for call in calls:
        own = (it for name, it in call.parameters.items() if name.endswith("Arn"))
        if call.operation != "lambda:UpdateEventSourceMapping":
            yield iam_action(call.operation), next(own, resource.arn)


def _allow(actions: Iterable[str], arns: Iterable[str]) -> Json:
    return {"Effect": "Allow", "Action": sorted(actions), "Resource": sorted(arns)}


def _policy(statements: Sequence[Json]) -> Json:
    return {"Version": "2012-10-17", "Statement": statements}
