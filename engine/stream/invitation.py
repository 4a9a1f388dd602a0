"""Invitation strings, which hold an engine's address, its fingerprint and a one-time key. No I/O."""

import base64
import binascii
import re
from urllib.parse import urlsplit

import msgspec

from engine.core.codec import Malformed, decode, encode
from engine.core.installation import COMMAND
from engine.core.net.access import is_loopback
from engine.core.types import AuthorId, Digest
from engine.stream.saved_engines import is_name

MAX_LENGTH = 1_024
_INVITATION = re.compile(r"([^@/]+)@([^@/]+)/([A-Za-z0-9_-]+)")
_COMMAND = re.compile(r"\s*(?:\S+\s+)*?(?:join|(?:--)?accept)\s+(?=\S+@)")
"""The command in front of the invitation, which is removed if the user pastes the whole line."""
PRINTED_BY = f"{COMMAND} access invite"
TUNNEL_VARIABLE = "IC_TUNNEL_ENVIRONMENT"
"""Names the AWS environment to whose engine ``deploy screens`` has opened a tunnel."""


class _Code(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    cluster: Digest
    engine: str
    seed: bytes
    until_ms: int
    fingerprint: bytes


class OperatorInvitation(msgspec.Struct, frozen=True):
    """Everything that an invited user needs to register their own key with an engine."""

    person: AuthorId
    address: str
    """The engine's ``HOST:PORT``, as reachable by the invited user."""
    cluster: Digest
    engine: str
    """The name of the engine's fleet."""
    seed: bytes
    """The seed of the one-time key."""
    until_ms: int
    fingerprint: bytes = b""
    """SHA-256 of the engine's certificate. Empty if the user connects through a tunnel on localhost."""

    @property
    def url(self) -> str:
        """The WebSocket URL of the engine's stream."""
        return f"{'wss' if self.fingerprint else 'ws'}://{self.address}"

    @property
    def word(self) -> str:
        """The invitation as a single string to copy and paste."""
        code = encode(_Code(self.cluster, self.engine, self.seed, self.until_ms, self.fingerprint))
        text = base64.urlsafe_b64encode(code).rstrip(b"=").decode()
        return f"{self.person}@{self.address}/{text}"


def read_invitation(word: str, printed_by: str = PRINTED_BY) -> OperatorInvitation:
    """Parse a pasted invitation. ``printed_by`` names the issuing command in error messages.

    Raises:
        Malformed: The text is not an invitation or is incomplete.
    """
    no_word = (
        f"the invitation is incomplete or invalid: paste the whole line that {printed_by} printed"
    )
    # Remove whitespace, because an email client may have wrapped the line.
    bare = "".join(_COMMAND.sub("", word, count=1).split()) if len(word) <= MAX_LENGTH else ""
    found = _INVITATION.fullmatch(bare)
    if found is None:
        raise Malformed(no_word)
    person, address, text = found.groups()
    try:
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        code = decode(raw, _Code)
    except binascii.Error, ValueError:
        raise Malformed(no_word) from None
    sizes = len(code.cluster), len(code.seed), len(code.fingerprint)
    if not is_name(person) or sizes not in ((32, 32, 32), (32, 32, 0)):
        raise Malformed(no_word)
    return OperatorInvitation(
        AuthorId(person),
        address_of(address),
        code.cluster,
        code.engine,
        code.seed,
        code.until_ms,
        code.fingerprint,
    )


def address_of(text: str) -> str:
    """Return the ``HOST:PORT`` in ``text``, which may be a full engine URL.

    Raises:
        Malformed: The address is invalid or would send commands unencrypted over a network.
    """
    try:
        parts = urlsplit(text if "://" in text else f"wss://{text}")
        scheme, host, port = parts.scheme, parts.hostname or "", parts.port
    except ValueError:
        scheme, host, port = "", "", None
    if not host or port is None or scheme not in {"ws", "wss"}:
        raise Malformed(f"{text!r} is not a valid address; write it like 192.168.1.5:8700")
    if scheme == "ws" and not is_loopback(host):
        raise Malformed(f"{text}: a remote engine requires wss://, or a tunnel to ws://127.0.0.1")
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
