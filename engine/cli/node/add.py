"""``node add``: invites a node, registers its key and adds its services to the fleet."""

import argparse
import asyncio
import secrets
import shlex
import time
from collections.abc import Callable

import msgspec

from engine.cli import CommandError
from engine.cli.common.operator_client import POLL_INTERVAL_S, OperatorClient
from engine.cli.common.remote_address import resolve_remote_address
from engine.cli.common.submit import (
    fetch_config_status,
    fleet_change,
    require_current_format,
    require_role,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.cli.node.bus_servers import allow_bus_server
from engine.consensus.cluster.fleet_changes import differences, with_node_actions
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.codec import Malformed
from engine.core.installation import COMMAND, PACKAGE
from engine.core.paths import DataPaths
from engine.core.rejections import Rejection, is_rejection
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AuthorId,
    CommandId,
    EnrolledRole,
    MemberEnrolled,
    OperatorRole,
    Policy,
)
from engine.observe.fleet.manifest import Manifest
from engine.server.nodes.enrolment import expect_node, forget_expected_node, request_of
from engine.server.nodes.join_protocol import (
    ExpectedNode,
    NodeInventory,
    NodeRequest,
    decode_unverified_request,
    is_signed_by,
    read_request,
)
from engine.stream.invitation import OperatorInvitation

INVITATION_TTL_MS = 3_600_000
TIMEOUT_S = 90.0
RENAME_TIMEOUT_S = 30.0
MAX_ATTEMPTS = 16
"""Maximum retries of a command that loses a race with another node's. Each loss costs at most one epoch."""


class _ServicesReplaced(CommandError):
    """Another fleet change overwrote the services that this command had just added."""


def _print_line(line: str) -> None:
    print(line, flush=True)


async def add_node(paths: DataPaths, args: argparse.Namespace) -> None:
    """Print the join command for a new node, wait for the node, and register it and its services.

    Raises:
        CommandError: The node cannot be added, or does not join in time.
    """
    name, client = AuthorId(args.name), OperatorClient(paths)
    status = await fetch_config_status(client)
    require_current_format(status)
    if name in status.posts:
        await _add_new_services(paths, client, status, name, args.mode)
        if getattr(args, "bus", False):
            await allow_bus_server(paths, name)
        return
    if name in {*status.people, *status.invited, *status.join_tokens, *status.agents}:
        raise CommandError(
            f"{name} is the name of an operator, an agent or a join token; choose another name",
            exit_code=2,
        )
    require_role(status, client.operator.name, OperatorRole.GOVERN)
    at, fingerprint = await resolve_remote_address(
        paths, args.listen, args.at, name, f"{COMMAND} node add {name}"
    )
    seed = secrets.token_bytes(32)
    once, until_ms = Ed25519Signer.from_seed(seed), client.now_ms + INVITATION_TTL_MS
    expect_node(paths, name, ExpectedNode(once.public_key, until_ms, client.operator.name))
    cluster = client.operator.cluster
    word = OperatorInvitation(
        name, at, cluster, status.fleet.name, seed, until_ms, fingerprint
    ).word
    _print_line(
        f"Run this command on {name} within an hour:\n\n  {PACKAGE} node join {shlex.quote(word)}\n"
    )
    _print_line(f"waiting for {name} to join; press Ctrl-C to cancel")
    verifier = Ed25519Verifier()

    def joined_request(key: bytes = once.public_key) -> NodeRequest | None:
        raw = request_of(paths, name)
        if not raw or not is_signed_by(raw, key, verifier):
            return None
        try:
            return read_request(raw, key, cluster, verifier, client.now_ms)
        except Malformed:
            return None  # The engine checked it on arrival, so it is only stale.

    try:
        request = await _wait_for_request(joined_request, until_ms, client)
        found = _services_on_node(request, name)
        _print_line(
            f"{name} has connected: {_names(found, is_external_monitor=request.is_external_monitor)}"
        )
        await _enrol(client, name, joined_request, request.public_key)
        if getattr(args, "bus", False):
            await allow_bus_server(paths, name)
        await _add_services(paths, client, name, found, args.mode)
    finally:
        forget_expected_node(paths, name)


async def _wait_for_request(
    read_request: Callable[[], NodeRequest | None], until_ms: int, client: OperatorClient
) -> NodeRequest:
    while (request := read_request()) is None:
        if client.now_ms > until_ms:
            raise CommandError("no node joined within an hour. Run this command again")
        await asyncio.sleep(POLL_INTERVAL_S)
    return request


async def _enrol(
    client: OperatorClient,
    name: AuthorId,
    read_request: Callable[[], NodeRequest | None],
    public_key: bytes,
) -> None:
    """Register the joining node's public key in the ledger, and wait until the key takes effect.

    The given callback returns the node's newest join request. The request proves that the node owns
    the key, but only for the current cluster configuration, so the registration is retried if that
    configuration changes.

    Raises:
        CommandError: Another machine uses the same invitation, or the registration times out.
    """
    deadline, attempts = time.monotonic() + TIMEOUT_S, 0
    while True:
        status = await fetch_config_status(client)
        if name in status.posts:
            if status.node_keys.get(name, public_key) != public_key:
                raise CommandError(f"another node has joined as {name}; choose another name")
            return
        request = read_request()
        if request is not None and request.public_key != public_key:
            raise CommandError(
                f"two machines used this join command, so {name} was not added. Find out "
                "who else has the join command, then run this command again for a new one"
            )
        if request is not None and request.epoch == status.epoch:
            key, claim = request.public_key, request.claim
            post = (
                EnrolledRole.EXTERNAL_MONITOR
                if request.is_external_monitor
                else EnrolledRole.EXECUTOR
            )

            def enrolled(
                command: CommandId,
                key: bytes = key,
                claim: bytes = claim,
                post: EnrolledRole = post,
            ) -> MemberEnrolled:
                return MemberEnrolled(command, name, post, key, claim, str(name))

            try:
                ordered = await submit_and_wait(client, enrolled, TIMEOUT_S)
            except CommandError as error:
                # The node signs its claim for one epoch, and other commands may have ended that
                # epoch.
                attempts += 1
                if not is_rejection(str(error), Rejection.UNPROVEN_KEY) or attempts > MAX_ATTEMPTS:
                    raise
            else:
                await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
            deadline = time.monotonic() + TIMEOUT_S
        if time.monotonic() > deadline:
            raise CommandError(f"{name} disconnected before it was added. Run this command again")
        await asyncio.sleep(POLL_INTERVAL_S)


def _services_on_node(request: NodeRequest, name: AuthorId) -> NodeInventory:
    """Return the services that a join request lists, marked as running on the node ``name``.

    Any other node name in the request is overwritten.
    """
    found = request.what_runs()
    services = tuple(msgspec.structs.replace(it, node=str(name)) for it in found.service)
    return NodeInventory(services, found.call)


def _names(found: NodeInventory, *, is_external_monitor: bool) -> str:
    if is_external_monitor:
        return f"an external monitor; check with {COMMAND} doctor that it runs"
    return ", ".join(str(it.name) for it in found.service) or "no services"


async def _add_new_services(
    paths: DataPaths,
    client: OperatorClient,
    status: ClusterConfigStatus,
    name: AuthorId,
    mode: Policy,
) -> None:
    """Add the services that an existing node has discovered since it joined, and apply its edited actions."""
    raw = request_of(paths, name)
    known = {str(it.name) for it in status.fleet.service if it.node == status.posts[name]}
    found = NodeInventory()
    if raw:
        found = _services_on_node(decode_unverified_request(raw), name)
    new = NodeInventory(tuple(it for it in found.service if str(it.name) not in known), found.call)
    wanted = with_node_actions(status.fleet, status.posts[name], found.service)
    if changes := list(differences(status.fleet, wanted)):
        _print_line("\n".join(changes))
        ordered = await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
        status = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
    if new.service:
        await _submit_services(client, status, name, new, mode)
    elif not changes:
        _print_line(
            f"{name} is already a node, with {', '.join(sorted(known)) or 'no services'}. "
            f"To discover new services, run on that node: {COMMAND} node join --rescan. "
            f"If the node has lost its keys, first run: {COMMAND} node remove {name}"
        )


async def _add_services(
    paths: DataPaths, client: OperatorClient, name: AuthorId, found: NodeInventory, mode: Policy
) -> None:
    """Add a joining node's services to the fleet. Retry if another node registers the same names first."""
    for attempt in range(MAX_ATTEMPTS + 1):
        status, found = await _wait_for_unique_names(paths, client, name, found)
        try:
            await _submit_services(client, status, name, found, mode)
        except CommandError as error:
            lost_race = isinstance(error, _ServicesReplaced) or is_rejection(
                str(error), Rejection.EDIT_CONFLICT
            )
            if not lost_race or attempt == MAX_ATTEMPTS:
                raise
            # Another node's change took the name. This node renames its service once that takes
            # effect.
            status = await fetch_config_status(client)
            if status.boundary:
                await wait_for_next_epoch(client, status, _print_line, TIMEOUT_S)
        else:
            return


async def _wait_for_unique_names(
    paths: DataPaths, client: OperatorClient, name: AuthorId, found: NodeInventory
) -> tuple[ClusterConfigStatus, NodeInventory]:
    """Wait until the joining node has renamed any services whose names are in use on other nodes.

    Return the cluster configuration that the names were compared with, and the node's services.
    """
    deadline = time.monotonic() + RENAME_TIMEOUT_S
    while True:
        if raw := request_of(paths, name):
            found = _services_on_node(decode_unverified_request(raw), name)
        status = await fetch_config_status(client)
        if not _on_other_nodes(status.fleet, name, found) or time.monotonic() > deadline:
            return status, found
        await asyncio.sleep(POLL_INTERVAL_S)


def _on_other_nodes(fleet: Manifest, name: AuthorId, found: NodeInventory) -> list[str]:
    """Return the names of the joining node's services that are already in use on other nodes."""
    elsewhere = {it.name for it in fleet.service if it.node != name}
    return [str(it.name) for it in found.service if it.name in elsewhere]


async def _submit_services(
    client: OperatorClient,
    status: ClusterConfigStatus,
    name: AuthorId,
    found: NodeInventory,
    mode: Policy,
) -> None:
    fleet = status.fleet
    added = tuple(
        msgspec.structs.replace(it, modes={"*": mode})
        for it in found.service
        if _is_new(fleet, it.name)
    )
    if added:
        names = {str(it.name) for it in (*fleet.service, *added) if it.node == name}
        calls = tuple(
            it for it in found.call if {it.caller, it.callee} <= names and it not in fleet.call
        )
        wanted = msgspec.structs.replace(
            fleet, service=(*fleet.service, *added), call=(*fleet.call, *calls)
        )
        ordered = await submit_and_wait(client, fleet_change(status, wanted), TIMEOUT_S)
        after = await wait_for_next_epoch(client, ordered, _print_line, TIMEOUT_S)
        here = {it.name for it in after.fleet.service if it.node == name}
        if any(it.name not in here for it in added):
            raise _ServicesReplaced(
                f"another change replaced the services of {name}. Run again: {COMMAND} "
                f"node add {name}"
            )
        _print_line(
            f"{', '.join(str(it.name) for it in added)}: monitored from now on; "
            f"{describe_mode(mode, fleet)} (to change this: {COMMAND} policy trust)"
        )
    if others := _on_other_nodes(fleet, name, found):
        _print_line(
            "skipped, because another node has a service with the same name: "
            f"{', '.join(others)}. Run on {name}: {COMMAND} node join --rescan; then "
            f"here: {COMMAND} node add {name}"
        )


def describe_mode(mode: Policy, fleet: Manifest) -> str:
    """Return a phrase for the user that explains the automation ``mode`` (observe, ask or auto)."""
    if mode is Policy.OBSERVE:
        return "fixes are only reported, not run"
    if mode is Policy.ASK:
        return "each fix requires approval"
    if fleet.earns_trust:
        return (
            "a fix requires approval until it has worked on that service, and then runs "
            "automatically"
        )
    return "fixes run automatically where the policy allows it"


def _is_new(fleet: Manifest, name: str) -> bool:
    return all(str(it.name) != name for it in fleet.service)
