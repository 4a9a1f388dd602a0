"""The Compute stack: the engine, actuator, agents and message bus on ECS Fargate.

Each agent is its own ECS service, pinned to the zone that ``infra.placement`` assigns. Its task is
replaced only after the old one has stopped (0 % to 100 %), because two processes with the same key
would vote twice. The bus is three NATS servers that find each other by DNS name.

All services wait for the file system's mount targets, and are then created in parallel. Each process
waits for what it needs from the others (public keys, then the genesis) and logs that it is waiting.
"""

from collections.abc import Mapping
from dataclasses import dataclass

import aws_cdk as cdk
import msgspec
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_ecr_assets as assets
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_iam as iam
from aws_cdk import aws_logs as logs
from aws_cdk import aws_servicediscovery as discovery

from engine.llm.settings import GUARDRAIL, HARNESS, KNOWLEDGE_BASE
from engine.outputs.notify.settings import TEST_VARIABLE
from infra.account_facts import PLAN_METADATA_KEY
from infra.environments import SETTINGS_NAME, Environment
from infra.names import LLM_METADATA_KEY, SETTINGS_OUTPUT, STREAM_PORT
from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.guardrail import build_guardrail, build_guardrail_version
from infra.stacks.networking import BUS_CLIENT_PORT, BUS_ROUTE_PORT, FREEZE_PORT, NetworkingStack
from infra.stacks.replica_files import PRIVATE_DIR, SHARED_DIR, ReplicaFiles, build_files
from infra.stacks.security import SecurityStack
from infra.stacks.streams import log_retention
from infra.staging import IMAGE_USER_SETTINGS

BUS_SERVERS = ("bus-1", "bus-2", "bus-3")
"""Three servers, so that the bus keeps working while one is lost or replaced."""
BUS = "bus"
"""The component name of the three bus servers.

They share one directory, which holds the password.
"""
ALL_INTERFACES = "0.0.0.0"  # noqa: S104 - a task has a net of its own, which lets in whom a group names
IMAGE_SETTINGS_DIR = "/app/assets/watched"
"""The directory in the image that holds each environment's swarm settings."""
SCRATCH_MIB = 32
"""Size limit of ``/tmp``. Only the space in use counts against the task's memory."""
LOCAL_IMAGE = "incident-commander:local"
"""The image name that the emulator's launcher maps to this repository's program."""


@dataclass(frozen=True)
class ComputeStack:
    """The parts of the Compute stack that other stacks use."""

    stack: cdk.Stack


@dataclass(frozen=True)
class _ComputeContext:
    """The constructs that all services of the Compute stack share."""

    part: StackContext
    stack: cdk.Stack
    security: SecurityStack
    networking: NetworkingStack
    cluster: ecs.Cluster
    log: logs.LogGroup
    domain: discovery.PrivateDnsNamespace
    files: ReplicaFiles
    image: ecs.ContainerImage


def build_compute(
    part: StackContext,
    security: SecurityStack,
    networking: NetworkingStack,
    *after: cdk.Stack,
    files: ReplicaFiles | None = None,
) -> ComputeStack:
    """Create the ECS cluster and its services.

    They are deployed after the given stacks, whose resources they use.
    """
    stack = part.stack("Compute", "the swarm", security.stack, networking.stack, *after)
    context, environment = (
        _build_context(part, stack, security, networking, files),
        part.environment,
    )
    if environment.is_single_task:
        engine = _add_component(context, "engine", "engine", _engine_arguments(context), "")
        _register_dns_name(context, engine, "engine")
    else:
        _add_swarm_services(context)
    notes = [msgspec.to_builtins(it) for it in environment.facts.notes]
    stack.add_metadata(
        PLAN_METADATA_KEY, {"polling_usd": str(environment.facts.polling_usd), "notes": notes}
    )
    cdk.CfnOutput(stack, SETTINGS_OUTPUT, value=environment.settings_file.parent.name)
    cdk.CfnOutput(stack, "Cluster", value=part.names.cluster)
    if (llm_config := part.environment.llm_worker) is not None and llm_config.bedrock:
        # The plan computes its cost estimate from the templates alone, so record the models here.
        bedrock_models = llm_config.on_bedrock(part.environment.region)
        models = filter(None, (*bedrock_models, llm_config.embedding))
        stack.add_metadata(
            LLM_METADATA_KEY, {"models": [*models], "most_usd": llm_config.budget.month}
        )
    return ComputeStack(stack)


def _build_context(
    part: StackContext,
    stack: cdk.Stack,
    security: SecurityStack,
    networking: NetworkingStack,
    files: ReplicaFiles | None,
) -> _ComputeContext:
    cluster = add_cluster(part, stack, "Swarm", part.names.cluster, networking)
    log = logs.LogGroup(
        stack,
        "SwarmLog",
        log_group_name=part.names.log_group("swarm"),
        encryption_key=security.key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    domain = discovery.PrivateDnsNamespace(
        stack,
        "Domain",
        name=part.names.internal_domain,
        vpc=networking.vpc,
        description="How the servers of the bus find each other, and everybody bus and actuator",
    )
    parts = ["engine", "actuator", *part.environment.placement.zone_of, BUS]
    files = files or build_files(part, stack, security, networking, parts)
    return _ComputeContext(
        part, stack, security, networking, cluster, log, domain, files, image_of(part, stack)
    )


def add_cluster(
    part: StackContext, stack: cdk.Stack, identity: str, name: str, networking: NetworkingStack
) -> ecs.Cluster:
    """Add an ECS cluster."""
    is_small = part.environment.is_single_task
    insights = ecs.ContainerInsights.DISABLED if is_small else ecs.ContainerInsights.ENABLED
    cluster = ecs.Cluster(
        stack, identity, cluster_name=name, vpc=networking.vpc, container_insights_v2=insights
    )
    if is_small:
        suppress_rule(
            cluster, "AwsSolutions-ECS4", "The free metrics of the service describe its only task"
        )
    return cluster


def image_of(part: StackContext, stack: cdk.Stack) -> ecs.ContainerImage:
    """Return the container image that all components use. The emulator needs no image build."""
    if part.environment.emulated:
        return ecs.ContainerImage.from_registry(LOCAL_IMAGE)
    return ecs.ContainerImage.from_docker_image_asset(
        assets.DockerImageAsset(
            stack, "Image", directory=str(part.image), platform=assets.Platform.LINUX_AMD64
        )
    )


def _add_swarm_services(context: _ComputeContext) -> None:
    """Add the services for the bus, the engine, the actuator and the agents."""
    environment = context.part.environment
    zones = environment.zones
    for number, name in enumerate(BUS_SERVERS):
        service = _add_component(
            context, name, BUS, _bus_arguments(context, name), zones[number % len(zones)]
        )
        _register_dns_name(context, service, name)
    engine = _add_component(context, "engine", "engine", _engine_arguments(context), zones[0])
    _register_dns_name(context, engine, "engine")
    actuator = _add_component(
        context,
        "actuator",
        "actuator",
        ["--freeze-at", f"{ALL_INTERFACES}:{FREEZE_PORT}"],
        zones[1 % len(zones)],
    )
    _register_dns_name(context, actuator, "actuator")
    for agent, zone in environment.placement.zone_of.items():
        _add_component(context, agent, "agent", ["--id", agent], zone)


def _engine_arguments(context: _ComputeContext) -> list[str]:
    """Return the engine's arguments: its settings file, actuator address, UI port and operators."""
    environment = context.part.environment
    return [
        *("--config", _settings_path(environment)),
        *(
            ("--single-task",)
            if environment.is_single_task
            else ("--actuator", f"{_host(context, 'actuator')}:{FREEZE_PORT}")
        ),
        *("--remote-listen", f"{ALL_INTERFACES}:{STREAM_PORT}"),
        *(
            word
            for name, key in sorted(environment.owner.operators.items())
            for word in ("--operator", f"{name}={key}")
        ),
    ]


def _settings_path(environment: Environment) -> str:
    if environment.staged_settings is None:
        return f"{IMAGE_SETTINGS_DIR}/{environment.name}/{SETTINGS_NAME}"
    if (
        environment.emulated
    ):  # The emulator builds no image, and its tasks see this machine's files.
        return str(environment.settings_file)
    return f"/app/{IMAGE_USER_SETTINGS}/{SETTINGS_NAME}"


def _bus_arguments(context: _ComputeContext, name: str) -> list[str]:
    """Return a bus server's arguments: its listen addresses and its peers."""
    return [
        *("--name", name, "--cluster", context.part.names.cluster),
        *("--listen", f"{ALL_INTERFACES}:{BUS_CLIENT_PORT}"),
        *("--routes", f"{ALL_INTERFACES}:{BUS_ROUTE_PORT}"),
        *(
            word
            for server in BUS_SERVERS
            if server != name
            for word in ("--peer", f"{_host(context, server)}:{BUS_ROUTE_PORT}")
        ),
    ]


def _host(context: _ComputeContext, name: str) -> str:
    return context.part.names.host(name)


def _register_dns_name(context: _ComputeContext, service: ecs.FargateService, name: str) -> None:
    """Register the service's task under a private DNS name."""
    service.enable_cloud_map(
        cloud_map_namespace=context.domain,
        name=name,
        dns_record_type=discovery.DnsRecordType.A,
        dns_ttl=cdk.Duration.seconds(10),
    )


def _add_component(
    context: _ComputeContext, name: str, role: str, words: list[str], zone: str
) -> ecs.FargateService:
    """Add one swarm component: its task definition and the ECS service that keeps it running."""
    sizes = context.part.environment.sizes
    cpu, memory_mib = {
        "engine": (sizes.engine_cpu, sizes.engine_memory_mib),
        BUS: (256, 512),
    }.get(role, (sizes.agent_cpu, sizes.agent_memory_mib))
    task = _task_definition(context, name, role, cpu, memory_mib)
    directories = (
        [f"{PRIVATE_DIR}/data"]
        if context.part.environment.is_single_task
        else [SHARED_DIR, "--private-dir", PRIVATE_DIR]
    )
    container = task.add_container(
        name,
        image=context.image,
        container_name=name,
        command=["serve", role, "--data-dir", *directories, *words],
        environment={**_task_environment(context), **_llm_environment(context, name)},
        readonly_root_filesystem=True,
        user=context.files.user_of(BUS if role == BUS else name),
        linux_parameters=_tmpfs_parameters(context, name),
        stop_timeout=cdk.Duration.seconds(30),
        logging=_logging(context, name),
    )
    context.files.mount(task, container, BUS if role == BUS else name)
    group = context.networking.bus if role == BUS else context.networking.swarm
    service = _singleton_service(context, name, task, zone, group)
    # Tasks that cannot mount the file system yet would trip the circuit breaker.
    service.node.add_dependency(context.files.system.mount_targets_available)
    return service


def _task_definition(
    context: _ComputeContext, name: str, role: str, cpu: int, memory_mib: int
) -> ecs.FargateTaskDefinition:
    names = context.part.names
    task = ecs.FargateTaskDefinition(
        context.stack,
        f"Task-{name}",
        family=names.service(name),
        cpu=cpu,
        memory_limit_mib=memory_mib,
        runtime_platform=ecs.RuntimePlatform(
            cpu_architecture=ecs.CpuArchitecture.X86_64,
            operating_system_family=ecs.OperatingSystemFamily.LINUX,
        ),
        task_role=_imported_role(context, name, role),
        execution_role=_imported_role(context, name, "execution"),
    )
    suppress_rule(
        task,
        "AwsSolutions-ECS2",
        "The environment variables hold only names; each process creates its secrets in "
        "its own directory",
    )
    return task


def _imported_role(context: _ComputeContext, name: str, role: str) -> iam.IRole:
    """Import a role of the Security stack by name, which avoids a stack export."""
    arn = f"arn:aws:iam::{context.part.environment.account}:role/{context.part.names.service(role)}"
    return iam.Role.from_role_arn(context.stack, f"Role-{name}-{role}", arn, mutable=False)


def _tmpfs_parameters(context: _ComputeContext, name: str) -> ecs.LinuxParameters:
    """Return parameters that mount a tmpfs at ``/tmp``, the only writable path other than EFS.

    A task volume would not work: Fargate makes root its owner, and the image runs as another user.
    """
    parameters = ecs.LinuxParameters(context.stack, f"Scratch-{name}", init_process_enabled=True)
    parameters.add_tmpfs(ecs.Tmpfs(container_path="/tmp", size=SCRATCH_MIB))  # noqa: S108
    return parameters


def _task_environment(context: _ComputeContext) -> Mapping[str, str]:
    """Return the environment variables for a task. They never contain secrets."""
    servers = [f"nats://{_host(context, server)}:{BUS_CLIENT_PORT}" for server in BUS_SERVERS]
    return {
        **({} if context.part.environment.is_single_task else {"IC_BUS": ",".join(servers)}),
        TEST_VARIABLE: context.part.environment.facts.notify_digest or "first",
        "AWS_DEFAULT_REGION": context.part.environment.region,
        # The engine's heartbeat destination and build (engine/core/aws/metrics_publisher.py).
        "IC_ENVIRONMENT": context.part.environment.name,
        "IC_STATE_TABLE": context.part.names.state_table,
        "IC_BUILD": context.part.build,
        # The task's private, persistent directory. The trusted genesis is pinned there.
        "HOME": PRIVATE_DIR,
    }


def _llm_environment(context: _ComputeContext, name: str) -> dict[str, str]:
    """Return the environment variables that give the engine its guardrail, knowledge base and harness.

    The guardrail is created in this stack, so that it is updated and rolled back together with the
    tasks that use it. The knowledge base is slow to create and long-lived, so no task waits for it.
    """
    environment, names = context.part.environment, context.part.names
    made: dict[str, str] = {}
    if name == "engine" and environment.llm_worker_has_guardrail:
        guardrail = build_guardrail(
            context.part, context.stack, context.security, names.of("scribe")
        )
        version = build_guardrail_version(context.stack, guardrail)
        made[GUARDRAIL] = f"{guardrail.attr_guardrail_id}:{version.attr_version}"
    if name == "engine" and environment.llm_worker_has_knowledge_base:
        made[KNOWLEDGE_BASE] = names.knowledge_base
    if name == "engine" and environment.has_harness:
        made[HARNESS] = names.harness_parameter
    return made


def _logging(context: _ComputeContext, name: str) -> ecs.LogDriver:
    return ecs.LogDriver.aws_logs(log_group=context.log, stream_prefix=name)


def _singleton_service(
    context: _ComputeContext,
    name: str,
    task: ecs.FargateTaskDefinition,
    zone: str,
    group: ec2.SecurityGroup,
) -> ecs.FargateService:
    """Create an ECS service that keeps exactly one task running, and never two."""
    return ecs.FargateService(
        context.stack,
        f"Service-{name}",
        service_name=context.part.names.service(name),
        cluster=context.cluster,
        task_definition=task,
        desired_count=1,
        min_healthy_percent=0,
        max_healthy_percent=100,
        availability_zone_rebalancing=ecs.AvailabilityZoneRebalancing.DISABLED,
        circuit_breaker=ecs.DeploymentCircuitBreaker(enable=True, rollback=True),
        enable_execute_command=False,
        assign_public_ip=context.networking.is_public,
        propagate_tags=ecs.PropagatedTagSource.SERVICE,
        security_groups=[group],
        vpc_subnets=context.networking.subnets(*filter(None, [zone])),
        platform_version=ecs.FargatePlatformVersion.VERSION1_4,
    )
