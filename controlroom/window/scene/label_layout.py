"""Placement of labels next to their objects, by priority and without overlaps. No I/O."""

from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from typing import NamedTuple, assert_never

import numpy as np

from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.palette import DIM, Colour

MAX_LABELS = 60
"""Maximum number of labels drawn at once. More would be unreadable."""
EDGE_PX, GAP_PX = 8, 4
URGENT = 3
"""Objects whose label has at most this priority value are never covered by other labels.

Other objects may be covered if there is no free space.
"""
BODY = 0.7
"""An object's radius as a fraction of its label's ``reach``."""
SHIFTS = (-0.15, 0.15, -0.3, 0.3)
"""The fractions of its width by which a label above or below its object may move sideways."""
PixelRect = tuple[float, float, float, float]
"""Left, top, right, bottom, in pixels."""


class LabelSide(Enum):
    """The position of a label relative to its anchor."""

    ABOVE = "above"
    BELOW = "below"
    LEFT = "left"
    RIGHT = "right"


class Label(NamedTuple):
    """Text that is attached to a point in the scene."""

    id: str
    """ID of the labelled object, for example ``agent:detection-1``."""
    anchor: tuple[float, float, float]
    title: str
    sub: str
    colour: Colour
    priority: int
    """Placement priority. Lower values are placed first."""
    sides: tuple[LabelSide, ...]
    """The allowed positions relative to the anchor, in order of preference."""
    sub_colour: Colour = DIM
    anchor_distance: float = 0.0
    """Distance between the anchor and the label, in scene units."""


class PlacedLabel(NamedTuple):
    """A label with the pixel position of its top centre."""

    label: Label
    x: float
    y: float
    opacity: float


Measure = Callable[[Label], tuple[float, float]]
"""Callback that returns a label's width and height in pixels."""


def place_labels(
    wanted: Iterable[Label], eye: SceneCamera, measure: Measure, avoid: Iterable[PixelRect] = ()
) -> list[PlacedLabel]:
    """Position the labels in order of importance, and omit those that do not fit.

    Args:
        wanted: The labels, most important first.
        eye: The camera.
        measure: Returns a label's size.
        avoid: Pixel rectangles that are covered by something else.
    """
    chosen: list[PlacedLabel] = []
    everything = list(wanted)
    if not everything:
        return []
    hidden = list(avoid)
    taken = list(hidden)
    at, depth = eye.project(np.array([label.anchor for label in everything]))
    scale = eye.scale(depth)
    bodies: list[PixelRect] = []
    for label, point, far, pixels in zip(
        everything, at.tolist(), depth.tolist(), scale.tolist(), strict=True
    ):
        if label.anchor_distance and far > 0.2:
            body = _body(point, BODY * label.anchor_distance * pixels)
            (taken if label.priority <= URGENT else bodies).append(body)
    for label, point, far, pixels in zip(
        everything, at.tolist(), depth.tolist(), scale.tolist(), strict=True
    ):
        if far <= 0.2 or not (
            -80 <= point[0] <= eye.width + 80 and -40 <= point[1] <= eye.height + 40
        ):
            continue
        if not _is_free((point[0], point[1], point[0], point[1]), hidden):
            # The label of a hidden object would be mistaken for that of another object.
            continue
        boxes = _boxes(label, point, label.anchor_distance * pixels, measure(label), eye.width)
        free = [box for box in boxes if _is_free(box, taken)]
        # Prefer a position that covers no object, but cover one rather than omit the label.
        box = next((it for it in free if _is_free(it, bodies)), None)
        if box is None and free:
            shifted = (it for it in _shifted(label, boxes) if _is_free(it, taken))
            box = next((it for it in shifted if _is_free(it, bodies)), free[0])
        if box is None:
            continue
        taken.append(box)
        opacity = min(1.0, max(0.8, 1.6 - far / 48))
        chosen.append(PlacedLabel(label, (box[0] + box[2]) / 2, box[1], opacity))
        if len(chosen) == MAX_LABELS:
            break
    return chosen


def _boxes(
    label: Label, at: list[float], radius_px: float, size: tuple[float, float], width: int
) -> list[PixelRect]:
    """Return the candidate rectangles for a label, in order of preference."""
    found: list[PixelRect] = []
    for side in label.sides:
        box = _beside(side, at[0], at[1], radius_px, size)
        if side in (LabelSide.LEFT, LabelSide.RIGHT):
            # Shift labels back inside the view, because a clipped word is useless.
            over = min(0.0, box[0] - EDGE_PX) + max(0.0, box[2] - width + EDGE_PX)
            box = (box[0] - over, box[1], box[2] - over, box[3])
        found.append(box)
    return found


def _shifted(label: Label, boxes: list[PixelRect]) -> Iterator[PixelRect]:
    """Yield the label's rectangles above and below its object, moved sideways by ``SHIFTS``."""
    for side, (left, top, right, bottom) in zip(label.sides, boxes, strict=True):
        if side in (LabelSide.ABOVE, LabelSide.BELOW):
            for share in SHIFTS:
                by = share * (right - left)
                yield left + by, top, right + by, bottom


def _beside(
    side: LabelSide, x: float, y: float, radius_px: float, size: tuple[float, float]
) -> PixelRect:
    """Return the rectangle of a label on the given ``side`` of its anchor."""
    width, height = size
    radius_px += GAP_PX
    match side:
        case LabelSide.ABOVE:
            left, top = x - width / 2, y - radius_px - height
        case LabelSide.BELOW:
            left, top = x - width / 2, y + radius_px
        case LabelSide.LEFT:
            left, top = x - radius_px - width, y - height / 2
        case LabelSide.RIGHT:
            left, top = x + radius_px, y - height / 2
        case _:
            assert_never(side)
    return left, top, left + width, top + height


def _body(at: list[float], radius: float) -> PixelRect:
    """Return the bounding box of the scene object that a label is attached to."""
    return at[0] - radius, at[1] - radius, at[0] + radius, at[1] + radius


def _is_free(box: PixelRect, taken: list[PixelRect]) -> bool:
    """Check whether a label's rectangle overlaps none of the rectangles that are already occupied.

    The overlap test is written inline because it runs thousands of times per label layout.
    """
    left, top, right, bottom = box
    for other in taken:
        if left < other[2] and other[0] < right and top < other[3] and other[1] < bottom:
            return False
    return True
