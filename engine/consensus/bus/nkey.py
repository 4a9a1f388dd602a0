"""NATS nkeys: passwordless authentication of a process to an external bus.

An nkey is an Ed25519 key whose public key is listed in the server's configuration. The server sends
a nonce and the client signs it. Each process generates its own key and uses it for nothing else, so
a signed nonce can never pass for a vote.
"""

import base64
import binascii
import re
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.signing import Ed25519Signer

_USER_PREFIX = 20 << 3
"""Prefix byte of a user nkey. It makes the encoded key start with U."""
_NKEY_PATTERN = re.compile(r"U[A-Z2-7]{55}")


class BusKey:
    """A private nkey, stored in its own file."""

    def __init__(self, path: Path) -> None:
        """Load the key at ``path``. If there is none, create one that only its owner can read.

        Raises:
            KeyFileError: The file is readable by other users or does not contain a key.
        """
        public = Ed25519Signer.load_or_create(path).public_key
        self._key = Ed25519PrivateKey.from_private_bytes(read_file(path))
        self.public = _encode_nkey(public)
        """The public key in NATS encoding."""

    def answer(self, nonce: str) -> bytes:
        """Sign the server's ``nonce`` and return the signature in base64."""
        return base64.b64encode(self._key.sign(nonce.encode()))


def _encode_nkey(public_key: bytes) -> str:
    """Encode a user's public key for NATS: prefix, key and CRC-16/XMODEM in base 32."""
    body = bytes([_USER_PREFIX]) + public_key
    checksum = binascii.crc_hqx(body, 0).to_bytes(2, "little")
    return base64.b32encode(body + checksum).decode().rstrip("=")


def publish_bus_key(path: Path, key: BusKey) -> None:
    """Write the public key to ``path``, where the bus servers read it."""
    replace_file(path, key.public + "\n")


def read_bus_key(path: Path) -> str:
    """Read a public nkey from ``path``.

    Raises:
        Malformed: The file does not contain a valid key.
    """
    try:
        text = path.read_text().strip()
    except (OSError, UnicodeDecodeError) as error:
        raise Malformed(f"{path}: cannot read the bus key: {error}") from None
    return validate_bus_key(text, str(path))


def validate_bus_key(text: str, where: str) -> str:
    """Return ``text`` if it is a valid public nkey. ``where`` names its source in errors.

    Raises:
        Malformed: The key is invalid. A server configured with it would not start.
    """
    if not _NKEY_PATTERN.fullmatch(text):
        raise Malformed(
            f"{where}: invalid bus key. Remove it and restart the process that owns it."
        )
    if _encode_nkey(base64.b32decode(text)[1:33]) != text:
        raise Malformed(
            f"{where}: the bus key has a wrong checksum. Restart the process that owns it."
        )
    return text
