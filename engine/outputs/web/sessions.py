"""Stored sessions and one-time login tokens of the web interface.

Each is a file named after the hash of its token, so that reading the files gives no access, a
session survives a restart, and the command ``web`` needs no connection to the server.
"""

import hashlib
import secrets
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.outputs.web.address import web_directory
from engine.outputs.web.exchange import Session

LOGIN_TTL_MS = 10 * 60_000
SESSION_TTL_MS = 12 * 3_600_000
MAX_TOKENS = 256
"""Maximum number of tokens in one store. Beyond that, the tokens that expire first are deleted."""
MAX_FILE_BYTES = 4_096


def describe_store_error(error: OSError) -> str:
    """Return why a token could not be stored, and what to do about it."""
    return (
        f"Cannot sign in, because the data directory is not writable: {error.strerror}. "
        "Check its free space and permissions on the engine's host."
    )


class TokenStore:
    """A directory of unguessable tokens, each of which stands for a ``Session`` until it expires."""

    def __init__(self, directory: Path) -> None:
        """Use ``directory``, which is created on the first write."""
        self._directory = directory

    def add(self, session: Session, now_ms: int) -> str:
        """Store a session and return its new token.

        Raises:
            OSError: The directory is not writable.
        """
        self.create()
        expiries = sorted(
            (getattr(self._read(it), "expires_ms", 0), it) for it in self._directory.glob("*.json")
        )
        for index, (expires_ms, file) in enumerate(expiries):
            if expires_ms <= now_ms or len(expiries) - index >= MAX_TOKENS:
                file.unlink(missing_ok=True)
        token = secrets.token_hex(32)
        replace_file(self._file(token), msgspec.json.encode(session), mode=PRIVATE)
        return token

    def create(self) -> None:
        """Create the directory, so that it belongs to the server's user and not to a later writer."""
        self._directory.parent.mkdir(mode=0o700, exist_ok=True)
        self._directory.mkdir(mode=0o700, exist_ok=True)

    def find(self, token: str, now_ms: int) -> Session | None:
        """Return the session of a token, or None if the token is unknown or has expired."""
        session = self._read(self._file(token)) if token else None
        return session if session is not None and now_ms < session.expires_ms else None

    def remove(self, token: str) -> bool:
        """Delete a token, and return whether this call deleted it."""
        with suppress(OSError):
            self._file(token).unlink()
            return True
        return False

    def clear(self) -> int:
        """Delete all tokens, and return their number."""
        files = list(self._directory.glob("*.json"))
        for file in files:
            file.unlink(missing_ok=True)
        return len(files)

    def _file(self, token: str) -> Path:
        digest = hashlib.sha256(token.encode(errors="replace")).hexdigest()
        return self._directory / f"{digest}.json"

    def _read(self, file: Path) -> Session | None:
        try:
            data = read_bounded_bytes(file, MAX_FILE_BYTES, "delete it")
            return msgspec.json.decode(data, type=Session)
        except OSError, Malformed, msgspec.DecodeError:
            return None


def session_store(paths: DataPaths) -> TokenStore:
    """Return the sessions of an instance's signed-in browsers."""
    return TokenStore(web_directory(paths) / "sessions")


def login_store(paths: DataPaths) -> TokenStore:
    """Return the unused login links of an instance."""
    return TokenStore(web_directory(paths) / "logins")
