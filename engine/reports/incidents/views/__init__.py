"""Builds the views that UI clients show, from the state machine, telemetry, probe and swarm. No I/O.

``engine.reports.incidents.views.state`` combines the parts. ``engine.reports.incidents.views.timelines`` keeps the timelines, and
``engine.reports.incidents.views.probe`` keeps the SLO history. ``engine.reports.incidents.views.fleet``,
``engine.reports.incidents.views.swarm`` and ``engine.reports.incidents.views.incident`` build the rows.
"""

from engine.reports.incidents.views.operation_text import describe
from engine.reports.incidents.views.state import Projection

__all__ = ["Projection", "describe"]
