"""Who comes with a key of his own: he shows no secret, but signs who he is and when (pure).

Which keys count, the log says. So nothing has to be issued or taken back here: whoever is dismissed there
has lost his way in. A one-time key lets him in too, for nothing but putting a person's own in its place.
"""

import base64
import binascii
from collections.abc import Callable

import msgspec

from engine.cluster.constitution import amendments_of
from engine.cluster.genesis import Genesis
from engine.codec import Malformed, decode, encode
from engine.signing import Domain, Signer, Verifier
from engine.stream.access import MAX_TOKEN, Grant, Scope
from engine.vocabulary import AuthorId, Digest, Signed

__all__ = ["CountsNot", "Keyed", "admitted", "is_signed", "key_of", "signed_token"]

BEGINS = "k1."
KEY_COUNTS_NOT = "this key does not count here, or no more"
SIGNED_ELSEWHERE = "signed for another cluster"
FRESH_MS = 60_000
"""What was signed longer ago opens nothing: whoever saw it cannot use it tomorrow."""


def nobody(_name: str) -> bytes:
    """No machine is awaited."""
    return b""


class Caller(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """What a person signs to be let in."""

    cluster: Digest
    name: AuthorId
    at_ms: int
    """By his own clock, Unix milliseconds."""


class CountsNot(Malformed):
    """The key is nobody's who may come in."""


class Keyed(Grant, frozen=True):
    """What a person's own key gives him, for as long as the log has it."""

    public_key: bytes = b""


def signed_token(name: AuthorId, cluster: Digest, signer: Signer, now_ms: int) -> str:
    """What ``name`` shows to be let in now."""
    payload = encode(Caller(cluster, name, now_ms))
    signed = encode(Signed(payload, signer.sign(Domain.STREAM, payload)))
    return BEGINS + base64.urlsafe_b64encode(signed).rstrip(b"=").decode()


def is_signed(shown: str) -> bool:
    """Whether ``shown`` is somebody's own signature, and not a token that was issued to him."""
    return shown.startswith(BEGINS)


def admitted(
    shown: str,
    constitution: Genesis,
    verifier: Verifier,
    now_ms: int,
    awaited: Callable[[str], bytes] = nobody,
) -> Keyed:
    """What the signature ``shown`` gives under ``constitution``; ``awaited`` has one-time keys of machines.

    Raises:
        CountsNot: nothing: the key is not known, or no more.
        Malformed: nothing; the message says why, to whoever holds a key that counts.
    """
    if len(shown) > MAX_TOKEN:
        raise Malformed("this is no signature of a person")
    text = shown.removeprefix(BEGINS)
    try:
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except (binascii.Error, ValueError):
        raise Malformed("this is no signature of a person") from None
    signed = decode(raw, Signed)
    caller = decode(signed.payload, Caller)
    key, scope = key_of(caller.name, constitution, awaited)
    if not key or not verifier.verify(key, Domain.STREAM, signed.payload, signed.signature):
        raise CountsNot(KEY_COUNTS_NOT)
    if caller.cluster != constitution.cluster:
        raise Malformed(SIGNED_ELSEWHERE)
    if abs(now_ms - caller.at_ms) > FRESH_MS:
        apart_s = abs(now_ms - caller.at_ms) // 1_000
        raise Malformed(f"the clocks of your machine and the engine's differ by {apart_s} s")
    return Keyed(scope, caller.name, public_key=key)


def key_of(
    name: str, constitution: Genesis, awaited: Callable[[str], bytes] = nobody
) -> tuple[bytes, Scope]:
    """The key by which the person or the place ``name`` is known now, and what it opens; empty for nobody."""
    author = AuthorId(name)
    if author in constitution.operators:
        return constitution.operators[author], Scope.OPERATOR
    amendments = amendments_of(constitution)
    known = (
        amendments.invitations.get(author)
        or amendments.posts.get(author)
        or amendments.join_tokens.get(author)
    )
    return (known.public_key if known is not None else awaited(name), Scope.GUEST)
