"""Classifies the clients that a proxy's address rule admits. No I/O."""

import re
from collections.abc import Iterable
from enum import IntEnum

_ADDRESS = re.compile(
    r"(?i)(?<![\w./:-])(?:\d{1,3}\.[\d.]*|[\da-f]{0,4}:[\da-f]{0,4}:[\da-f:.]*"
    r"|local(?:host)?\b|unix:|private_ranges)"
)
_LOOPBACK = re.compile(r"(?i)(?:::ffff:)?127\.[\d.]*|::1|local(?:host)?|unix:")


class Audience(IntEnum):
    """The clients that a restricted route admits. Of several rules, the highest value counts."""

    LISTED = 0
    """Some other machines, or clients that the configuration does not show."""
    NOBODY = 1
    LOOPBACK = 2


def audience_of(words: Iterable[str]) -> Audience:
    """Return the audience of an allow-list. Its ``words`` may be expressions or patterns."""
    addresses = _ADDRESS.findall(" ".join(words).replace("\\", ""))
    is_local = addresses and all(map(_LOOPBACK.fullmatch, addresses))
    return Audience.LOOPBACK if is_local else Audience.LISTED
