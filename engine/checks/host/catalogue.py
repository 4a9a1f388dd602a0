"""The list of checks of the host and its containers. No I/O."""

from engine.checks.model import Check

CHECKS: tuple[Check, ...] = ()
