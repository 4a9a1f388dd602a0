"""Logins of enrolled devices: a device signs a one-time challenge with its key. No I/O."""

import hmac
from collections.abc import Callable

import msgspec

from engine.core.codec import encode
from engine.core.signing import Domain, Verifier
from engine.core.types import AuthorId, Digest

CHALLENGE_TTL_MS = 60_000
MAX_USED_CHALLENGES = 1_024
"""Maximum number of logins within ``CHALLENGE_TTL_MS``."""


class DeviceLogin(msgspec.Struct, frozen=True, array_like=True):
    """The message that a device signs to log in."""

    cluster: Digest
    device: AuthorId
    origin: str
    """The origin of the page, so that a signature for one site is invalid at another."""
    challenge: bytes


class LoginChallenges:
    """Issuer and verifier of login challenges.

    A challenge carries its time and a MAC. Only a successful login is stored, so anonymous requests
    cannot displace an operator's challenge.
    """

    def __init__(self, random_bytes: Callable[[int], bytes], verifier: Verifier) -> None:
        self._random_bytes = random_bytes
        self._key = random_bytes(32)
        self._verifier = verifier
        self._used: dict[bytes, int] = {}
        """The issue time of each challenge that was used and has not expired."""

    def issue(self, now_ms: int) -> bytes:
        """Return a new challenge of 32 bytes."""
        return self._sealed(now_ms.to_bytes(8) + self._random_bytes(8))

    def redeem(self, login: DeviceLogin, public_key: bytes, signature: bytes, now_ms: int) -> bool:
        """Check whether ``login`` is signed and has a fresh, unused challenge. If so, use it up."""
        challenge = login.challenge
        issued_ms = int.from_bytes(challenge[:8])
        self._used = {it: at for it, at in self._used.items() if now_ms - at < CHALLENGE_TTL_MS}
        is_valid = (
            hmac.compare_digest(challenge, self._sealed(challenge[:16]))
            and 0 <= now_ms - issued_ms < CHALLENGE_TTL_MS
            and challenge not in self._used
            and len(self._used) < MAX_USED_CHALLENGES
            and self._verifier.verify(public_key, Domain.WEB_LOGIN, encode(login), signature)
        )
        if is_valid:
            self._used[challenge] = issued_ms
        return is_valid

    def _sealed(self, start: bytes) -> bytes:
        return start + hmac.digest(self._key, start, "sha256")[:16]
