"""Reads Auto Scaling groups, with their launch templates and instance refreshes."""

from collections.abc import Iterator, Sequence

from engine.core.types import ChangeKind
from engine.integrations.aws import checks
from engine.integrations.aws.model import (
    Impact,
    Key,
    Kind,
    Listed,
    Problem,
    Resource,
    Rollout,
    Setting,
    TrailQuery,
    subject_of,
)
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import Reader, unix_ms
from engine.integrations.aws.resources.balancers import health_checks
from engine.integrations.aws.wording import quoted

LAUNCH_TEMPLATE = "Launch template"
GRADUAL = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 110, "SkipMatching": True}
"""A refresh that starts a tenth of the instances at a time, each before it ends an old one."""
_REFRESHING = frozenset({"Pending", "InProgress", "Baking", "Cancelling", "RollbackInProgress"})
_CONTROLLER_TAGS = ("eks:", "k8s.io/", "kubernetes.io/", "elasticbeanstalk:", "AmazonECSManaged")
"""Another controller owns a group with such a tag, and must drain its instances."""


def _groups(api: Reader) -> dict[str, Json]:
    found = api.items("autoscaling:DescribeAutoScalingGroups", "AutoScalingGroups", MaxRecords=100)
    return {it["AutoScalingGroupName"]: it for it in found}


def list_all(api: Reader) -> Iterator[Listed]:
    for name, it in _groups(api).items():
        tags = {tag["Key"]: tag.get("Value", "") for tag in it.get("Tags", ())}
        yield Listed(Key(Kind.GROUP, name), name, it.get("AutoScalingGroupARN", name), tags)


def read(api: Reader, key: Key, _peers: Sequence[Key]) -> Resource | None:
    if (group := _groups(api).get(key.name)) is None:
        return None
    instances, desired = group.get("Instances", ()), group["DesiredCapacity"]
    running = sum(
        int(it.get("WeightedCapacity", 1))
        for it in instances
        if it["LifecycleState"] == "InService"
    )
    version, targets = _template_version(api, group), tuple(group.get("TargetGroupARNs", ()))
    releases = (_template_setting(group, version),) if version else ()
    data = version.get("LaunchTemplateData", {})
    interfaces = (it for each in data.get("NetworkInterfaces", ()) for it in each.get("Groups", ()))
    # Older instances may have other security groups.
    is_uniform = all(
        it.get("LaunchTemplate", {}).get("Version") == str(version.get("VersionNumber"))
        for it in instances
    )
    return Resource(
        key=key,
        label=key.name,
        arn=group.get("AutoScalingGroupARN", key.name),
        state=f"{running} of {desired} instances are in service",
        running=running,
        desired=desired,
        rollout=_rollout(api, key, releases[0].value if releases else "", version),
        settings=(*releases, *health_checks(api, targets)),
        problems=tuple(_problems(api, key, running, desired)),
        dimensions=(("AutoScalingGroupName", key.name),),
        security_groups=(*data.get("SecurityGroupIds", ()), *interfaces) if is_uniform else (),
        subnets=tuple(filter(None, group.get("VPCZoneIdentifier", "").split(","))),
        target_groups=targets,
    )


def _template_version(api: Reader, group: Json) -> Json:
    mixed = group.get("MixedInstancesPolicy", {}).get("LaunchTemplate", {})
    if not (named := group.get("LaunchTemplate") or mixed.get("LaunchTemplateSpecification")):
        return {}
    found = api.known_items(
        *("ec2:DescribeLaunchTemplateVersions", "LaunchTemplateVersions"),
        LaunchTemplateId=named["LaunchTemplateId"],
        Versions=[named.get("Version", "$Default")],
    )
    return next(iter(found), {})


def _template_setting(group: Json, version: Json) -> Setting:
    name, number = group["AutoScalingGroupName"], str(version["VersionNumber"])
    value, data = f"{version['LaunchTemplateName']}:{number}", version.get("LaunchTemplateData", {})
    template = {"LaunchTemplateId": version["LaunchTemplateId"], "Version": number}
    is_own = "LaunchTemplate" in group and not any(
        it["Key"].startswith(_CONTROLLER_TAGS) for it in group.get("Tags", ())
    )
    instances = group.get("Instances", ())
    is_own &= not any(it.get("ProtectedFromScaleIn") for it in instances)
    versions = {it.get("LaunchTemplate", {}).get("Version") for it in instances}
    calls = (
        Call(
            "autoscaling:UpdateAutoScalingGroup",
            {"AutoScalingGroupName": name, "LaunchTemplate": template},
        ),
        Call(
            "autoscaling:StartInstanceRefresh",
            {"AutoScalingGroupName": name, "Preferences": GRADUAL},
        ),
    )
    return Setting(
        name=LAUNCH_TEMPLATE,
        kind=ChangeKind.RELEASE,
        value=value,
        content="\n".join((value, *(f"{it} {data.get(it)}" for it in ("ImageId", "InstanceType")))),
        calls=calls if is_own else (),
        is_restorable=is_own,
        is_loaded=number in versions or len(instances) < group["DesiredCapacity"],
        # The undo pins the version, so a group that follows $Latest would miss later releases.
        # It also replaces the instances of any third version.
        needs_approval=group.get("LaunchTemplate", {}).get("Version") != number
        or len(versions - {number}) > 1,
        trail=TrailQuery(("UpdateAutoScalingGroup",), name, "launchTemplate"),
    )


def _rollout(api: Reader, key: Key, release: str, version: Json) -> Rollout:
    found = api.optional(
        "autoscaling:DescribeInstanceRefreshes", AutoScalingGroupName=key.name, MaxRecords=1
    )
    refresh: Json = next(iter((found or {}).get("InstanceRefreshes", ())), {})
    is_running = refresh.get("Status") in _REFRESHING
    return Rollout(
        release=release,
        id=release,
        began_ms=max(unix_ms(version.get("CreateTime")), unix_ms(refresh.get("StartTime"))),
        ended_ms=unix_ms(refresh.get("EndTime")),
        slack_ms=round(1_000 * api.max_age_s("autoscaling:DescribeAutoScalingGroups")),
        is_running=is_running,
        is_held=is_running,
    )


def _problems(api: Reader, key: Key, running: int, desired: int) -> Iterator[Problem]:
    call = Call("autoscaling:DescribeScalingActivities", {"AutoScalingGroupName": key.name})
    if not desired:
        yield Problem(
            check=checks.SCALED_TO_ZERO,
            object=subject_of(key),
            statement=f"The desired capacity of {key.name} is 0.",
            next_call=call,
            trail=TrailQuery(
                ("SetDesiredCapacity", "UpdateAutoScalingGroup"), key.name, "desiredCapacity"
            ),
        )
    if running >= desired:
        return
    newest = api.known_items(call.operation, "Activities", **call.parameters, MaxRecords=2)
    # Auto Scaling tries again, so a single failure counts only if no instance is left.
    failed = [it["StatusCode"] in ("Failed", "Cancelled") for it in newest]
    if failed[:2] == [True, True] or (failed[:1] == [True] and not running):
        reason = quoted(newest[0].get("StatusMessage", ""))
        yield Problem(
            check=checks.CANNOT_START,
            object=subject_of(key),
            statement=f"Auto Scaling cannot launch the instances of {key.name}: {reason}.",
            impact=Impact.RISK if running else Impact.OUTAGE,
            next_call=call,
            settings=(LAUNCH_TEMPLATE,),
        )
