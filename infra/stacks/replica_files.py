"""Stores each agent's consensus log on EFS, which survives the loss of a task, a machine or a zone.

An agent that has lost its record of votes may vote twice, which makes it Byzantine. Each component
therefore has its own directory and user ID, and no other task can mount that directory. The file
system is replicated to every zone of the region. One more directory is shared: the bootstrap
collects public keys there and writes the genesis.
"""

from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_efs as efs
from aws_cdk import aws_iam as iam

from infra.stacks.context import StackContext
from infra.stacks.networking import NetworkingStack
from infra.stacks.security import SecurityStack

SHARED_DIR = "/var/lib/incident-commander/run"
"""The directory that all components share: genesis, public keys and settings. It has no secrets."""
PRIVATE_DIR = "/var/lib/incident-commander/own"
"""The directory that only one component can mount: its keys, votes and ledger."""
FIRST_UID = 10_001
GID = 10_000


@dataclass(frozen=True)
class ReplicaFiles:
    """The EFS file system and each component's two access points."""

    system: efs.FileSystem
    shared: dict[str, efs.AccessPoint]
    """Each component's access point to the shared directory.

    It uses the component's own user ID, so that components cannot change each other's files.
    """
    private: dict[str, efs.AccessPoint]
    """Each component's access point to its private directory."""

    def user_of(self, part: str) -> str:
        """Return the user that owns a component's files.

        Its task must run as that user, because the task's kernel checks owners too.
        """
        return f"{FIRST_UID + [*self.private].index(part)}:{GID}"

    def mount(
        self, task: ecs.FargateTaskDefinition, container: ecs.ContainerDefinition, part: str
    ) -> None:
        """Mount the shared directory and the given component's private directory in an ECS task."""
        for name, point, path in (
            *([("shared", self.shared[part], SHARED_DIR)] if self.shared else []),
            ("own", self.private[part], PRIVATE_DIR),
        ):
            task.add_volume(
                name=name,
                efs_volume_configuration=ecs.EfsVolumeConfiguration(
                    file_system_id=self.system.file_system_id,
                    transit_encryption="ENABLED",
                    authorization_config=ecs.AuthorizationConfig(
                        access_point_id=point.access_point_id, iam="ENABLED"
                    ),
                ),
            )
            container.add_mount_points(
                ecs.MountPoint(container_path=path, source_volume=name, read_only=False)
            )


def build_files(
    part: StackContext,
    stack: cdk.Stack,
    security: SecurityStack,
    networking: NetworkingStack,
    parts: list[str],
) -> ReplicaFiles:
    """Create the EFS file system, with a private directory per component and one shared directory.

    The first of the given components owns the shared directory and is the only one that may add
    files to it. The others may write only to the subdirectory for keys that the owner creates
    there.
    """
    system = efs.FileSystem(
        stack,
        "Files",
        vpc=networking.vpc,
        file_system_name=part.names.of("files"),
        encrypted=True,
        kms_key=security.key,
        enable_automatic_backups=True,
        # Elastic throughput bills each small write. Bursting is free, with a baseline of 1 MiB/s.
        throughput_mode=efs.ThroughputMode.BURSTING
        if part.environment.is_single_task
        else efs.ThroughputMode.ELASTIC,
        security_group=networking.files,
        vpc_subnets=networking.subnets(),
        removal_policy=part.removal,
        file_system_policy=_file_system_policy(part),
    )
    users = {name: FIRST_UID + number for number, name in enumerate(parts)}
    owner = users[parts[0]]
    private = {
        name: _access_point(
            stack,
            system,
            f"Own-{name}",
            f"/own/{name}",
            efs.Acl(owner_uid=str(user), owner_gid=str(GID), permissions="700"),
            user,
        )
        for name, user in users.items()
    }
    shared = {
        name: _access_point(
            stack,
            system,
            f"Shared-{name}",
            "/run",
            efs.Acl(owner_uid=str(owner), owner_gid=str(GID), permissions="755"),
            user,
        )
        for name, user in users.items()
        if len(users) > 1
    }
    return ReplicaFiles(system, shared, private)


def _access_point(
    stack: cdk.Stack, system: efs.FileSystem, name: str, path: str, acl: efs.Acl, user: int
) -> efs.AccessPoint:
    """Add an EFS access point that lets one user ID mount ``path``.

    On first use, EFS creates the directory with the owner and permissions in ``acl``.
    """
    return efs.AccessPoint(
        stack,
        name,
        file_system=system,
        path=path,
        create_acl=acl,
        posix_user=efs.PosixUser(uid=str(user), gid=str(GID)),
    )


def _file_system_policy(part: StackContext) -> iam.PolicyDocument:
    """Return a policy that lets tasks mount only through an access point and over TLS."""
    roles = [
        iam.ArnPrincipal(f"arn:aws:iam::{part.environment.account}:role/{part.names.service(name)}")
        for name in (
            ("engine",)
            if part.environment.is_single_task
            else ("engine", "actuator", "agent", "bus")
        )
    ]
    return iam.PolicyDocument(
        statements=[
            iam.PolicyStatement(
                principals=list(roles),
                actions=["elasticfilesystem:ClientMount", "elasticfilesystem:ClientWrite"],
                conditions={
                    "Bool": {"aws:SecureTransport": "true"},
                    "Null": {"elasticfilesystem:AccessPointArn": "false"},
                },
            )
        ]
    )
