"""Shared helpers that submit an operator's change to the ledger and wait until it takes effect."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress

import msgspec

from engine.cli import CommandError
from engine.cli.common.operator_client import POLL_INTERVAL_S, RESUBMIT_AFTER_S, OperatorClient
from engine.cli.common.service_argument import selected_entry
from engine.consensus.cluster.catalogues import RELEASED, Catalogue, decode_catalogue
from engine.consensus.cluster.fleet_edits import Edits, edits_between
from engine.consensus.cluster.operator_requests import (
    ClusterConfigStatus,
    ClusterStatusRequest,
    SubmitChangeRequest,
)
from engine.consensus.state_machine.authority import required_operator_role
from engine.core.codec import encode
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.rejections import Rejection, is_rejection
from engine.core.types import (
    AuthorId,
    CatalogueUpgraded,
    ChangeDeclared,
    CommandId,
    FleetEdited,
    FleetReplaced,
    MaintenanceEnded,
    MaintenanceStarted,
    Operation,
    OperatorRole,
)
from engine.observe.fleet.manifest import MAX_FLEET_BYTES, Manifest
from engine.outputs.summary.names import command_name
from engine.server.nodes.directories import local_node_dirs
from engine.stream.saved_engines import SavedEngine

PROGRESS_INTERVAL_S = 2.0
MAX_POSTPONEMENTS = 8
"""Maximum number of times that the timeout restarts because other changes have filled the epoch."""
_POSTPONED = (Rejection.SIGN_AGAIN, Rejection.EPOCH_FULL, Rejection.WRONG_EPOCH)
"""The rejections that no longer apply in a later epoch."""
OperationFactory = Callable[[CommandId], Operation]
"""A function that builds an operation from its command ID."""
ROLES = {
    "observer": OperatorRole.ANSWER,
    "responder": OperatorRole.RESPOND,
    "admin": OperatorRole.GOVERN,
}
"""Each role by the name that users type and see."""


async def fetch_config_status(client: OperatorClient, command: str = "") -> ClusterConfigStatus:
    """Fetch the engine's effective configuration, and the outcome of ``command`` if one is given."""
    answer = await client.ask(ClusterStatusRequest(*client.request_header(), CommandId(command)))
    return msgspec.json.decode(answer, type=ClusterConfigStatus)


async def resolve_service(client: OperatorClient, name: str) -> str:
    """Return the fleet's entry that a SERVICE argument stands for on this machine."""
    status = await fetch_config_status(client)
    return selected_entry(status.fleet, name, own_node(client, status))


def own_node(client: OperatorClient, status: ClusterConfigStatus) -> str:
    """Return the node of this swarm that this machine is, or "" if it is none."""
    if client.is_node:
        return status.posts.get(client.operator.name, "")
    for directory in local_node_dirs():
        with suppress(OSError, msgspec.DecodeError):
            data = DataPaths(directory).node_membership.read_bytes()
            known = msgspec.json.decode(data, type=SavedEngine)
            if known.cluster == client.operator.cluster:
                return status.posts.get(known.person, "")
    return ""


def _require_node_right(status: ClusterConfigStatus, node: str, operation: Operation) -> None:
    """Raise ``CommandError`` with the remedy if the agents would reject a node's command."""
    advice = (
        f"Run the command on the engine's host, or get a key there: {COMMAND} access invite NAME"
    )
    if not isinstance(operation, MaintenanceStarted | MaintenanceEnded | ChangeDeclared):
        raise CommandError(f"a node's key may not do this. {advice}")
    for name in (
        (operation.service,) if isinstance(operation, ChangeDeclared) else operation.services
    ):
        if (spec := status.fleet.spec(name)) is None:
            raise CommandError(f"not a monitored service: {name}")
        if spec.node != node:
            raise CommandError(
                f"{command_name(status.fleet, name)} runs on {spec.node or 'the engine'}, and the "
                f"key of {node} may do this only for its own services. {advice}"
            )


def fleet_change(status: ClusterConfigStatus, wanted: Manifest) -> OperationFactory:
    """Return a function that builds the ledger operation which changes the list of monitored services.

    The operation holds only the differences between the current list and the new one, so
    concurrent changes do not overwrite each other.
    """
    edits = encode(Edits(edits_between(status.fleet, wanted), status.bootstrap_fleet))
    if len(edits) > MAX_FLEET_BYTES:
        return lambda command: FleetReplaced(
            command, encode(wanted)
        )  # Nearly the whole fleet changes.
    return lambda command: FleetEdited(command, edits)


def role_name(role: OperatorRole) -> str:
    """Return the name that users see for ``role``, which differs from its stored value."""
    return next(name for name, named in ROLES.items() if named is role)


def require_role(
    status: ClusterConfigStatus, operator: AuthorId, takes: OperatorRole | None
) -> None:
    """Check that ``operator`` has at least the required role, so that a command can fail early.

    Raises:
        CommandError: The role is too low. The message names both roles.
    """
    role = status.people.get(operator, OperatorRole.GOVERN)
    if takes is not None and [*OperatorRole].index(takes) > [*OperatorRole].index(role):
        raise CommandError(
            f"this command requires the role {role_name(takes)}, but your role is "
            f"{role_name(role)}. To list the roles, run: {COMMAND} access list"
        )


def catalogue_in(status: ClusterConfigStatus) -> Catalogue:
    """Return the catalogue in effect. The engines of formats 1 to 3 report only the format's number."""
    if status.catalogue:
        return decode_catalogue(status.catalogue)
    return [it for it in RELEASED if it.version == (status.format_version, 0)][-1]


def require_current_format(status: ClusterConfigStatus) -> None:
    """Raise ``CommandError`` if the instance still has an older ledger format."""
    if (catalogue := catalogue_in(status)).is_outdated:
        raise CommandError(
            f"this instance still uses the older ledger format {catalogue.label}. First run: "
            f"{COMMAND} admin upgrade"
        )


def _require_permitted(
    client: OperatorClient, status: ClusterConfigStatus, operation: Operation, *, any_role: bool
) -> None:
    """Raise ``CommandError`` if the key, its role or the ledger's format rules out ``operation``."""
    if client.is_node:
        # A node is upgraded before its engine, so its commands may go to an older format.
        _require_node_right(status, own_node(client, status), operation)
    elif not isinstance(operation, CatalogueUpgraded):
        require_current_format(status)
    role = None if any_role else required_operator_role(operation)
    require_role(status, client.operator.name, role)


def is_postponed(objection: str) -> bool:
    """Check whether the reason for a command's rejection is temporary, so it can be retried later."""
    return is_rejection(objection, *_POSTPONED)


async def submit_and_wait(
    client: OperatorClient, make: OperationFactory, timeout_s: float, *, any_role: bool = False
) -> ClusterConfigStatus:
    """Build an operation with the given function, submit it and wait until the ledger has recorded it.

    Return the cluster's configuration status at that point. ``any_role`` is for an operation that
    needs no particular role in this case, such as the revocation of the operator's own device.

    Raises:
        CommandError: The operator lacks the role, the state machine rejects the operation, or the
            timeout expires.
    """
    # A remote client learns from this response which epoch to sign for.
    status = await fetch_config_status(client)
    _require_permitted(client, status, make(CommandId("")), any_role=any_role)
    deadline, submitted_s, commands = time.monotonic() + timeout_s, -RESUBMIT_AFTER_S, list[str]()
    full_epochs: set[int | None] = set()
    while True:
        for name in tuple(commands):
            status = await fetch_config_status(client, name)
            if status.answered and is_postponed(status.objection):
                commands.remove(name)  # Sign it again for the epoch that is about to begin.
                full_epochs.add(status.ordered_in)
                if len(full_epochs) <= MAX_POSTPONEMENTS:
                    deadline = time.monotonic() + timeout_s
            elif status.answered and status.objection:
                is_old = client.is_node and is_rejection(status.objection, Rejection.UNAUTHORIZED)
                advice = f". On the engine's host, run: {COMMAND} admin upgrade" * is_old
                raise CommandError(f"the agents rejected the change: {status.objection}{advice}")
            elif status.answered:
                return status
        if time.monotonic() >= deadline:
            raise CommandError(
                f"the change is not in the ledger yet. Check in {COMMAND} console that the "
                "agents have a quorum"
            )
        if time.monotonic() - submitted_s >= RESUBMIT_AFTER_S:
            # Sign again each time, because a new epoch may have begun.
            submitted_s = time.monotonic()
            command = client.sign(make)
            try:
                await client.ask(SubmitChangeRequest(*client.request_header(), command.payload))
            except CommandError as error:
                if not commands and not is_rejection(str(error), Rejection.SIGN_AGAIN):
                    raise
                # Rejected during an epoch change. An earlier submission may still be accepted.
            commands.append(command.id)
        await asyncio.sleep(POLL_INTERVAL_S)


async def wait_for_next_epoch(
    client: OperatorClient,
    ordered: ClusterConfigStatus,
    on_progress: Callable[[str], None],
    timeout_s: float,
) -> ClusterConfigStatus:
    """Wait until a submitted change takes effect, when the next epoch (configuration period) begins.

    Pass the status that ``submit_and_wait`` returned for the change.

    Raises:
        CommandError: The ledger did not grow within the timeout. The change remains pending.
    """
    # A nearly full epoch may have ended before the change was first seen in the log.
    before = ordered.epoch if ordered.ordered_in is None else ordered.ordered_in
    started = time.monotonic()
    deadline, executed, has_reported = started + timeout_s, ordered.executed, False
    while (now := await fetch_config_status(client)).epoch <= before:
        if executed < now.executed <= now.boundary:
            deadline, executed = time.monotonic() + timeout_s, now.executed
        if time.monotonic() >= deadline:
            raise CommandError(
                "the change is recorded and takes effect after ledger entry "
                f"{now.boundary}, but the ledger is still at entry {now.executed}"
            )
        if not has_reported and time.monotonic() - started >= PROGRESS_INTERVAL_S:
            has_reported = True
            on_progress("the change is recorded; waiting for the agents to apply it")
        await asyncio.sleep(POLL_INTERVAL_S)
    return now
