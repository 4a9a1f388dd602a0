"""The list of checks of real traffic, read from access logs. No I/O."""

from engine.observe.checks.model import Check
from engine.observe.checks.traffic.findings import (
    LATENCY,
    ROUTE_ERRORS,
    SAMPLING,
    SILENCE,
    SITE_ERRORS,
    UPSTREAM_ERRORS,
)
from engine.observe.checks.traffic.saturation import SATURATION

CHECKS: tuple[Check, ...] = (
    SITE_ERRORS,
    ROUTE_ERRORS,
    UPSTREAM_ERRORS,
    LATENCY,
    SILENCE,
    SATURATION,
    SAMPLING,
)
