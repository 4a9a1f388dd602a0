"""The list of checks of certificates, multi-step flows and heartbeats. No I/O."""

from engine.checks.model import Check

CHECKS: tuple[Check, ...] = ()
