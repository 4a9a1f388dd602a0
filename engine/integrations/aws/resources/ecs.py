"""Reads ECS services, with their deployments and task definitions."""

import json
import re
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.core.aws.deployments import primary_deployment, rolls_back_itself
from engine.core.types import ChangeKind
from engine.integrations.aws import checks
from engine.integrations.aws.definition_copies import original_of
from engine.integrations.aws.model import (
    Key,
    Kind,
    Listed,
    Problem,
    Resource,
    Rollout,
    Setting,
    Task,
    TrailQuery,
    subject_of,
)
from engine.integrations.aws.operations import Call, Json
from engine.integrations.aws.reader import Reader, batches, last_part, unix_ms
from engine.integrations.aws.resources.balancers import health_check_name, health_checks
from engine.integrations.aws.resources.ecs_failures import NETWORK, RECENT_MS, task_problem
from engine.integrations.aws.resources.variables import variables_setting

MAX_SERVICES_PER_CALL, MAX_TASKS_PER_CALL = 10, 100
TASK_DEFINITION, DESIRED_COUNT = "Task definition", "Desired count"
_ROLES = ("taskRoleArn", "executionRoleArn")
_HARMLESS_FIELDS = frozenset(
    {
        *("taskDefinitionArn", "family", "revision", "status", "registeredAt", "registeredBy"),
        *("deregisteredAt", "compatibilities", "requiresCompatibilities", "requiresAttributes"),
        *(
            "containerDefinitions",
            "cpu",
            "memory",
            "memoryReservation",
            "ephemeralStorage",
            "ulimits",
        ),
        *(
            "runtimePlatform",
            "image",
            "environment",
            "healthCheck",
            "logConfiguration",
            "essential",
        ),
        *("dependsOn", "startTimeout", "stopTimeout", "restartPolicy", "versionConsistency"),
    }
)
"""The fields that an undo may change without approval. The variables are judged as a part of their own."""
_FIXED_IMAGE = re.compile(r":(\d+$|.*([0-9a-f]{7}|\d\.\d+\.\d))")
"""A build number, a digest, a commit or a full version."""


def list_all(api: Reader) -> Iterator[Listed]:
    for cluster in map(last_part, api.items("ecs:ListClusters", "clusterArns")):
        for arn in api.items("ecs:ListServices", "serviceArns", cluster=cluster, maxResults=100):
            yield Listed(Key(Kind.ECS, f"{cluster}/{last_part(arn)}"), last_part(arn), arn)


def update_call(key: Key, **changes: object) -> Call:
    """Return the call that changes a service."""
    cluster, _, name = key.name.partition("/")
    return Call("ecs:UpdateService", {"cluster": cluster, "service": name, **changes})


def read(api: Reader, key: Key, peers: Sequence[Key]) -> Resource | None:
    cluster, _, name = key.name.partition("/")
    if (service := _described(api, key, peers)) is None:
        return None
    primary = primary_deployment(service)
    arn = primary.get("taskDefinition") or service.get("taskDefinition", "")
    found = (
        api.optional("ecs:DescribeTaskDefinition", taskDefinition=arn, include=["TAGS"])
        if arn
        else None
    )
    definition: Json = found["taskDefinition"] if found else {}
    containers = definition.get("containerDefinitions", ())
    variables = tuple(
        (it["name"], it.get("value", ""))
        for each in containers
        for it in each.get("environment", ())
    )
    tasks = (
        list(_tasks(api, key)) if key in api.suspects or _is_restless(service, api.now_ms) else []
    )
    failure = task_problem(key, service, definition, tasks, api.now_ms)
    groups = _target_groups(service)
    if failure and failure.check is checks.UNHEALTHY_TARGETS:
        failure = replace(failure, settings=(*failure.settings, *map(health_check_name, groups)))
    network = (primary.get("networkConfiguration") or service.get("networkConfiguration", {})).get(
        "awsvpcConfiguration", {}
    )
    running, desired = service.get("runningCount", 0), service.get("desiredCount", 0)
    release, counts = (
        _release(key, service, arn, found or {}),
        tuple(_desired_count(api, key, service)),
    )
    # Without the definition, an undo could not be checked for secrets and volumes.
    releases = (release, variables_setting(variables, release)) if definition else ()
    roles = [definition.get(it, "") for it in _ROLES]
    return Resource(
        key=key,
        label=name,
        arn=service["serviceArn"],
        state=f"{running} of {desired} tasks are running",
        running=running,
        desired=desired,
        rollout=_rollout(service, last_part(arn), is_failing=failure is not None),
        tasks=tuple(_task(it) for it in tasks if it.get("desiredStatus") == "RUNNING"),
        settings=(*releases, *counts, *_network(key, network), *health_checks(api, groups)),
        problems=(_scaled_to_zero(key),) if not desired else (failure,) if failure else (),
        dimensions=(("ClusterName", cluster), ("ServiceName", name)),
        hosts=tuple(_service_connect_names(primary)),
        security_groups=tuple(network.get("securityGroups", ())),
        subnets=tuple(network.get("subnets", ())),
        target_groups=groups,
        variables=variables,
        secrets=tuple(
            (it["name"], it["valueFrom"]) for each in containers for it in each.get("secrets", ())
        ),
        role=roles[0],
        has_moving_image=not all(
            _FIXED_IMAGE.search(last_part(it.get("image", ""))) for it in containers
        ),
        passed_roles=tuple(filter(None, roles)),
        logs=tuple(dict.fromkeys(_logs(containers))),
    )


def _target_groups(service: Json) -> tuple[str, ...]:
    """Return the service's target groups, including the second one of a blue/green deployment."""
    links = [
        it
        for each in (service, *service.get("taskSets", ()))
        for it in each.get("loadBalancers", ())
    ]
    others = (it.get("advancedConfiguration", {}).get("alternateTargetGroupArn") for it in links)
    return tuple(
        dict.fromkeys(filter(None, (*(it.get("targetGroupArn") for it in links), *others)))
    )


def _described(api: Reader, key: Key, peers: Sequence[Key]) -> Json | None:
    """Describe a service together with its neighbours, whose readings then need no call."""
    cluster, _, name = key.name.partition("/")
    near = [it for it in peers if it.name.startswith(f"{cluster}/")]
    batch = next(it for it in batches(near, MAX_SERVICES_PER_CALL) if key in it)
    names = [last_part(it.name) for it in batch]
    found = api.about(*batch).items(
        "ecs:DescribeServices", "services", cluster=cluster, services=names
    )
    return next((it for it in found if (it["serviceName"], it["status"]) == (name, "ACTIVE")), None)


def _is_restless(service: Json, now_ms: int) -> bool:
    """Check whether tasks are missing or have been replaced lately."""
    newest_ms = max((unix_ms(it.get("createdAt")) for it in service.get("events", ())), default=0)
    running = primary_deployment(service).get("runningCount", 0)
    return running < service.get("desiredCount", 0) or now_ms - newest_ms < RECENT_MS


def _tasks(api: Reader, key: Key) -> Iterator[Json]:
    cluster, _, name = key.name.partition("/")
    for status in ("RUNNING", "STOPPED"):
        arns = api.known_items(
            "ecs:ListTasks", "taskArns", cluster=cluster, serviceName=name, desiredStatus=status
        )
        for batch in batches(arns, MAX_TASKS_PER_CALL):
            found = api.known_items("ecs:DescribeTasks", "tasks", cluster=cluster, tasks=batch)
            yield from (it for it in found if it.get("desiredStatus") == status)


def _task(task: Json) -> Task:
    return Task(
        last_part(task["taskArn"]),
        last_part(task["taskDefinitionArn"]),
        unix_ms(task.get("createdAt")),
        task.get("lastStatus") == "RUNNING" and task.get("healthStatus") != "UNHEALTHY",
    )


def _is_rolling(service: Json) -> bool:
    """Check whether ECS replaces the tasks itself, and shifts no traffic between two sets of them."""
    controller = service.get("deploymentController", {}).get("type", "ECS")
    strategy = service.get("deploymentConfiguration", {}).get("strategy", "ROLLING")
    return (controller, strategy) == ("ECS", "ROLLING")


def _rollout(service: Json, release: str, *, is_failing: bool) -> Rollout:
    primary = primary_deployment(service)
    is_running = primary.get("rolloutState") == "IN_PROGRESS" or any(
        service.get(it, ())[1:]
        for it in ("deployments", "taskSets")
        if "rolloutState" not in primary
    )
    # A crash loop without a circuit breaker stays in progress for ever.
    is_starting = primary.get("runningCount", 0) < service.get("desiredCount", 0) and not is_failing
    return Rollout(
        release=release,
        id=primary.get("id", ""),
        began_ms=unix_ms(primary.get("createdAt")),
        ended_ms=0 if is_running else unix_ms(primary.get("updatedAt")),
        is_running=is_running,
        is_held=is_running
        and (is_starting or rolls_back_itself(service) or not _is_rolling(service)),
        stops_first=service.get("deploymentConfiguration", {}).get("minimumHealthyPercent") == 0,
    )


def _release(key: Key, service: Json, arn: str, described: Json) -> Setting:
    definition, name = described.get("taskDefinition", {}), last_part(arn)
    original = original_of(name, described)
    containers = definition.get("containerDefinitions", ())
    lines = (
        original,
        *(
            f"{name} {definition[name]}"
            for name in ("cpu", "memory", *_ROLES)
            if name in definition
        ),
        *(f"image of {it['name']} {it.get('image')}" for it in containers),
    )
    volumes = definition.get("volumes", ())
    is_own = service.get("deploymentController", {}).get("type", "ECS") == "ECS"
    return Setting(
        name=TASK_DEFINITION,
        kind=ChangeKind.RELEASE,
        value=name if original == name else f"{name} (copy of {original})",
        content="\n".join(lines),
        calls=(update_call(key, taskDefinition=last_part(arn)),) if is_own else (),
        is_restorable=is_own,
        sensitive=json.dumps(
            [_sensitive_fields(each) for each in (definition, *containers)],
            sort_keys=True,
            default=str,
        ),
        # The new release may have migrated the data in a lasting volume.
        needs_approval=any(value for it in volumes for name, value in it.items() if name != "name"),
        changed_ms=unix_ms(primary_deployment(service).get("createdAt")),
        trail=TrailQuery(
            ("UpdateService",), last_part(key.name), "taskDefinition", key.name.partition("/")[0]
        ),
    )


def _sensitive_fields(described: Json) -> Json:
    """Return the fields of a task or container definition that may hold a secret, a right or a data store."""
    found = {
        name: value for name, value in described.items() if value and name not in _HARMLESS_FIELDS
    }
    if "secrets" in found:
        found["secrets"] = sorted(secret["valueFrom"] for secret in found["secrets"])
    return found


def _network(key: Key, network: Json) -> Iterator[Setting]:
    fields = {name: sorted(it) if isinstance(it, list) else it for name, it in network.items()}
    if fields:
        yield Setting(
            name=NETWORK,
            content="".join(f"{name} {it}\n" for name, it in sorted(fields.items())),
            calls=(update_call(key, networkConfiguration={"awsvpcConfiguration": fields}),),
            trail=_count_trail(key)._replace(parameter="networkConfiguration"),
        )


def _desired_count(api: Reader, key: Key, service: Json) -> Iterator[Setting]:
    """Yield the desired count, unless an autoscaler or the number of hosts may decide it."""
    found = api.optional("application-autoscaling:DescribeScalableTargets", ServiceNamespace="ecs")
    if found is None or service.get("schedulingStrategy") == "DAEMON":
        return
    if all(it["ResourceId"] != f"service/{key.name}" for it in found.get("ScalableTargets", ())):
        count = service.get("desiredCount", 0)
        yield Setting(
            name=DESIRED_COUNT,
            value=str(count),
            calls=(update_call(key, desiredCount=count),),
            is_restorable=True,
            trail=_count_trail(key),
        )


def _count_trail(key: Key) -> TrailQuery:
    return TrailQuery(
        ("UpdateService",), last_part(key.name), "desiredCount", key.name.partition("/")[0]
    )


def _scaled_to_zero(key: Key) -> Problem:
    return Problem(
        check=checks.SCALED_TO_ZERO,
        object=subject_of(key),
        statement=f"The desired count of {last_part(key.name)} is 0.",
        next_call=update_call(key, desiredCount=1),
        is_repair=True,
        settings=(DESIRED_COUNT,),
        trail=_count_trail(key),
    )


def _service_connect_names(deployment: Json) -> Iterator[str]:
    for service in deployment.get("serviceConnectConfiguration", {}).get("services", ()):
        aliases = service.get("clientAliases", ())
        yield from (it["dnsName"].lower() for it in aliases if it.get("dnsName"))


def _logs(containers: Sequence[Json]) -> Iterator[tuple[str, str]]:
    for it in containers:
        options = it.get("logConfiguration", {}).get("options", {})
        if it.get("essential", True) and (group := options.get("awslogs-group")):
            prefix = options.get("awslogs-stream-prefix")
            yield group, f"{prefix}/{it['name']}/" if prefix else ""
