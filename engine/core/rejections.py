"""The reasons for a rejected command to which a client reacts. No I/O.

A reply has only a sentence, and may come from another release. Each sentence therefore
contains one of these phrases, whose wording must never change.
"""

from enum import StrEnum


class Rejection(StrEnum):
    """A kind of rejection. Its value is the phrase that every reason of this kind contains."""

    SIGN_AGAIN = "order it again"
    WRONG_EPOCH = "of another cluster or epoch"
    EPOCH_FULL = "wait for the next epoch"
    ALREADY_PENDING = "already in effect or pending"
    BUSY = "too many"
    UNSIGNED = "not signed by an operator"
    UNAUTHORIZED = "not authorized"
    UNKNOWN_OPERATOR = "no such operator"
    UNUSABLE_INVITATION = "this invitation is used, withdrawn or over"
    UNPROVEN_KEY = "hold this key"
    EDIT_CONFLICT = "by now"


def is_rejection(reason: str, *kinds: Rejection) -> bool:
    """Check whether the reason for a rejection is of one of ``kinds``."""
    return any(it in reason for it in kinds)
