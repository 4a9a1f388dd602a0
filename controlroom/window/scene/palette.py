"""The scene's colours, shapes and symbols. Each has one meaning, and colour is never the only cue.

The hues are from Okabe and Ito (2008) and can be distinguished with all common kinds of colour
blindness. Some are lightened for the dark background. Roles use pastels and consensus phases use
saturated colours, so that agents are not confused with messages. No I/O.
"""

from typing import NamedTuple

from engine.stream.state import Health

Colour = tuple[int, int, int]
"""Red, green, blue, 0 to 255 each."""


def parse_colour(text: str) -> Colour:
    """Parse a colour of the form ``#rrggbb``."""
    return int(text[1:3], 16), int(text[3:5], 16), int(text[5:7], 16)


FLOOR = parse_colour("#04060d")
SKY = parse_colour("#0d1a36")
INK = parse_colour("#e6eeff")
DIM = parse_colour("#8ea3c9")
LINE = parse_colour("#4a72b8")
OK = parse_colour("#2fd6a3")
WARN = parse_colour("#f0e442")
BAD = parse_colour("#ff5a36")
GOLD = parse_colour("#ffd76a")
CONFLICT_COLOUR = parse_colour("#f0e442")
"""Colour of the second of two conflicting messages (an equivocation). The first uses ``BAD``."""


class VisualStyle(NamedTuple):
    """The colour, 3D shape and text symbol of one kind of object."""

    colour: Colour
    shape: int
    """Index into the meshes that ``shapes.agents`` or ``shapes.heads`` returns."""
    glyph: str
    """A character that resembles the shape, for labels and the legend."""


ROLES = {
    "detection": VisualStyle(parse_colour("#9fd3f2"), 0, "●"),
    "diagnosis": VisualStyle(parse_colour("#b3bcff"), 1, "◆"),
    "prediction": VisualStyle(parse_colour("#eab8dc"), 2, "▲"),
    "resolution": VisualStyle(parse_colour("#93e3c8"), 3, "■"),
    "communication": VisualStyle(parse_colour("#f4dfa0"), 4, "◎"),
}
"""The style of each agent role, in the order of the seats on the ring."""
UNKNOWN_ROLE = VisualStyle(DIM, 0, "●")
"""The style of a role that this release does not know."""

KINDS = {
    "pre-prepare": VisualStyle(parse_colour("#56b4e9"), 0, "●"),
    "prepare": VisualStyle(parse_colour("#e07fb8"), 1, "∶"),
    "commit": VisualStyle(parse_colour("#e69f00"), 2, "◆"),
    "checkpoint": VisualStyle(parse_colour("#7f93b8"), 3, "■"),
    "view-change": VisualStyle(parse_colour("#f0e442"), 4, "○"),
    "new-view": VisualStyle(parse_colour("#ffffff"), 4, "○"),
    "status": VisualStyle(parse_colour("#5d7299"), 5, "·"),
    "passed-on": VisualStyle(parse_colour("#b9c7e6"), 3, "▫"),
}
"""The style of each message kind. Unlisted kinds use ``OTHER``.

``passed-on`` is a forwarded message that another agent signed.
"""
OTHER = VisualStyle(parse_colour("#7f93b8"), 5, "·")
KIND_NAMES = (*KINDS, "other")
"""The names of the message kinds. Message tables store a kind as an index into this tuple."""
KIND_STYLES = (*KINDS.values(), OTHER)


class HealthStyle(NamedTuple):
    """The colour, symbol and word that represent a health status."""

    colour: Colour
    glyph: str
    word: str


HEALTH = {
    Health.OK: HealthStyle(OK, "✓", "ok"),
    Health.WARN: HealthStyle(WARN, "!", "warn"),
    Health.BROKEN: HealthStyle(BAD, "✖", "broken"),
    Health.UNKNOWN: HealthStyle(DIM, "?", "unknown"),
}
