"""Finds the address at which other machines reach the engine, and enables remote access on request."""

import asyncio
import time

from engine.cli import CommandError
from engine.cli.common.operator_client import POLL_INTERVAL_S
from engine.consensus.bus.remote import read_remote_bus
from engine.core.installation import PACKAGE
from engine.core.net.certificates import fingerprint_of
from engine.core.net.local_addresses import own_addresses
from engine.core.paths import DataPaths
from engine.stream.invitation import address_of
from engine.stream.remote import RemoteEngine
from engine.stream.remote_listener import (
    RemoteListenerStatus,
    read_remote_listener_status,
    request_remote_listener,
)

OPEN_TIMEOUT_S = 5.0
PORT = 8700
WILDCARD_HOSTS = ("0.0.0.0", "::")  # noqa: S104 -- recognised, not listened at


async def resolve_remote_address(
    where: DataPaths | RemoteEngine, listen: str | None, at: str | None, name: str, command: str
) -> tuple[str, bytes]:
    """Return the engine's address and TLS certificate fingerprint, to put into an invitation.

    Args:
        where: The local instance or the remote engine.
        listen: The ``--listen`` option: an address at which the engine should start listening.
        at: The ``--address`` option: the address that the invitee uses, if it is a different one.
        name: The invited operator or node, for error messages.
        command: The running command, for error messages.

    Raises:
        CommandError: The engine accepts no remote connections. The message names the option of
            ``command`` that enables them.
    """
    if at is not None and at.startswith("ws://"):
        return address_of(at), b""  # A tunnel that ends on the client's own machine.
    if isinstance(where, RemoteEngine):
        if listen is not None:
            raise CommandError("--listen works only on the engine's host", exit_code=2)
        pem = where.known.certificate
        return address_of(at or where.known.url), fingerprint_of(pem) if pem else b""
    remote_listener = read_remote_listener_status(where)
    if listen is not None:
        remote_listener = await _open_listener(where, address_of(listen))
    if not remote_listener.url:
        here = next(iter(own_addresses()), "ADDRESS")
        raise CommandError(
            "the engine does not accept remote connections "
            f"yet{f' ({remote_listener.why})' if remote_listener.why else ''}. Choose a listen address: "
            f"{command} --listen {here}:{PORT}"
        )
    host, _, port = address_of(at or remote_listener.url).rpartition(":")
    if host.strip("[]") in WILDCARD_HOSTS:
        known = own_addresses()
        if len(known) != 1:
            among = f" (one of {', '.join(known)})" if known else ""
            raise CommandError(
                f"the engine listens on all interfaces. Choose the address that {name} "
                f"can reach{among}: --address {(known or ['ADDRESS'])[0]}:{port}"
            )
        (host,) = known
    return f"{host}:{port}", remote_listener.fingerprint


async def _open_listener(paths: DataPaths, wanted: str) -> RemoteListenerStatus:
    """Make the engine accept remote connections at the given address."""
    if (now := read_remote_listener_status(paths)).url and not now.requested_address:
        raise CommandError(
            "the engine was started with --listen and already accepts remote connections "
            f"at {now.url}; omit --listen"
        )
    if now.url and now.requested_address != wanted:
        print(
            f"the engine now listens at {wanted} instead of {now.requested_address}. Existing users "
            f"must give the new address: {PACKAGE} console --connect NAME@wss://{wanted}",
            flush=True,
        )
        nodes = [name for name, it in read_remote_bus(paths).members.items() if it.post is not None]
        if nodes:
            print(f"on {', '.join(nodes)}, run: {PACKAGE} node join --address {wanted}", flush=True)
    request_remote_listener(paths, wanted)
    deadline = time.monotonic() + OPEN_TIMEOUT_S
    while (now := read_remote_listener_status(paths)).requested_address != wanted:
        if time.monotonic() > deadline:
            raise CommandError(
                f"the engine of {paths.root} did not start listening. Check that it is running"
            )
        await asyncio.sleep(POLL_INTERVAL_S)
    if not now.url:
        raise CommandError(f"cannot listen at {wanted}: {now.why}. Choose another address")
    return now
