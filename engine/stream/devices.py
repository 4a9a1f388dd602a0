"""The messages with which a browser enrols as an operator's device, and the codes that protect them. No I/O.

The operator's command and the browser meet in the engine. The engine and the web server know a link
only by the hash of its secret, so neither can prove to the operator that a key came from the link.
``engine/outputs/web/static/signing.js`` computes the same values in the browser.
"""

import hmac
from enum import StrEnum
from typing import Annotated

import msgspec

from engine.core.codec import digest_of
from engine.core.types import AuthorId, CommandId

ABOUT = "device"
"""The value of ``SignedCommand.about`` for a ``DeviceMessage``."""
LINK_TTL_MS = 600_000
"""How long a link can be opened, and then how long its code can be confirmed."""
LINK_SECRET_BYTES = 16

Bytes32 = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Bytes64 = Annotated[bytes, msgspec.Meta(min_length=64, max_length=64)]


class EnrolmentStage(StrEnum):
    """The progress of one enrolment link."""

    WAITING = "waiting"
    """No browser has offered a key yet."""
    OFFERED = "offered"
    """A browser has offered a key, and the ledger has not enrolled that key yet."""
    ENROLLED = "enrolled"
    CANCELLED = "cancelled"
    EXPIRED = "expired"
    """The link is too old, or the engine does not know it."""


class LinkLookup(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="link"):
    """A browser's request for the progress of an enrolment link."""

    link: Bytes32


class KeyOffer(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="offer"):
    """A browser's new public key, offered in response to an enrolment link."""

    link: Bytes32
    public_key: Bytes32
    epoch: int
    """The epoch for which ``claim`` is signed."""
    claim: Bytes64
    """The signature that proves to the ledger that the browser holds the key."""
    proof: Bytes32
    """The ``link_proof``, which proves to the operator that the browser has the link."""


class OutcomeLookup(msgspec.Struct, frozen=True, forbid_unknown_fields=True, tag="outcome"):
    """The web server's request for the outcome of a command that a device has signed."""

    command: CommandId


DeviceMessage = LinkLookup | KeyOffer | OutcomeLookup


class EnrolmentStatus(msgspec.Struct, frozen=True):
    """The engine's reply about one enrolment link."""

    stage: EnrolmentStage
    name: AuthorId = AuthorId("")
    """The name that the device gets."""
    operator: AuthorId = AuthorId("")
    cluster: bytes = b""
    epoch: int = 0
    offer: KeyOffer | None = None
    web_address: str = ""
    """The URL of the web interface, ending in a slash. Empty if it is not served."""


class CommandOutcome(msgspec.Struct, frozen=True):
    """The engine's reply to an ``OutcomeLookup``."""

    is_in_ledger: bool
    objection: str = ""
    """Why the state machine rejected the command. Empty if the command took effect."""


def link_id(secret: bytes) -> bytes:
    """Return the hash by which the engine knows the enrolment link with this secret."""
    return digest_of("device-link", secret)


def link_proof(secret: bytes, public_key: bytes) -> bytes:
    """Return the proof that the holder of the link with this secret offers ``public_key``."""
    return hmac.digest(secret, public_key, "sha256")


def comparison_code(secret: bytes, public_key: bytes) -> str:
    """Return the eight digits that the browser and the terminal both show, such as ``0412 7730``."""
    number = int.from_bytes(digest_of("device-code", secret, public_key)[:6]) % 10**8
    return f"{number // 10**4:04} {number % 10**4:04}"
