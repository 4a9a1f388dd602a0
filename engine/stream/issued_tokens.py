"""Records of the issued stream tokens, and the list of revoked ones.

A token can be verified without any record. The records let operators list the existing tokens, and
the revocation list lets the engine reject a token before it expires.
"""

import os
import secrets
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import (
    make_private_directory,
    open_descriptor,
    read_file,
    remove_file,
)
from engine.core.net.access import MAX_NAME, Grant, sign
from engine.core.net.token import read_token

ID_BYTES = 8
MAX_REVOKED_BYTES = 1 << 20


class IssuedTokens:
    """The token records and the revocation list of one instance.

    Args:
        root: The file with the root token, which signs all other tokens.
        directory: The directory with each token's claims and, by default, the token itself.
        revoked: The revocation list, with a token ID and its expiry time on each line.
    """

    def __init__(self, root: Path, directory: Path, revoked: Path) -> None:
        self._root = root
        self._directory = directory
        self._revoked = revoked

    def issue(self, grant: Grant, to: Path | None = None) -> Path:
        """Issue an access token with the given permissions, and return the path of its file.

        The file has mode 0600.

        Raises:
            Malformed: The name is invalid or taken, the file exists, or the instance has no root token.
        """
        _check_name(grant.name)
        root = read_token(self._root)
        make_private_directory(self._directory)
        marked = Grant(grant.scope, grant.name, grant.expires_ms, secrets.token_hex(ID_BYTES))
        record = self._record(grant.name)
        _write_new(
            record, msgspec.json.encode(marked), f"a token named {grant.name} already exists"
        )
        file = to or self._directory / f"{grant.name}.token"
        try:
            _write_new(file, (sign(root, marked) + "\n").encode(), f"{file} already exists")
        except Malformed, OSError:
            remove_file(record)
            raise
        return file

    def all(self) -> list[Grant]:
        """Return the holder, scope and expiry of each token that is not revoked, sorted by name.

        Expired tokens are included.

        Raises:
            Malformed: A record is corrupt.
        """
        return [self._read(record) for record in sorted(self._directory.glob("*.json"))]

    def revoke(self, name: str, now_ms: int) -> Grant:
        """Revoke the token ``name``. A running engine closes its connections within a second.

        Raises:
            Malformed: No token has this name.
        """
        _check_name(name)
        record = self._record(name)
        if not record.exists():
            raise Malformed(
                f"this instance has no token named {name}; run {COMMAND} access token list"
            )
        grant = self._read(record)
        kept = {
            marked: until
            for marked, until in read_revoked(self._revoked).items()
            if not until or until > now_ms
        }
        lines = [f"{marked} {until}\n" for marked, until in kept.items()]
        lines.append(f"{grant.id} {grant.expires_ms}\n")
        replace_file(self._revoked, "".join(lines), mode=PRIVATE)
        remove_file(record)
        remove_file(self._directory / f"{name}.token")
        return grant

    def _record(self, name: str) -> Path:
        return self._directory / f"{name}.json"

    def _read(self, record: Path) -> Grant:
        try:
            return msgspec.json.decode(read_file(record), type=Grant)
        except (OSError, msgspec.DecodeError) as error:
            raise Malformed(f"{record}: invalid token record: {error}; remove the file") from None


class Revocations:
    """The set of revoked token IDs, reloaded when its file changes."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._seen: tuple[int, int] | None = None
        self._revoked: frozenset[str] = frozenset()

    def refresh(self) -> bool:
        """Reload the list of revoked tokens if its file has changed. Return whether the file had changed."""
        if self._path is None:
            return False
        try:
            about = self._path.stat()
        except OSError:
            return False
        seen = about.st_mtime_ns, about.st_ino
        if seen == self._seen:
            return False
        self._revoked = frozenset(read_revoked(self._path))
        self._seen = seen
        return True

    def __contains__(self, grant: Grant) -> bool:
        return grant.id in self._revoked


def read_revoked(path: Path) -> dict[str, int]:
    """Read the revoked token IDs and their expiry times from ``path``. Invalid lines are skipped."""
    try:
        text = read_file(path)[:MAX_REVOKED_BYTES].decode("ascii", errors="replace")
    except OSError:
        return {}
    pairs = (line.split() for line in text.splitlines())
    return {pair[0]: int(pair[1]) for pair in pairs if len(pair) == 2 and pair[1].isdecimal()}


def _check_name(name: str) -> None:
    plain = name.replace("-", "").replace("_", "")
    if not (plain.isascii() and plain.isalnum() and len(name) <= MAX_NAME):
        raise Malformed(
            f"{name!r} is not a valid token name: use 1 to {MAX_NAME} letters, digits, - and _"
        )


def _write_new(path: Path, data: bytes, error_message: str) -> None:
    try:
        descriptor = open_descriptor(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        raise Malformed(f"{error_message}; revoke it first, or choose another name") from None
    with os.fdopen(descriptor, "wb") as file:
        file.write(data)
