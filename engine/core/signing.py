"""Ed25519 signatures (RFC 8032), with private keys stored in 0600 files.

Every signature has a domain, so that bytes signed for one purpose are invalid for any other. All
replicas use the ``cryptography`` library. Libraries differ in which malformed signatures they
accept, so mixing them could split the replicas.
"""

import os
from enum import StrEnum
from pathlib import Path
from typing import Protocol

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import (
    Ed25519PrivateKey,
    Ed25519PublicKey,
)

from engine.core.io.files import CREATE_EXCLUSIVE, PRIVATE
from engine.core.io.shared_files import granted, open_descriptor, read_secret


class Domain(StrEnum):
    """The purpose of a signature. It is prefixed to the signed bytes."""

    SUBMISSION = "incident-commander/1/submission"
    CONSENSUS = "incident-commander/1/consensus"
    CERTIFICATE = "incident-commander/1/certificate"
    DEPLOYMENT = "incident-commander/1/deployment"
    DRILL = "incident-commander/1/drill"
    CLAIM = "incident-commander/1/claim"
    OPERATOR_REQUEST = "incident-commander/1/wish"
    ANSWER = "incident-commander/1/answer"
    STREAM = "incident-commander/1/stream"
    NODE_REPORT = "incident-commander/1/place"
    REPORT = "incident-commander/1/report"
    NODE_STATUS = "incident-commander/1/node-status"
    NODE_QUERY = "incident-commander/1/node-query"
    WEB_LOGIN = "incident-commander/1/web-login"
    SOCKET_RELAY = "incident-commander/1/socket-relay"


class KeyFileError(ValueError):
    """A key file is unusable. The message gives the file and the fix."""


class Signer(Protocol):
    """Signs messages with a private key."""

    @property
    def public_key(self) -> bytes:
        """The 32-byte public key that verifies this signer's signatures."""
        ...

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        """Return a 64-byte signature of ``payload`` that is valid only for the purpose ``domain``."""
        ...


class Verifier(Protocol):
    """Verifies signatures against public keys."""

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        """Check whether ``public_key``'s owner signed ``payload`` for the purpose ``domain``."""
        ...


def _framed(domain: Domain, payload: bytes) -> bytes:
    return domain.encode() + b"\0" + payload


class Ed25519Signer:
    """A signer with an Ed25519 private key in memory."""

    def __init__(self, private_key: Ed25519PrivateKey) -> None:
        self._private_key = private_key
        self._public_key = private_key.public_key().public_bytes_raw()

    @classmethod
    def generate(cls) -> Ed25519Signer:
        """Generate a new key from the operating system's random source."""
        return cls(Ed25519PrivateKey.generate())

    @classmethod
    def from_seed(cls, seed: bytes) -> Ed25519Signer:
        """Derive a key from a 32-byte seed. Tests and simulations use it for deterministic keys."""
        return cls(Ed25519PrivateKey.from_private_bytes(seed))

    @classmethod
    def load_or_create(cls, path: Path) -> Ed25519Signer:
        """Load the key at ``path``. If there is none, create one that only its owner can read.

        Raises:
            KeyFileError: The file is readable by other users or does not contain a key.
        """
        try:
            descriptor = open_descriptor(granted(path), CREATE_EXCLUSIVE, PRIVATE)
        except FileExistsError:
            return cls.load(path)
        signer = cls.generate()
        with os.fdopen(descriptor, "wb") as file:
            file.write(signer._private_key.private_bytes_raw())  # noqa: SLF001 -- own class
            file.flush()
            os.fsync(file.fileno())
        return signer

    @classmethod
    def load(cls, path: Path) -> Ed25519Signer:
        """Load the key from an existing file.

        Raises:
            KeyFileError: The file is missing, is readable by other users or does not contain a key.
        """
        try:
            seed, is_exposed = read_secret(path)
        except OSError as error:
            raise KeyFileError(f"{path}: cannot read the key: {error.strerror}") from None
        if is_exposed:
            raise KeyFileError(f"{path}: other users can read this key. Run: chmod 600 {path}")
        if len(seed) != 32:
            raise KeyFileError(
                f"{path}: invalid Ed25519 key: it has {len(seed)} bytes instead of 32"
            )
        return cls.from_seed(seed)

    @property
    def public_key(self) -> bytes:
        """The 32-byte public key that verifies this signer's signatures."""
        return self._public_key

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        """Return a 64-byte signature of ``payload`` that is valid only for the purpose ``domain``."""
        return self._private_key.sign(_framed(domain, payload))


class Ed25519Verifier:
    """Verifies Ed25519 signatures with ``cryptography``, and caches the parsed public keys."""

    def __init__(self) -> None:
        self._parsed: dict[bytes, Ed25519PublicKey] = {}

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        """Check whether ``public_key``'s owner signed ``payload`` for the purpose ``domain``."""
        try:
            key = self._parsed.get(public_key)
            if key is None:
                key = Ed25519PublicKey.from_public_bytes(public_key)
                if len(self._parsed) < 1024:
                    self._parsed[public_key] = key
            key.verify(signature, _framed(domain, payload))
        except InvalidSignature, ValueError:
            return False
        return True
