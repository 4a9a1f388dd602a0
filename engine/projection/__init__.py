"""Builds the views that UI clients show, from the state machine, telemetry, probe and swarm. No I/O.

``engine.projection.state`` combines the parts. ``engine.projection.story`` keeps the timelines, and
``engine.projection.probe`` keeps the SLO history. ``engine.projection.fleet``,
``engine.projection.swarm`` and ``engine.projection.incident`` build the rows.
"""

from engine.projection.operation_text import describe
from engine.projection.state import Projection

__all__ = ["Projection", "describe"]
