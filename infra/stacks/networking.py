"""The Networking stack: the security groups, in a new or an existing VPC."""

import json
from dataclasses import dataclass
from typing import Any

import aws_cdk as cdk
import msgspec
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_logs as logs

from infra.account_facts import NETWORK_METADATA_KEY, Network
from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.security import SecurityStack
from infra.stacks.streams import log_retention

BUS_CLIENT_PORT = 4222
BUS_ROUTE_PORT = 6222
FREEZE_PORT = 4230
"""The port on which the actuator receives freeze commands (``engine.remediation.actuator.freeze_tcp``)."""
NFS_PORT = 2049
"""The NFS port, which is used to mount EFS."""


@dataclass(frozen=True)
class NetworkingStack:
    """The parts of the Networking stack that other stacks use."""

    stack: cdk.Stack
    vpc: ec2.IVpc
    swarm: ec2.SecurityGroup
    bus: ec2.SecurityGroup
    files: ec2.SecurityGroup
    is_public: bool = False
    """Whether the tasks are in public subnets, where each needs a public address."""

    def subnets(self, *zones: str) -> ec2.SubnetSelection:
        """Return the tasks' subnets in ``zones``, or in all zones."""
        kind = ec2.SubnetType.PUBLIC if self.is_public else ec2.SubnetType.PRIVATE_WITH_EGRESS
        return ec2.SubnetSelection(subnet_type=kind, availability_zones=list(zones) or None)

    def private_subnet(self, zone: str) -> ec2.SubnetSelection:
        """Return the private subnet of one zone."""
        return self.subnets(zone)


def build_networking(part: StackContext, security: SecurityStack) -> NetworkingStack:
    """Create the VPC and the security groups that control traffic inside it."""
    stack = part.stack("Networking", "the swarm's VPC", security.stack)
    network, is_single_task = part.environment.facts.network, part.environment.is_single_task
    stack.add_metadata(NETWORK_METADATA_KEY, json.loads(msgspec.json.encode(network)))
    if network.vpc:
        vpc = _existing_vpc(stack, network)
    else:
        vpc = _public_vpc(part, stack) if is_single_task else _private_vpc(part, stack, security)
    swarm = _security_group(part, stack, vpc, "Swarm", "engine, actuator and agents")
    bus = swarm if is_single_task else _security_group(part, stack, vpc, "Bus", "the NATS cluster")
    files = _security_group(part, stack, vpc, "Files", "logs of the replicas")
    _allow(swarm, files, NFS_PORT, "each replica mounts its log")
    if not is_single_task:
        _allow(swarm, bus, BUS_CLIENT_PORT, "clients connect to the message bus")
        _allow(swarm, swarm, FREEZE_PORT, "freeze commands reach the actuator without the bus")
        _allow(bus, bus, BUS_ROUTE_PORT, "routes between the bus servers")
        _allow(bus, files, NFS_PORT, "the bus servers read their credentials")
    for group in (swarm, bus):
        group.add_egress_rule(ec2.Peer.any_ipv4(), ec2.Port.tcp(443), "AWS, over TLS")
    _allow_monitored_services(part, stack, swarm)
    is_public = network.is_public if network.vpc else is_single_task
    return NetworkingStack(stack, vpc, swarm, bus, files, is_public)


def _existing_vpc(stack: cdk.Stack, network: Network) -> ec2.IVpc:
    kind = "public" if network.is_public else "private"
    subnets: dict[str, Any] = {
        f"{kind}_subnet_ids": [it.id for it in network.subnets],
        f"{kind}_subnet_route_table_ids": [it.route_table for it in network.subnets],
    }
    return ec2.Vpc.from_vpc_attributes(
        stack, "Net", vpc_id=network.vpc, availability_zones=list(network.zones), **subnets
    )


def _public_vpc(part: StackContext, stack: cdk.Stack) -> ec2.IVpc:
    """Create a VPC without a NAT gateway, which would cost more than the task."""
    vpc = ec2.Vpc(
        stack,
        "Net",
        vpc_name=part.names.of("net"),
        ip_addresses=ec2.IpAddresses.cidr("10.42.0.0/16"),
        availability_zones=list(part.environment.zones),
        nat_gateways=0,
        subnet_configuration=[_public_subnets()],
    )
    suppress_rule(
        vpc,
        "AwsSolutions-VPC7",
        "No port is open to the internet, so flow logs would mostly bill for port scans",
    )
    return vpc


def _public_subnets() -> ec2.SubnetConfiguration:
    return ec2.SubnetConfiguration(
        name="public",
        subnet_type=ec2.SubnetType.PUBLIC,
        cidr_mask=24,
        map_public_ip_on_launch=False,
    )


def _private_vpc(part: StackContext, stack: cdk.Stack, security: SecurityStack) -> ec2.IVpc:
    vpc = ec2.Vpc(
        stack,
        "Net",
        vpc_name=part.names.of("net"),
        ip_addresses=ec2.IpAddresses.cidr("10.42.0.0/16"),
        availability_zones=list(part.environment.zones),
        nat_gateways=part.environment.sizes.nat_gateways,
        subnet_configuration=[
            _public_subnets(),
            ec2.SubnetConfiguration(
                name="swarm", subnet_type=ec2.SubnetType.PRIVATE_WITH_EGRESS, cidr_mask=22
            ),
        ],
        # Gateway endpoints reach the ledger and the archive without leaving the VPC, and are free.
        gateway_endpoints={
            "S3": ec2.GatewayVpcEndpointOptions(service=ec2.GatewayVpcEndpointAwsService.S3),
            "DynamoDb": ec2.GatewayVpcEndpointOptions(
                service=ec2.GatewayVpcEndpointAwsService.DYNAMODB
            ),
        },
    )
    _add_flow_log(part, stack, vpc, security)
    return vpc


def _allow_monitored_services(
    part: StackContext, stack: cdk.Stack, swarm: ec2.SecurityGroup
) -> None:
    """Open the outbound ports that the settings need. A database's group changes only with consent."""
    facts = part.environment.facts
    for port in facts.outbound_ports:
        swarm.add_egress_rule(ec2.Peer.any_ipv4(), ec2.Port.tcp(port), "a port in the settings")
    for rule in facts.databases:
        swarm.add_egress_rule(
            ec2.Peer.security_group_id(rule.group), ec2.Port.tcp(rule.port), "a monitored database"
        )
        if rule.has_consent:
            ec2.CfnSecurityGroupIngress(
                stack,
                f"Database-{rule.group}-{rule.port}",
                group_id=rule.group,
                source_security_group_id=swarm.security_group_id,
                ip_protocol="tcp",
                from_port=rule.port,
                to_port=rule.port,
                description=f"Incident Commander {part.environment.name}",
            )


def _security_group(
    part: StackContext, stack: cdk.Stack, vpc: ec2.IVpc, name: str, what: str
) -> ec2.SecurityGroup:
    return ec2.SecurityGroup(
        stack,
        name,
        vpc=vpc,
        security_group_name=part.names.of(name.lower()),
        description=f"Incident Commander {part.environment.name}: {what}",
        allow_all_outbound=False,
    )


def _allow(caller: ec2.SecurityGroup, called: ec2.SecurityGroup, port: int, why: str) -> None:
    called.add_ingress_rule(caller, ec2.Port.tcp(port), why)
    caller.add_egress_rule(called, ec2.Port.tcp(port), why)


def _add_flow_log(
    part: StackContext, stack: cdk.Stack, vpc: ec2.Vpc, security: SecurityStack
) -> None:
    """Send VPC flow logs to CloudWatch Logs, where they can be searched after an incident."""
    group = logs.LogGroup(
        stack,
        "FlowLog",
        log_group_name=part.names.log_group("flows"),
        encryption_key=security.key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    streams = part.names.arn("logs", f"log-group:{part.names.log_group('flows')}:*")
    role = iam.Role(
        stack,
        "FlowLogRole",
        assumed_by=iam.ServicePrincipal("vpc-flow-logs.amazonaws.com"),
        inline_policies={
            "write": iam.PolicyDocument(
                statements=[
                    iam.PolicyStatement(
                        actions=[
                            "logs:CreateLogStream",
                            "logs:PutLogEvents",
                            "logs:DescribeLogStreams",
                        ],
                        resources=[streams],
                    )
                ]
            )
        },
    )
    suppress_rule(
        role,
        f"AwsSolutions-IAM5[Resource::{streams}]",
        "The flow log generates the stream names in its own log group",
    )
    flow = ec2.CfnFlowLog(
        stack,
        "Flows",
        resource_id=vpc.vpc_id,
        resource_type="VPC",
        traffic_type="ALL",
        log_destination_type="cloud-watch-logs",
        log_group_name=group.log_group_name,
        deliver_logs_permission_arn=role.role_arn,
    )
    flow.node.add_dependency(group)
