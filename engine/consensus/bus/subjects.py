"""NATS subject names. The second token of a subject is the sender's name.

``pbft.A`` carries replica A's broadcasts, and ``pbft.A.B`` its messages to B. ``head.A`` announces
the head of A's ledger. ``submit.X`` carries X's submissions, and ``ordered.A`` carries A's replies
that they were ordered. ``ledger.A`` carries the entries that A executed, and ``fetch.X`` carries
X's requests for older entries. ``trace.A``, ``status.A`` and ``certificate.A`` carry an agent's
output for UI clients and the actuator. ``snapshot.X`` carries X's snapshots of evidence, and
``snapshots.engine`` the engine's requests and receipts for them. ``peers.X`` carries the addresses
and calls of X's machine. ``relay.X`` carries X's input to the actuator's sockets, and
``relay.actuator.X`` their output for X.
"""

import re

_NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


def name_in_subject(name: str) -> str:
    """Return ``name`` if it is valid as one token of a subject.

    Raises:
        ValueError: The name is not valid.
    """
    if not _NAME.fullmatch(name):
        raise ValueError(
            f"{name!r} is not valid in a bus subject. Use only letters, digits, - and _."
        )
    return name


def matches(pattern: str, subject: str) -> bool:
    """Check whether ``subject`` matches ``pattern``, in which ``*`` matches one token."""
    wanted, words = pattern.split("."), subject.split(".")
    return len(wanted) == len(words) and all(
        want in ("*", word) for want, word in zip(wanted, words, strict=True)
    )
