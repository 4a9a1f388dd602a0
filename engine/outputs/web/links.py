"""Signed, unguessable links to the incident web pages. No I/O.

``NAME.MAC`` shows one notification. A personal link, ``NAME.UNTIL.PERSON.MAC``, also lets that
person respond until it expires. The token is the last segment of the URL, so a proxy may serve the
pages under any path. Changing the key revokes all links, and one person's links can be revoked by name.
"""

import hmac
from collections.abc import Callable
from typing import NamedTuple

from engine.outputs.notify.message import NotificationMessage

ALL = "all"
"""Placeholder for a notification name that means all open notifications.

Only personal links use it.
"""
_DAY_MS = 86_400_000
PERSONAL_LINK_TTL_MS = 7 * _DAY_MS
"""How long the personal link in a notification allows responding."""
MAX_PERSON_LENGTH = 80
MAX_LINK_LENGTH = 1_024
"""Maximum length of a link's token, the last segment of the URL."""
_MAC_BYTES = 16


class VerifiedLink(NamedTuple):
    """The page and permissions that a verified link grants."""

    message: str
    """The notification's name, or ``ALL`` for all open notifications."""
    person: str = ""
    """The person who may respond, or empty for a read-only link."""
    until_ms: int = 0
    """Expiry time of the permission to respond."""
    is_late: bool = False
    """Whether the permission to respond has expired."""


class PageLinkSigner:
    """Creator and verifier of signed links to incident web pages."""

    def __init__(
        self,
        public_url: str,
        key: Callable[[], bytes],
        revocations: Callable[[str], int | None] | None = None,
    ) -> None:
        """Create links under ``public_url``.

        ``key`` is called for each link and returns the signing key, or empty bytes if there is none.
        ``revocations`` returns how often a person's links were revoked, or None if that is unknown.
        """
        self._url = public_url.rstrip("/")
        self._key = key
        self._revocations = revocations

    def of(self, message: NotificationMessage, person: str = "", now_ms: int = 0) -> str:
        """Return the signed URL of a notification's web page, or "" if links are unavailable.

        If ``person`` is given, the link lets that person acknowledge and add notes for about a week
        from ``now_ms``. Such a link changes at most once a day.
        """
        if not person:
            return self._whole(message.name)
        days = max(0, now_ms - message.since_ms) // _DAY_MS
        until_ms = message.since_ms + days * _DAY_MS + PERSONAL_LINK_TTL_MS
        return self.personal(message.name, person, until_ms)

    def personal(self, name: str, person: str, until_ms: int) -> str:
        """Return a link that lets ``person`` respond to the notification ``name`` until ``until_ms``."""
        person = person[:MAX_PERSON_LENGTH]
        return self._whole(f"{name}.{until_ms // 1_000}.{person.encode().hex()}", person)

    def read(self, link: str, now_ms: int) -> VerifiedLink | None:
        """Verify a link's token and return what it grants, or None if it is invalid or revoked."""
        if len(link) > MAX_LINK_LENGTH:
            return None
        named, _, mac = link.rpartition(".")
        name, *rest = named.split(".")
        try:
            until_ms = 1_000 * int(rest[0]) if rest else 0
            person = bytes.fromhex(rest[1]).decode() if rest else ""
        except ValueError, IndexError:
            return None
        key = self._key_for(person)
        expected = _mac(key, named).encode()
        if not key or not hmac.compare_digest(mac.encode(errors="replace"), expected):
            return None
        if not rest:
            return VerifiedLink(name)
        if until_ms <= now_ms:
            return VerifiedLink(name, is_late=True)
        return VerifiedLink(name, person, until_ms)

    def _key_for(self, person: str) -> bytes:
        """Return the key of a person's links, which changes with each revocation, or empty bytes."""
        key = self._key()
        count = self._revocations(person) if person and self._revocations else 0
        if not key or count is None:
            return b""
        return hmac.digest(key, f"revoked {count}".encode(), "sha256") if count else key

    def _whole(self, named: str, person: str = "") -> str:
        key = self._key_for(person)
        return f"{self._url}/{named}.{_mac(key, named)}" if key and self._url else ""


def _mac(key: bytes, named: str) -> str:
    # Use hex, because some programs drop trailing punctuation when they detect a link.
    return hmac.digest(key, named.encode(errors="replace"), "sha256")[:_MAC_BYTES].hex()
