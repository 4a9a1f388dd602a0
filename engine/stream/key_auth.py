"""Key-based authentication: a client signs its name and the time, and sends no secret. No I/O.

The consensus log defines which keys are valid, so no tokens have to be issued or revoked here.
Revoking a key in the log also ends its access to the stream. A one-time key is admitted too, but
only to register the user's own key in its place.
"""

import base64
import binascii
from collections.abc import Callable

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed, decode, encode
from engine.core.net.access import MAX_TOKEN, AccessScope, Grant
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AuthorId, Digest, Signed

SIGNED_TOKEN_PREFIX = "k1."  # noqa: S105 - not a secret
KEY_NOT_ACCEPTED = "this key does not count here, or no more"
WRONG_CLUSTER = "signed for another cluster"
MAX_TOKEN_AGE_MS = 60_000
"""Maximum age of a signed token, so that an intercepted token cannot be reused later."""


def no_pending_key(_name: str) -> bytes:
    """Return an empty key. This is the default lookup, for when no machine is expected to join."""
    return b""


class SignedTokenClaims(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The data that a client signs to authenticate."""

    cluster: Digest
    name: AuthorId
    at_ms: int
    """The signing time by the client's clock, in Unix milliseconds."""


class KeyNotAccepted(Malformed):
    """The key does not belong to anyone who may connect."""


class KeyGrant(Grant, frozen=True):
    """The permissions of a client that authenticated with its own key instead of an issued token.

    They last until that key is revoked or replaced.
    """

    public_key: bytes = b""


def signed_token(name: AuthorId, cluster: Digest, signer: Signer, now_ms: int) -> str:
    """Return a short-lived token that authenticates ``name`` with a signature."""
    payload = encode(SignedTokenClaims(cluster, name, now_ms))
    signed = encode(Signed(payload, signer.sign(Domain.STREAM, payload)))
    return SIGNED_TOKEN_PREFIX + base64.urlsafe_b64encode(signed).rstrip(b"=").decode()


def is_signed(shown: str) -> bool:
    """Check whether the token that a client presented is its own signature rather than an issued token."""
    return shown.startswith(SIGNED_TOKEN_PREFIX)


def verify_signed_token(
    shown: str,
    epoch_config: Genesis,
    verifier: Verifier,
    now_ms: int,
    awaited: Callable[[str], bytes] = no_pending_key,
) -> KeyGrant:
    """Verify a login token that a client signed with its own key, and return its permissions.

    Args:
        shown: The token that the client presented.
        epoch_config: The current cluster configuration, which lists the valid keys.
        verifier: Verifies the signature.
        now_ms: The current time in Unix milliseconds.
        awaited: Looks up the one-time keys of machines that are expected to join.

    Raises:
        KeyNotAccepted: The key is unknown or was revoked.
        Malformed: The token is invalid, for another cluster or not fresh. Details are given only to
            holders of a valid key.
    """
    if len(shown) > MAX_TOKEN:
        raise Malformed("invalid signed token")
    text = shown.removeprefix(SIGNED_TOKEN_PREFIX)
    try:
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except binascii.Error, ValueError:
        raise Malformed("invalid signed token") from None
    signed = decode(raw, Signed)
    caller = decode(signed.payload, SignedTokenClaims)
    key, scope = key_of(caller.name, epoch_config, awaited)
    if not key or not verifier.verify(key, Domain.STREAM, signed.payload, signed.signature):
        raise KeyNotAccepted(KEY_NOT_ACCEPTED)
    if caller.cluster != epoch_config.cluster:
        raise Malformed(WRONG_CLUSTER)
    if abs(now_ms - caller.at_ms) > MAX_TOKEN_AGE_MS:
        apart_s = abs(now_ms - caller.at_ms) // 1_000
        raise Malformed(f"your machine's clock and the engine's clock differ by {apart_s} s")
    return KeyGrant(scope, caller.name, public_key=key)


def key_of(
    name: str, epoch_config: Genesis, awaited: Callable[[str], bytes] = no_pending_key
) -> tuple[bytes, AccessScope]:
    """Return the public key and access level of the user or node ``name``.

    The key is empty if the name is unknown.
    """
    author = AuthorId(name)
    if author in epoch_config.operators:
        return epoch_config.operators[author], AccessScope.OPERATOR
    amendments = amendments_of(epoch_config)
    known = (
        amendments.invitations.get(author)
        or amendments.posts.get(author)
        or amendments.join_tokens.get(author)
    )
    return (known.public_key if known is not None else awaited(name), AccessScope.GUEST)
