"""Builds the views that UI clients show, from the state machine, telemetry, probe and swarm. No I/O.

``engine.incidents.views.state`` combines the parts. ``engine.incidents.views.timelines`` keeps the timelines, and
``engine.incidents.views.probe`` keeps the SLO history. ``engine.incidents.views.fleet``,
``engine.incidents.views.swarm`` and ``engine.incidents.views.incident`` build the rows.
"""

from engine.incidents.views.operation_text import describe
from engine.incidents.views.state import Projection

__all__ = ["Projection", "describe"]
