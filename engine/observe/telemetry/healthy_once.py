"""Persistent record of the URLs that have returned a healthy response at least once.

Only a URL that was once healthy can open an incident, so a mistyped URL never does. The record
survives restarts, so a process that starts during an outage knows that the site used to work. URLs
may contain secrets, so only their digests are stored.
"""

from contextlib import suppress
from pathlib import Path

from engine.core.codec import Malformed, digest_of
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import replace_file

MAX_ADDRESSES = 2_000
MAX_BYTES = 256 << 10
_LENGTH = 32


class HealthyOnceUrls:
    """The URLs from which this process has had a healthy response. In memory only if there is no file."""

    def __init__(self, file: Path | None = None) -> None:
        """Load the URLs from ``file``. Start empty if the file cannot be read."""
        self._file = file
        try:
            known = (
                read_bounded_text(file, MAX_BYTES, "remove it").split() if file is not None else []
            )
        except OSError, Malformed:
            known = []
        self._known = dict.fromkeys(known)
        self._is_kept = True
        """Whether the file is up to date."""

    def __contains__(self, url: str) -> bool:
        return _url_digest(url) in self._known

    def add(self, url: str) -> None:
        """Record a healthy response from ``url``. A failed write is retried on the next call."""
        if url not in self:
            self._known[_url_digest(url)] = None
            self._is_kept = False
            if len(self._known) > MAX_ADDRESSES:
                del self._known[next(iter(self._known))]
        if self._file is None or self._is_kept:
            return
        with suppress(OSError):
            replace_file(self._file, "".join(f"{it}\n" for it in self._known))
            self._is_kept = True


def _url_digest(url: str) -> str:
    return digest_of("answered", url.encode()).hex()[:_LENGTH]
