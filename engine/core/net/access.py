"""Access control for UI clients of the engine: tokens, host names and origins. No I/O.

The root token in the data directory belongs to the instance's owner and grants full access. It can
sign tokens for other users that have a narrower scope and expire. Their format is
``v1.CLAIMS.MAC``, with both parts in base64url. The MAC is an HMAC-SHA256 with a key derived from
the root token, so replacing the root token invalidates all of them.
"""

import base64
import binascii
import hashlib
import hmac
import ipaddress
from enum import IntEnum
from pathlib import Path

import msgspec

from engine.core.codec import Malformed

MAX_TOKEN = 512
MAX_NAME = 64
"""Maximum length in characters of a token holder's name."""
BEARER = "bearer."
"""Prefix of the WebSocket subprotocol that carries a token, for browsers, which cannot set headers."""


class AccessScope(IntEnum):
    """The access level of a token. Each level includes the lower ones."""

    GUEST = 0
    """May only replace a one-time key with the holder's own key."""
    VIEWER = 1
    """May read the stream."""
    OPERATOR = 2
    """May send commands. Each command is authorized separately by its signature."""
    ADMIN = 3
    """Currently the same as ``OPERATOR``. Reserved for actions that not every operator should have."""


class Grant(msgspec.Struct, frozen=True, omit_defaults=True):
    """The claims of a token: its scope, holder, expiry time and ID."""

    scope: AccessScope
    name: str = ""
    """The holder's name, for the audit record."""
    expires_ms: int = 0
    """Expiry time in Unix milliseconds, or 0 if the token never expires."""
    id: str = ""
    """Unique ID of the token, by which it can be revoked."""


class ListenConfig(msgspec.Struct, frozen=True):
    """The engine's listen address and TLS files, and the allowed host names and origins."""

    host: str = "127.0.0.1"
    port: int = 0
    certificate: Path | None = None
    """PEM file with the certificate chain. If it and ``key`` are set, only TLS is served."""
    key: Path | None = None
    names: tuple[str, ...] = ()
    """Host names that clients may use besides loopback names. Others are rejected as DNS rebinding."""
    origins: tuple[str, ...] = ()
    """Origins of the web pages that may connect (none by default). Native clients send no origin."""

    @property
    def tls(self) -> bool:
        """Whether connections are encrypted."""
        return self.certificate is not None

    def check(self) -> None:
        """Reject a configuration that would expose tokens on the network.

        Raises:
            Malformed: A non-loopback address has no TLS, or only one of certificate and key is set.
        """
        if (self.certificate is None) != (self.key is None):
            raise Malformed("TLS needs both a certificate and its key")
        if not self.tls and not is_loopback(self.host):
            raise Malformed(
                f"{self.host}: TLS is required on an address other than loopback. Pass "
                "--tls-certificate and --tls-key."
            )

    def answers_to(self, host: str) -> bool:
        """Check whether ``host``, the value of a client's ``Host`` header, is an allowed name."""
        name = host.rpartition(":")[0] if host.rpartition(":")[2].isdigit() else host
        return name.strip("[]") in (*self.names, self.host) or is_loopback(name.strip("[]"))


def is_loopback(host: str) -> bool:
    """Check whether ``host`` is a loopback address or ``localhost``."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def sign(root: str, grant: Grant) -> str:
    """Return an access token that carries the permissions in ``grant``, signed with the root token."""
    claims = msgspec.json.encode(grant)
    return f"v1.{_b64(claims)}.{_b64(_mac(root, claims))}"


def check(root: str, shown: str, now_ms: int) -> Grant | None:
    """Verify a client's access token against the root token, and return the permissions that it grants.

    Returns None if the token is invalid or expired.
    """
    if hmac.compare_digest(shown.encode(errors="replace"), root.encode()):
        return Grant(AccessScope.ADMIN)
    if len(shown) > MAX_TOKEN or shown.count(".") != 2:
        return None
    version, claims_text, mac_text = shown.split(".")
    try:
        claims, mac = _unb64(claims_text), _unb64(mac_text)
    except binascii.Error, ValueError:
        return None
    if version != "v1" or not hmac.compare_digest(mac, _mac(root, claims)):
        return None
    try:
        grant = msgspec.json.decode(claims, type=Grant)
    except msgspec.DecodeError:
        return None
    return None if grant.expires_ms and grant.expires_ms <= now_ms else grant


def presented_token(authorization: list[str], offered: list[str]) -> str | None:
    """Return the bearer token from a WebSocket handshake, or None unless there is exactly one.

    The token may be in an ``Authorization`` header or in one of the ``offered`` subprotocols.
    """
    shown = [
        value.partition(" ")[2].strip()
        for value in authorization
        if value.partition(" ")[0].lower() == "bearer"
    ]
    for name in offered:
        if name.startswith(BEARER):
            try:
                shown.append(_unb64(name.removeprefix(BEARER)).decode("ascii"))
            except binascii.Error, ValueError:
                return None
    return shown[0] if len(shown) == 1 and len(authorization) <= 1 else None


def _mac(root: str, claims: bytes) -> bytes:
    key = hashlib.sha256(b"controlroom token\0" + root.encode()).digest()
    return hmac.digest(key, claims, "sha256")


def _b64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _unb64(text: str) -> bytes:
    data = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    if _b64(data) != text:
        raise ValueError("the base64 padding bits are not zero")
    return data
