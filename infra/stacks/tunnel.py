"""The Tunnel stack, through which UI clients reach the engine, which has no public address.

A dedicated ECS task runs only while a user is connected (``deploy screens``). Systems
Manager forwards a local port through it. The task has no keys, volumes or other permissions, and
its security group allows only the engine's stream and AWS. It has its own cluster, so that tunnel
users cannot start, stop or enter any other task.
"""

import json
from typing import NamedTuple

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms

from engine.core.aws.metrics_publisher import HEARTBEAT_KEY
from infra.names import OPERATORS_OUTPUT, PORT_FORWARDING_DOCUMENT, STREAM_PORT, ResourceNames
from infra.stacks.compute import add_cluster, image_of
from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.networking import NetworkingStack
from infra.stacks.security import SecurityStack

TASK_LIFETIME_S = 8 * 3600
"""The task exits after this long, in case it was abandoned, for example when the user's machine died."""
LOCAL_IMAGE = "tunnel:local"
"""The image name that the emulator's launcher maps to ``lab.aws_emulator.forwarder``."""
EXECUTION_ROLE = "tunnel-image"
"""Name of the role with which ECS pulls the task's image."""
SSM_AGENT_ACTIONS = (
    "ssmmessages:CreateControlChannel",
    "ssmmessages:CreateDataChannel",
    "ssmmessages:OpenControlChannel",
    "ssmmessages:OpenDataChannel",
)
"""The IAM actions needed by the Systems Manager agent that ECS adds to the task."""


class _UserPolicyStatement(NamedTuple):
    """One statement of the IAM policy for tunnel users."""

    sid: str
    actions: tuple[str, ...]
    resources: tuple[str, ...]
    when: dict[str, dict[str, object]] | None = None


def build_tunnel(
    part: StackContext, security: SecurityStack, networking: NetworkingStack, *after: cdk.Stack
) -> cdk.Stack:
    """Create the tunnel's cluster, task, security group and roles, and the policy for its users."""
    stack = part.stack(
        "Tunnel", "the tunnel from UI clients to the engine", networking.stack, *after
    )
    add_cluster(part, stack, "Tunnels", part.names.tunnel, networking)
    _add_task_definition(part, stack)
    _add_user_policy(part, stack, security.key)
    zone = part.environment.zones[0]
    subnet = networking.vpc.select_subnets(
        subnet_type=networking.subnets().subnet_type, availability_zones=[zone]
    ).subnet_ids[0]
    # Not in the Networking stack, because a deployment skips a stack whose only change is a new
    # output.
    cdk.CfnOutput(stack, "TunnelSubnet", value=subnet)
    cdk.CfnOutput(stack, OPERATORS_OUTPUT, value=json.dumps(part.environment.owner.operators))
    if networking.is_public:
        cdk.CfnOutput(stack, "TunnelIsPublic", value="true")
    cdk.CfnOutput(
        stack, "TunnelGroup", value=_security_group(part, stack, networking).security_group_id
    )
    return stack


def _security_group(
    part: StackContext, stack: cdk.Stack, networking: NetworkingStack
) -> ec2.SecurityGroup:
    """Create a security group with egress to the engine's stream and to AWS, and no ingress."""
    group = ec2.SecurityGroup(
        stack,
        "Group",
        vpc=networking.vpc,
        security_group_name=part.names.tunnel,
        description=f"Incident Commander {part.environment.name}: screens on their way",
        allow_all_outbound=False,
    )
    group.add_egress_rule(ec2.Peer.any_ipv4(), ec2.Port.tcp(443), "AWS, over TLS")
    # Both ends of the rule are defined here, so that the Networking stack does not depend on the
    # tunnel.
    ends = {"ip_protocol": "tcp", "from_port": STREAM_PORT, "to_port": STREAM_PORT}
    swarm = networking.swarm.security_group_id
    ec2.CfnSecurityGroupEgress(
        stack,
        "ToStream",
        group_id=group.security_group_id,
        destination_security_group_id=swarm,
        description="the stream of the engine",
        **ends,
    )
    ec2.CfnSecurityGroupIngress(
        stack,
        "FromTunnel",
        group_id=swarm,
        source_security_group_id=group.security_group_id,
        description="UI clients reach the engine through the tunnel",
        **ends,
    )
    return group


def _add_task_definition(part: StackContext, stack: cdk.Stack) -> None:
    names = part.names
    spoken_through = iam.PolicyStatement(actions=list(SSM_AGENT_ACTIONS), resources=["*"])
    role = _role(part, stack, "Role", names.tunnel, "port forwarding only", spoken_through)
    suppress_rule(
        role,
        "AwsSolutions-IAM5[Resource::*]",
        "Session Manager channels do not support resource-level permissions (service "
        "authorization reference)",
    )
    # Not the swarm's execution role, because a user who starts a task can give it any role that the
    # user may pass.
    fetches = _role(part, stack, "Fetches", names.of(EXECUTION_ROLE), "pulls the tunnel's image")
    suppress_rule(
        fetches,
        "AwsSolutions-IAM5[Resource::*]",
        "ecr:GetAuthorizationToken does not support resource-level permissions (ECR "
        "authorization reference)",
    )
    task = ecs.FargateTaskDefinition(
        stack,
        "Task",
        family=names.tunnel,
        cpu=256,
        memory_limit_mib=512,
        task_role=role,
        execution_role=fetches,
    )
    # The container only has to exist. The agent that ECS adds to it does the forwarding.
    here = part.environment.emulated
    task.add_container(
        "tunnel",
        image=ecs.ContainerImage.from_registry(LOCAL_IMAGE) if here else image_of(part, stack),
        container_name="tunnel",
        entry_point=["sleep"],
        command=[str(TASK_LIFETIME_S)],
        # The Systems Manager agent needs a writable file system (ECS developer guide, ECS Exec).
        readonly_root_filesystem=False,
        linux_parameters=ecs.LinuxParameters(stack, "Reaps", init_process_enabled=True),
    )
    suppress_rule(task, "AwsSolutions-ECS7", "The container only runs sleep and writes no logs")


def _role(
    part: StackContext,
    stack: cdk.Stack,
    name: str,
    role_name: str,
    what: str,
    *statements: iam.PolicyStatement,
) -> iam.Role:
    """Create a role for the task. The CDK adds the permissions needed to pull the image."""
    return iam.Role(
        stack,
        name,
        role_name=role_name,
        description=f"Incident Commander {part.environment.name}: {what}",
        assumed_by=iam.ServicePrincipal(
            "ecs-tasks.amazonaws.com",
            conditions={"StringEquals": {"aws:SourceAccount": part.environment.account}},
        ),
        inline_policies={"agent": iam.PolicyDocument(statements=list(statements))}
        if statements
        else None,
    )


def _add_user_policy(part: StackContext, stack: cdk.Stack, key: kms.IKey) -> None:
    """Create the managed policy that a user needs for the tunnel.

    It is attached to no one by default.
    """
    names = part.names
    policy = iam.ManagedPolicy(
        stack,
        "MayLook",
        managed_policy_name=names.of("screens"),
        description=f"Incident Commander {part.environment.name}: main.py deploy screens",
        statements=[
            iam.PolicyStatement(
                sid=statement.sid,
                actions=list(statement.actions),
                resources=list(statement.resources),
                conditions=statement.when,
            )
            for statement in _user_statements(names, key)
        ],
    )
    for statement in _user_statements(names, key):
        for resource in statement.resources:
            if "*" in resource:
                suppress_rule(
                    policy,
                    f"AwsSolutions-IAM5[Resource::{resource}]",
                    "Covers the tunnel cluster's tasks, its task definition's revisions, "
                    "its stack, and sessions, whose IDs are random",
                )


def _user_statements(names: ResourceNames, key: kms.IKey) -> tuple[_UserPolicyStatement, ...]:
    tasks = names.arn("ecs", f"task/{names.tunnel}/*")
    sessions = names.arn("ssm", "session/*")
    region = names.environment.region
    return (
        _UserPolicyStatement(
            "FindIt",
            ("cloudformation:DescribeStacks",),
            (names.arn("cloudformation", f"stack/{names.stack('Tunnel')}/*"),),
        ),
        _UserPolicyStatement(
            "KnowTheEngine",
            ("dynamodb:GetItem",),
            (names.arn("dynamodb", f"table/{names.state_table}"),),
            {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": [HEARTBEAT_KEY]}},
        ),
        _UserPolicyStatement(
            "ReadThatTable",
            ("kms:Decrypt",),
            (key.key_arn,),
            {"StringEquals": {"kms:ViaService": f"dynamodb.{region}.amazonaws.com"}},
        ),
        _UserPolicyStatement(
            "StartTheTunnel",
            ("ecs:RunTask",),
            (names.arn("ecs", f"task-definition/{names.tunnel}:*"),),
            {"ArnEquals": {"ecs:cluster": names.arn("ecs", f"cluster/{names.tunnel}")}},
        ),
        _UserPolicyStatement("WaitAndEnd", ("ecs:DescribeTasks", "ecs:StopTask"), (tasks,)),
        _UserPolicyStatement(
            "GiveItItsRoles",
            ("iam:PassRole",),
            (_role_arn(names, names.tunnel), _role_arn(names, names.of(EXECUTION_ROLE))),
            {"StringEquals": {"iam:PassedToService": "ecs-tasks.amazonaws.com"}},
        ),
        _UserPolicyStatement(
            "ForwardAPort",
            ("ssm:StartSession",),
            (tasks, f"arn:aws:ssm:{region}::document/{PORT_FORWARDING_DOCUMENT}"),
            # Without this check, a caller who omits the document would get a shell.
            {"BoolIfExists": {"ssm:SessionDocumentAccessCheck": "true"}},
        ),
        # AWS closes a session's socket about once an hour, and the plugin then resumes it. The tag names
        # the session's owner, also for federated users (AWS's sample policies for Session Manager).
        _UserPolicyStatement(
            "ResumeAndEndOwnSessions",
            ("ssm:ResumeSession", "ssm:TerminateSession"),
            (sessions,),
            {"StringLike": {"ssm:resourceTag/aws:ssmmessages:session-id": "${aws:userid}*"}},
        ),
        # Opening a channel also needs the session's token, which only its owner gets.
        _UserPolicyStatement("OpenTheDataChannel", ("ssmmessages:OpenDataChannel",), (sessions,)),
    )


def _role_arn(names: ResourceNames, role: str) -> str:
    return f"arn:aws:iam::{names.environment.account}:role/{role}"
