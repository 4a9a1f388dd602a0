"""The listener for remote clients, configured by a file in the data directory, even at runtime.

The engine writes the actual address and its certificate's fingerprint to a second file. If the user
supplies no certificate, the engine creates a self-signed one, whose fingerprint is included in each
invitation.
"""

import asyncio
import os
import time
from pathlib import Path
from typing import Protocol

import msgspec
import structlog

from engine.core.codec import Malformed
from engine.core.io.bounded_files import bytes_in
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.access import Listen
from engine.core.net.certificates import fingerprint_of, own_certificate, read_pem
from engine.core.paths import RunPaths
from engine.stream.invitation import address_of

__all__ = ["Outside", "let_others_in", "listen_at", "outside_of"]

LOOK_EVERY_S = 0.5
TRY_EVERY_S = 5.0
"""Interval between attempts to listen on an address that is unavailable."""
MAX_BYTES = 4_096
"""Maximum size of either file. They hold only an address and a fingerprint."""
log = structlog.get_logger()


class Outside(msgspec.Struct, frozen=True, omit_defaults=True):
    """The status of an engine's listener for remote clients."""

    url: str = ""
    """The listener's URL, or an empty string if the engine accepts no remote clients."""
    fingerprint: bytes = b""
    """SHA-256 of the engine's certificate."""
    asked: str = ""
    """The requested address. Empty if the address was given when the engine started."""
    why: str = ""
    """The reason why the engine cannot listen at the requested address."""


class Opening(Protocol):
    """The interface for opening and closing the listener for remote clients."""

    tls_address: str

    async def let_in(self, listen: Listen) -> None:
        """Start listening for remote clients at ``listen``."""

    def shut_out(self) -> None:
        """Stop listening for remote clients."""


async def let_others_in(paths: RunPaths, listen: Listen, door: Opening) -> None:
    """Keep the remote listener at the address in the data directory's file, until cancelled."""
    if listen.certificate is not None:
        _tell(paths, Outside(door.tls_address, fingerprint_of(read_pem(listen.certificate))))
        return  # The address was fixed when the engine started.
    known: str | None = None
    now, again_s = Outside(), 0.0
    while True:
        asked = _asked(paths.stream_listen)
        # Retry, because after a reboot the network address may come up later than the engine.
        if asked != known or (now.why and time.monotonic() >= again_s):
            before, now = now, await _opened(paths, asked, listen, door)
            if now.why and (asked != known or now != before):
                log.warning("lets_nobody_in", at=asked, why=now.why)
            if asked != known or now != before:
                _tell(paths, now)
            known, again_s = asked, time.monotonic() + TRY_EVERY_S
        await asyncio.sleep(LOOK_EVERY_S)


async def _opened(paths: RunPaths, asked: str, listen: Listen, door: Opening) -> Outside:
    """Make ``door`` listen at the address ``asked``, or close it if empty, and return the status."""
    if not asked:
        door.shut_out()
        return Outside()
    try:
        host, _, port = address_of(asked).rpartition(":")
        certificate, key = own_certificate(paths.secrets)
        there = msgspec.structs.replace(
            listen, host=host.strip("[]"), port=int(port), certificate=certificate, key=key
        )
        await door.let_in(there)
        print_of = fingerprint_of(read_pem(certificate))
    except (OSError, ValueError) as error:
        # Use only the OS error text. asyncio's message repeats the address, which is shown anyway.
        number = error.errno if isinstance(error, OSError) else None
        why = str(error) if number is None else os.strerror(number)
        return Outside(asked=asked, why=why)
    log.info("lets_others_in", at=door.tls_address)
    return Outside(door.tls_address, print_of, asked)


def listen_at(paths: RunPaths, address: str) -> None:
    """Ask the engine of the instance at ``paths`` to accept remote clients at ``address``."""
    replace_file(paths.stream_listen, address + "\n", mode=PRIVATE)


def outside_of(paths: RunPaths) -> Outside:
    """Return the current status of the remote listener of the instance at ``paths``."""
    try:
        data = bytes_in(paths.stream_outside, MAX_BYTES, "start the engine anew")
        return msgspec.json.decode(data, type=Outside)
    except (OSError, msgspec.DecodeError, Malformed):
        return Outside()


def _asked(path: Path) -> str:
    try:
        return bytes_in(path, MAX_BYTES, "name one address").decode(errors="replace").strip()
    except (OSError, Malformed):
        return ""


def _tell(paths: RunPaths, outside: Outside) -> None:
    try:
        replace_file(paths.stream_outside, msgspec.json.encode(outside), mode=PRIVATE)
    except OSError as error:
        # A full disk must not lock out clients that already know the address.
        log.warning("way_in_not_told", why=str(error))
