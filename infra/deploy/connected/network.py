"""Reads the VPC or the zones in which an environment runs."""

from typing import NamedTuple

import msgspec

from engine.config.deploy_settings import DeployConfig
from engine.core.aws.clients import AWS_ERRORS
from engine.core.codec import Malformed
from engine.integrations.aws.operations import Json
from infra.account_facts import NETWORK_METADATA_KEY, Network
from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.deploy.connected.security_groups import groups_referring_to, without_deployed_rules
from infra.deploy.connected.subnets import ZONES_WITHOUT_FARGATE, choose_subnets
from infra.environments import Environment
from infra.names import ResourceNames
from infra.target import AwsClient

_NOT_CREATED = ("", "REVIEW_IN_PROGRESS", "ROLLBACK_COMPLETE")


def read_network(
    environment: Environment, config: DeployConfig, cloud: AwsAccountClient
) -> Network:
    """Return the deployed network, or choose one for the first deployment.

    Raises:
        Malformed: The VPC cannot be used, or the settings would move a deployment.
    """
    stack = ResourceNames(environment).stack("Networking")
    if cloud.fact(stack).status not in _NOT_CREATED:
        deployed = _network_of(cloud.template(stack))
        subnets = sorted(it.id for it in deployed.subnets)
        if config.vpc != deployed.vpc or sorted(config.subnets) not in ([], subnets):
            where = f"{deployed.vpc} ({', '.join(subnets)})" if deployed.vpc else "its own VPC"
            raise Malformed(
                f"{environment.name} runs in {where}, and its file system cannot move. Restore vpc "
                "and subnets in [deploy], or destroy the environment first, which deletes its ledger"
            )
        return deployed
    if config.vpc:
        return _existing_vpc(environment, config, cloud.client("ec2"))
    if not (environment.is_single_task or environment.user_settings):
        return Network()
    zones = sorted(
        it["ZoneName"]
        for it in cloud.client("ec2").describe_availability_zones()["AvailabilityZones"]
        if it["ZoneName"][:-1] == environment.region
        and it.get("ZoneId") not in ZONES_WITHOUT_FARGATE
    )
    if environment.must_survive_zone_loss and len(zones) < len(environment.zones):
        raise Malformed(
            f"{environment.name} needs {len(environment.zones)} zones, and {environment.region} has {len(zones)}. Deploy dev or small"
        )
    return Network(zones=tuple(zones[: len(environment.zones)]))


def check_vpc(
    environment: Environment, config: DeployConfig, vpc: str, cloud: AwsAccountClient
) -> None:
    """Raise ``Malformed`` or ``ValueError`` unless ``vpc`` can replace the one in the settings."""
    try:
        read_network(environment, DeployConfig(vpc=vpc, subnets=config.subnets), cloud)
    except (CloudFailed, *AWS_ERRORS) as error:
        raise Malformed(f"{vpc} cannot be read: {error}") from None


def _network_of(template: Json) -> Network:
    return msgspec.convert(template.get("Metadata", {}).get(NETWORK_METADATA_KEY, {}), Network)


class VpcGroups(NamedTuple):
    """The security groups of a VPC, without the rules that the deployment has added."""

    by_id: dict[str, Json]
    swarm: str
    """The ID of the tasks' group. It is empty before the first deployment."""


def read_groups(names: ResourceNames, vpc: str, cloud: AwsAccountClient) -> VpcGroups:
    """Read the security groups of an existing VPC."""
    groups = list_in_vpc(cloud.client("ec2"), vpc, "describe_security_groups", "SecurityGroups")
    swarm = next((it["GroupId"] for it in groups if it["GroupName"] == names.of("swarm")), "")
    template = cloud.template(names.stack("Networking")) if swarm else {}
    return VpcGroups(
        {it["GroupId"]: without_deployed_rules(it, template, swarm) for it in groups}, swarm
    )


def groups_blocking_deletion(names: ResourceNames, cloud: AwsAccountClient) -> list[str]:
    """Return the security groups in which somebody has added a rule for the deployment's groups."""
    vpc = _network_of(cloud.template(names.stack("Networking"))).vpc
    groups = read_groups(names, vpc, cloud).by_id
    own = {names.tunnel, *map(names.of, ("swarm", "bus", "files"))}
    return groups_referring_to(
        groups.values(), [key for key, it in groups.items() if it["GroupName"] in own]
    )


def list_in_vpc(ec2: AwsClient, vpc: str, operation: str, key: str) -> list[Json]:
    """Return the items of a listing that are in ``vpc``, or none if ``vpc`` is empty."""
    if not vpc:
        return []
    try:
        pages = ec2.get_paginator(operation).paginate(Filters=[{"Name": "vpc-id", "Values": [vpc]}])
        return [it for page in pages for it in page[key]]
    except AWS_ERRORS as error:
        raise CloudFailed(f"{vpc}: {error}") from None


def _existing_vpc(environment: Environment, config: DeployConfig, ec2: AwsClient) -> Network:
    if not (subnets := list_in_vpc(ec2, config.vpc, "describe_subnets", "Subnets")):
        raise Malformed(
            f"{environment.region} has no VPC {config.vpc} with a subnet. Correct vpc in [deploy]"
        )
    for name in ("Support", "Hostnames"):
        found = ec2.describe_vpc_attribute(VpcId=config.vpc, Attribute=f"enableDns{name}")
        if not found[f"EnableDns{name}"]["Value"]:
            raise Malformed(
                f"{config.vpc} has enableDns{name} turned off, so a task could not mount its file system. "
                f"Run: aws ec2 modify-vpc-attribute --vpc-id {config.vpc} --enable-dns-{name.lower()}"
            )
    usual = len(environment.zones)
    zones = range(usual if environment.must_survive_zone_loss else 1, usual + 1)
    tables = list_in_vpc(ec2, config.vpc, "describe_route_tables", "RouteTables")
    return choose_subnets(config.vpc, subnets, tables, config.subnets, zones)
