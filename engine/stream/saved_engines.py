"""The saved remote engines: how to reach each one, and the user's key for it.

They are stored in one directory in the user's configuration. Each engine has a file with its
address and a file with mode 0600 for the private key. The key is generated locally and never leaves
this machine.
"""

import hashlib
import re
from pathlib import Path

import msgspec
import platformdirs

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.access import MAX_NAME
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, Digest

MAX_BYTES = 64 << 10
"""Maximum size of one engine's file. A certificate takes about 2 kB."""
NAME_RULE = f"1 to {MAX_NAME} letters, digits, - and _, beginning with a letter or digit"
_NAME = re.compile(rf"[A-Za-z0-9][A-Za-z0-9_-]{{0,{MAX_NAME - 1}}}")


def is_name(text: str) -> bool:
    """Check whether ``text`` is a valid user or engine name. Names appear in file names and addresses."""
    return _NAME.fullmatch(text) is not None


class SavedEngine(msgspec.Struct, frozen=True):
    """A remote engine's address and cluster, and the operator name used for it."""

    url: str
    person: AuthorId
    cluster: Digest
    certificate: str = ""
    """The engine's certificate as PEM. Empty for a loopback address, which needs no TLS."""


class SavedEngines:
    """The store of saved remote engines and their keys."""

    def __init__(self, directory: Path | None = None) -> None:
        """Open the store in the given directory, by default one in the user's configuration."""
        self.directory = (
            directory or platformdirs.user_config_path("incident-commander") / "engines"
        )

    def names(self) -> list[str]:
        """Return the local names of the engines, newest first. The first is the default engine."""
        found = [file for file in self.directory.glob("*.json") if is_name(file.stem)]
        return [file.stem for file in sorted(found, key=lambda it: -it.stat().st_mtime_ns)]

    def key_file(self, name: str) -> Path:
        """Return the path of the private key for the engine ``name``."""
        return self.directory / f"{name}.key"

    def signer(self, name: str) -> Ed25519Signer:
        """Load the user's private key for the engine ``name``.

        Raises:
            KeyFileError: The key is missing or unusable.
        """
        return Ed25519Signer.load(self.key_file(name))

    def read(self, name: str) -> SavedEngine:
        """Load the saved engine ``name``.

        Raises:
            Malformed: No engine has this name, or its file is corrupt.
        """
        file = self.directory / f"{name}.json"
        if not is_name(name) or not file.exists():
            known = ", ".join(self.names()) or "none yet"
            raise Malformed(f"no saved engine is named {name!r}; saved engines: {known}")
        try:
            return msgspec.json.decode(
                read_bounded_bytes(file, MAX_BYTES, "accept a new invitation"), type=SavedEngine
            )
        except (OSError, msgspec.DecodeError) as error:
            raise Malformed(
                f"{file}: invalid engine file: {error}; remove it, and ask for a new invitation"
            ) from None

    def begin(self, name: str, known: SavedEngine, invitation: str = "") -> Ed25519Signer:
        """Create the user's key for a remote engine that will be saved under ``name``.

        The key stays provisional until ``remember`` is called. Repeating the call with the same
        ``invitation`` returns the same key, because the engine may have registered it already.

        Raises:
            Malformed: The name is invalid, or is in use for another engine or operator.
        """
        if not is_name(name):
            raise Malformed(f"{name!r} is not a valid name: use {NAME_RULE}")
        if name in self.names():
            before = self.read(name)
            if before.cluster != known.cluster:
                raise Malformed(
                    f"another engine is already saved as {name}; choose a different name "
                    "with --as NAME"
                )
            if before.person != known.person:  # That operator's key may still be valid.
                raise Malformed(
                    f"{name} is already saved for the operator {before.person}; choose a "
                    f"different name for {known.person} with --as NAME"
                )
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        own = self.directory / f"{name}.{hashlib.sha256(invitation.encode()).hexdigest()[:16]}.new"
        for other in self._new_keys(name) - {own}:
            other.unlink(missing_ok=True)
        return Ed25519Signer.load_or_create(own)

    def _new_keys(self, name: str) -> set[Path]:
        return set(self.directory.glob(f"{name}.*.new"))

    def give_up(self, name: str) -> None:
        """Delete the provisional keys that were created for the engine ``name`` but never saved."""
        for key in self._new_keys(name):
            key.unlink(missing_ok=True)

    def remember(self, name: str, known: SavedEngine) -> None:
        """Save a remote engine's connection details under ``name``.

        The provisional key that ``begin()`` created becomes the user's key for that engine,
        replacing any older one.
        """
        (new,) = self._new_keys(name)
        new.replace(self.key_file(name))
        self.describe(name, known)

    def describe(self, name: str, known: SavedEngine) -> None:
        """Write the connection details of the engine ``name``, whose key is already saved."""
        replace_file(self.directory / f"{name}.json", msgspec.json.encode(known), mode=PRIVATE)

    def forget(self, name: str) -> None:
        """Delete the saved engine ``name`` and its keys."""
        (self.directory / f"{name}.json").unlink(missing_ok=True)
        self.key_file(name).unlink(missing_ok=True)
        self.give_up(name)
