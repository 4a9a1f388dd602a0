"""Reads the roles and the launch template that an undo passes to AWS.

Only ``deploy`` and ``doctor`` make these calls, with the operator's credentials.
"""

from collections.abc import Callable

from engine.core.aws.bindings import AutoScalingGroup, Binding, EcsService
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.integrations.aws.model import Resource
from engine.integrations.aws.operations import Json
from engine.integrations.aws.reader import last_part
from engine.integrations.aws.rights import launch_statements, pass_role_statements

Clients = Callable[[str], Client]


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
            found = client("autoscaling").describe_auto_scaling_groups(
                AutoScalingGroupNames=[binding.group]
            )
            for it in found["AutoScalingGroups"]:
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
