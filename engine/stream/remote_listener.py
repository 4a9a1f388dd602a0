"""The listener for remote clients, configured by a file in the data directory, even at runtime.

The engine writes the actual address and its certificate's fingerprint to a second file. If the user
supplies no certificate, the engine creates a self-signed one, whose fingerprint is included in each
invitation.
"""

import os
import time
from pathlib import Path
from typing import Protocol

import msgspec
import structlog

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.access import ListenConfig
from engine.core.net.certificates import fingerprint_of, own_certificate, read_pem
from engine.core.paths import DataPaths
from engine.core.process.scheduler import next_tick
from engine.stream.invitation import address_of

POLL_INTERVAL_S = 0.5
RETRY_INTERVAL_S = 5.0
"""Interval between attempts to listen on an address that is unavailable."""
MAX_BYTES = 4_096
"""Maximum size of either file. They hold only an address and a fingerprint."""
log = structlog.get_logger()


class RemoteListenerStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """The status of an engine's listener for remote clients."""

    url: str = ""
    """The listener's URL, or an empty string if the engine accepts no remote clients."""
    fingerprint: bytes = b""
    """SHA-256 of the engine's certificate."""
    requested_address: str = msgspec.field(name="asked", default="")
    """The requested address. Empty if the address was given when the engine started."""
    why: str = ""
    """The reason why the engine cannot listen at the requested address."""


class RemoteListenerControl(Protocol):
    """The interface for opening and closing the listener for remote clients."""

    tls_address: str

    async def let_in(self, listen: ListenConfig) -> None:
        """Start listening for remote clients at the given address."""

    def shut_out(self) -> None:
        """Stop listening for remote clients."""


async def manage_remote_listener(
    paths: DataPaths, listen: ListenConfig, listener: RemoteListenerControl
) -> None:
    """Open, move or close the listener for remote clients whenever its configured address changes.

    The address is polled from a file in the data directory until the task is cancelled.
    """
    if listen.certificate is not None:
        _write_status(
            paths,
            RemoteListenerStatus(
                listener.tls_address, fingerprint_of(read_pem(listen.certificate))
            ),
        )
        return  # The address was fixed when the engine started.
    known: str | None = None
    now, again_s = RemoteListenerStatus(), 0.0
    while True:
        requested_address = _requested_address(paths.stream_listen)
        # Retry, because after a reboot the network address may come up later than the engine.
        if requested_address != known or (now.why and time.monotonic() >= again_s):
            before, now = now, await _apply_address(paths, requested_address, listen, listener)
            if now.why and (requested_address != known or now != before):
                log.warning("lets_nobody_in", at=requested_address, why=now.why)
            if requested_address != known or now != before:
                _write_status(paths, now)
            known, again_s = requested_address, time.monotonic() + RETRY_INTERVAL_S
        await next_tick(POLL_INTERVAL_S)


async def _apply_address(
    paths: DataPaths, requested_address: str, listen: ListenConfig, listener: RemoteListenerControl
) -> RemoteListenerStatus:
    """Make the stream server listen for remote clients at the given address, and return the listener's status.

    An empty address closes the listener.
    """
    if not requested_address:
        listener.shut_out()
        return RemoteListenerStatus()
    try:
        host, _, port = address_of(requested_address).rpartition(":")
        certificate, key = own_certificate(paths.secrets)
        there = msgspec.structs.replace(
            listen, host=host.strip("[]"), port=int(port), certificate=certificate, key=key
        )
        await listener.let_in(there)
        print_of = fingerprint_of(read_pem(certificate))
    except (OSError, ValueError) as error:
        # Use only the OS error text. asyncio's message repeats the address, which is shown anyway.
        number = error.errno if isinstance(error, OSError) else None
        why = str(error) if number is None else os.strerror(number)
        return RemoteListenerStatus(requested_address=requested_address, why=why)
    log.info("lets_others_in", at=listener.tls_address)
    return RemoteListenerStatus(listener.tls_address, print_of, requested_address)


def request_remote_listener(paths: DataPaths, address: str) -> None:
    """Ask the engine of the instance at ``paths`` to accept remote clients at ``address``."""
    replace_file(paths.stream_listen, address + "\n", mode=PRIVATE)


def read_remote_listener_status(paths: DataPaths) -> RemoteListenerStatus:
    """Return the current status of the remote listener of the instance at ``paths``."""
    try:
        data = read_bounded_bytes(paths.stream_remote_address, MAX_BYTES, "restart the engine")
        return msgspec.json.decode(data, type=RemoteListenerStatus)
    except OSError, msgspec.DecodeError, Malformed:
        return RemoteListenerStatus()


def _requested_address(path: Path) -> str:
    try:
        return (
            read_bounded_bytes(path, MAX_BYTES, "specify one address")
            .decode(errors="replace")
            .strip()
        )
    except OSError, Malformed:
        return ""


def _write_status(paths: DataPaths, remote_listener: RemoteListenerStatus) -> None:
    try:
        replace_file(
            paths.stream_remote_address, msgspec.json.encode(remote_listener), mode=PRIVATE
        )
    except OSError as error:
        # A full disk must not lock out clients that already know the address.
        log.warning("remote_listener_not_reported", why=str(error))
