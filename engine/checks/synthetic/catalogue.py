"""The list of checks of certificates, multi-step flows and heartbeats. No I/O."""

from engine.checks.model import Check
from engine.checks.synthetic import certificates, flows, heartbeats

CHECKS: tuple[Check, ...] = (*certificates.CHECKS, *flows.CHECKS, *heartbeats.CHECKS)
