"""The request by which the first operator enrols at an instance that was bootstrapped without one. No I/O."""

import msgspec

from engine.core.types import AuthorId

ABOUT = "first-operator"
"""The ``about`` of a command that carries the request."""


class FirstOperatorClaim(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Proof that the sender holds the key that the engine's ``--operator`` names."""

    name: AuthorId
    claim: bytes
    """The key's signature over the name and the current epoch, as ``RoleGranted`` needs it."""
