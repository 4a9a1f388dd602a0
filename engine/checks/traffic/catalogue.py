"""The list of checks of real traffic, read from access logs. No I/O."""

from engine.checks.model import Check

CHECKS: tuple[Check, ...] = ()
