"""The scene's colours, shapes and symbols. Each has one meaning, and colour is never the only cue.

The hues are from Okabe and Ito (2008) and can be distinguished with all common kinds of colour
blindness. Some are lightened for the dark background. Roles use pastels and consensus phases use
saturated colours, so that agents are not confused with messages. No I/O.
"""

from typing import NamedTuple

from engine.stream.state import Health

Colour = tuple[int, int, int]
"""Red, green, blue, 0 to 255 each."""


def of(text: str) -> Colour:
    """Parse a colour of the form ``#rrggbb``."""
    return int(text[1:3], 16), int(text[3:5], 16), int(text[5:7], 16)


FLOOR = of("#04060d")
SKY = of("#0d1a36")
INK = of("#e6eeff")
DIM = of("#8ea3c9")
LINE = of("#4a72b8")
OK = of("#2fd6a3")
WARN = of("#f0e442")
BAD = of("#ff5a36")
GOLD = of("#ffd76a")
TWIN = of("#f0e442")
"""Colour of the second of two conflicting messages (an equivocation). The first uses ``BAD``."""


class Look(NamedTuple):
    """The colour, 3D shape and text symbol of one kind of object."""

    colour: Colour
    shape: int
    """Index into ``shapes.AGENTS`` or ``shapes.HEADS``."""
    glyph: str
    """A character that resembles the shape, for labels and the legend."""


ROLES = {
    "detection": Look(of("#9fd3f2"), 0, "●"),
    "diagnosis": Look(of("#b3bcff"), 1, "◆"),
    "prediction": Look(of("#eab8dc"), 2, "▲"),
    "resolution": Look(of("#93e3c8"), 3, "■"),
    "communication": Look(of("#f4dfa0"), 4, "◎"),
}
"""The style of each agent role, in the order of the seats on the ring."""
STRANGER = Look(DIM, 0, "●")
"""The style of a role that this release does not know."""

KINDS = {
    "pre-prepare": Look(of("#56b4e9"), 0, "●"),
    "prepare": Look(of("#e07fb8"), 1, "∶"),
    "commit": Look(of("#e69f00"), 2, "◆"),
    "checkpoint": Look(of("#7f93b8"), 3, "■"),
    "view-change": Look(of("#f0e442"), 4, "○"),
    "new-view": Look(of("#ffffff"), 4, "○"),
    "status": Look(of("#5d7299"), 5, "·"),
    "passed-on": Look(of("#b9c7e6"), 3, "▫"),
}
"""The style of each message kind. Unlisted kinds use ``OTHER``.

``passed-on`` is a forwarded message that another agent signed.
"""
OTHER = Look(of("#7f93b8"), 5, "·")
KIND_NAMES = (*KINDS, "other")
"""The names of the message kinds. Message tables store a kind as an index into this tuple."""
KIND_LOOKS = (*KINDS.values(), OTHER)


class Status(NamedTuple):
    """The colour, symbol and word that represent a health status."""

    colour: Colour
    glyph: str
    word: str


HEALTH = {
    Health.OK: Status(OK, "✓", "ok"),
    Health.WARN: Status(WARN, "!", "warn"),
    Health.BROKEN: Status(BAD, "✖", "broken"),
    Health.UNKNOWN: Status(DIM, "?", "unknown"),
}
