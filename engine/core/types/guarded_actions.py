"""The actions that name an exact target, which the actuator checks again just before it acts.

No action contains a path to delete, an SQL statement or command-line arguments. All of these types
need at least revision 2 of format 4 (``docs/adr/0007``).
"""

import msgspec

from engine.core.types.check_findings import ObjectRef
from engine.core.types.evidence import InstanceId, RecordedFact
from engine.core.types.names import Digest, Grown, ServiceName


class RevertChange(Grown, frozen=True, tag="revert-change"):
    """Action that restores a service's release, variables and configuration files to a saved state."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    change: Digest
    """The id of the change that is blamed."""
    expected: Digest
    """The digest of the service's current state. The action is refused if the state differs."""
    restored: Digest
    """The digest of the state to restore."""
    has_migration: bool = False
    """Whether a database schema changed between the two states. The action then needs approval."""
    restores_secret: bool = False
    """Whether a secret gets an earlier value, which may have leaked. The action then needs approval."""
    risks: tuple[str, ...] = ()
    """The sorted ids of other reasons for which the action needs approval. From format 5 on."""


class StopQuery(Grown, frozen=True, tag="stop-query"):
    """Action that cancels the query of a database session, or ends the session."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    session: ObjectRef
    end_session: bool = False
    has_writes: bool = False
    """Whether the transaction has written data or is a migration. The action then needs approval."""


class CloseIdleConnections(Grown, frozen=True, tag="close-idle-connections"):
    """Action that ends the idle connections of the one client that has exhausted a database's pool."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    client: ObjectRef
    max_count: int


class RestartReplica(Grown, frozen=True, tag="restart-replica"):
    """Action that restarts one failing replica while the other replicas are healthy."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    replica: ObjectRef
    process_instance: InstanceId = msgspec.field(name="generation")


class DrainReplica(Grown, frozen=True, tag="drain-replica"):
    """Action that takes one failing replica out of service, or returns it if ``drained`` is false."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    replica: ObjectRef
    process_instance: InstanceId = msgspec.field(name="generation")
    drained: bool = True


class StartService(Grown, frozen=True, tag="start-service"):
    """Action that starts a service that somebody stopped and that others need. It needs approval."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    stopped_ms: int


class FreeDiskSpace(Grown, frozen=True, tag="free-disk-space"):
    """Action that deletes the listed files of one category of the allow-list from a filesystem."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    """A service on the machine that has the filesystem: an affected service, if there is one."""
    mount: ObjectRef
    category: str
    listing: Digest
    """The digest of the dry run's list of files. No other file is deleted."""
    max_bytes: int


class ReloadService(Grown, frozen=True, tag="reload-service"):
    """Action that reloads a service that still serves an old certificate."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    process_instance: InstanceId = msgspec.field(name="generation")
    certificate: str
    """The fingerprint of the valid certificate that the service must serve afterwards."""


class RenewCertificate(Grown, frozen=True, tag="renew-certificate"):
    """Action that runs the installed renewal tool, such as certbot, for one certificate."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    certificate: str
    """The fingerprint of the certificate to replace."""


class RunCommand(Grown, frozen=True, tag="run-command"):
    """Action that runs a command that the user has bound to a finding or an alert in the settings."""

    SINCE = 4
    REVISION = 2
    service: ServiceName
    name: str
    binding: Digest
    """The digest of the command's settings. The action is refused if they have changed."""
    has_undo: bool = False
    is_undo: bool = False
    """Whether to run the binding's undo command."""
    is_relayed: bool = False
    """Whether the agents know the alert only from the shared relay. The action then needs approval."""
    is_manual: bool = False
    """Whether an operator requested the command, which then needs no finding. From format 4.4 on."""


class GenericAction(Grown, frozen=True, tag="generic-action"):
    """Action whose risk, undo, approval and parameters are data in the catalogue (``docs/adr/0008``)."""

    SINCE = 5
    service: ServiceName
    kind: str
    """The name of the action's rule in the catalogue."""
    target: ObjectRef
    precondition: Digest
    """The digest of the target's state. The action is refused if the state differs."""
    parameters: tuple[RecordedFact, ...] = ()
    has_undo: bool = False
    is_undo: bool = False


GuardedAction = (
    RevertChange
    | StopQuery
    | CloseIdleConnections
    | RestartReplica
    | DrainReplica
    | StartService
    | FreeDiskSpace
    | ReloadService
    | RenewCertificate
    | RunCommand
    | GenericAction
)
"""An action with a precondition, a dry run and a verification of its own."""
