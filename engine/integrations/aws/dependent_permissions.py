"""Reads the roles, launch templates and tags on which the right to a fix depends.

Only ``deploy`` and ``doctor`` make these calls, with the operator's credentials.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from engine.core.aws.bindings import AutoScalingGroup, Binding, EcsService, LambdaAlias, SsmDocument
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.integrations.aws.model import Resource
from engine.integrations.aws.operations import Json
from engine.integrations.aws.permissions import launch_statements, pass_role_statements
from engine.integrations.aws.reader import last_part

Clients = Callable[[str], Client]


class FixTarget(NamedTuple):
    """What a fix of a hand-written resource changes."""

    noun: str
    actions: list[str]
    arn: str
    tags: dict[str, str]


def handwritten_targets(binding: Binding, client: Clients, arn_format: str) -> Iterator[FixTarget]:
    """Yield the targets with their tags. ``arn_format`` has fields for a service and a resource."""
    match binding:
        case EcsService(cluster, service):
            ecs, wanted = client("ecs"), {"cluster": cluster, "include": ["TAGS"]}
            for it in ecs.describe_services(services=[service], **wanted)["services"]:
                yield FixTarget("service", ["ecs:UpdateService"], it["serviceArn"], _tags(it))
            tasks = ecs.list_tasks(cluster=cluster, serviceName=service, desiredStatus="RUNNING")[
                "taskArns"
            ][:1]
            for it in ecs.describe_tasks(tasks=tasks, **wanted)["tasks"] if tasks else ():
                yield FixTarget("tasks", ["ecs:StopTask"], it["taskArn"], _tags(it))
        case AutoScalingGroup(group):
            actions = [
                f"autoscaling:{it}AutoScalingGroup" for it in ("TerminateInstanceIn", "Update")
            ]
            for it in _groups(group, client):
                yield FixTarget("group", actions, it["AutoScalingGroupARN"], _tags(it))
        case LambdaAlias(function):
            arn = arn_format.format("lambda", f"function:{function.rpartition(':')[2]}")
            yield FixTarget(
                "function",
                ["lambda:UpdateAlias"],
                arn,
                client("lambda").list_tags(Resource=arn).get("Tags", {}),
            )
        case SsmDocument(_, instance):
            found = client("ec2").describe_tags(
                Filters=[{"Name": "resource-id", "Values": [instance]}]
            )
            yield FixTarget(
                "instance",
                ["ssm:SendCommand"],
                arn_format.format("ec2", f"instance/{instance}"),
                _tags(found),
            )


def _tags(described: Json) -> dict[str, str]:
    of_ecs = {it["key"]: it.get("value", "") for it in described.get("tags", ())}
    return of_ecs or {it["Key"]: it.get("Value", "") for it in described.get("Tags", ())}


def _groups(name: str, client: Clients) -> list[Json]:
    found = client("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[name])
    return list(found["AutoScalingGroups"])


def template_statements(resource: Resource, client: Clients) -> list[Json]:
    """Return what the undo of a resource's launch template needs besides ``fix_policy``."""
    return [
        statement
        for setting in resource.settings
        for call in setting.calls
        if (template := call.parameters.get("LaunchTemplate"))
        for statement in _launch(resource.arn, template, client)
    ]


def handwritten_statements(binding: Binding, client: Clients) -> list[Json]:
    """Return what a rollback needs besides the call itself. A missing resource needs nothing."""
    try:
        if isinstance(binding, EcsService):
            return pass_role_statements(_task_roles(binding, client("ecs")), "ecs-tasks")
        if isinstance(binding, AutoScalingGroup):
            for it in _groups(binding.group, client):
                if "LaunchTemplate" in it:
                    return _launch(it["AutoScalingGroupARN"], it["LaunchTemplate"], client)
    except AWS_ERRORS as error:
        if "NotFound" not in error_code(error):
            raise
    return []


def _task_roles(binding: EcsService, ecs: Client) -> set[str]:
    services = ecs.describe_services(cluster=binding.cluster, services=[binding.service])[
        "services"
    ]
    names = {
        it.get("taskDefinition") for each in services for it in (each, *each.get("deployments", ()))
    }
    definitions = (
        ecs.describe_task_definition(taskDefinition=it)["taskDefinition"] for it in names if it
    )
    return {
        it[key] for it in definitions for key in ("taskRoleArn", "executionRoleArn") if it.get(key)
    }


def _launch(group_arn: str, template: Json, client: Clients) -> list[Json]:
    _, partition, _, region, account, _ = group_arn.split(":", 5)
    template_id = template["LaunchTemplateId"]
    version, *_ = client("ec2").describe_launch_template_versions(
        LaunchTemplateId=template_id, Versions=[template.get("Version", "$Default")]
    )["LaunchTemplateVersions"]
    data = version.get("LaunchTemplateData", {})
    profile = data.get("IamInstanceProfile", {})
    name = profile.get("Name") or last_part(profile.get("Arn", ""))
    return [
        *launch_statements(
            f"arn:{partition}:ec2:{region}:{account}:launch-template/{template_id}",
            data.get("ImageId", ""),
        ),
        *pass_role_statements(_profile_roles(name, client("iam")) if name else (), "ec2"),
    ]


def _profile_roles(name: str, iam: Client) -> list[str]:
    try:
        return [
            it["Arn"]
            for it in iam.get_instance_profile(InstanceProfileName=name)["InstanceProfile"]["Roles"]
        ]
    except iam.exceptions.NoSuchEntityException:
        return []
