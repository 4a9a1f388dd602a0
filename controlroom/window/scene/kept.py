"""A scene-drawing function that is no longer used, kept because it was released. No I/O."""

import numpy as np

from controlroom.window.scene.bands import Bands
from controlroom.window.scene.fleet import FleetLayout
from controlroom.window.scene.palette import WARN
from engine.stream.state import ScreenState

__all__ = ["drill"]


def drill(plan: FleetLayout, state: ScreenState, bands: Bands) -> str:
    """Draw a dashed hazard ring around a running drill's target service, and return its name.

    The name is empty if the drill has not announced its target.
    """
    row = state.drill
    if row is None or not row.running:
        return ""
    name = row.target if row.target and row.target in plan.names else ""
    if name:
        radius = plan.size * 1.55
        foot = plan.places[plan.row_of[name]] + np.array((0.0, 0.0, 0.02), np.float32)
        bands.ring(foot, (radius, radius + 0.16), WARN, 0.9, dashes=14)
    return name
