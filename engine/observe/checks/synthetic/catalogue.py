"""The list of checks of certificates, multi-step flows, heartbeats and probes. No I/O."""

from engine.observe.checks.model import Check
from engine.observe.checks.synthetic import certificates, flows, heartbeats, key_pairs, probes

CHECKS: tuple[Check, ...] = (
    *certificates.CHECKS,
    certificates.WRONG_NAME,
    certificates.UNTRUSTED,
    key_pairs.KEY_MISMATCH,
    *flows.CHECKS,
    *heartbeats.CHECKS,
    *probes.CHECKS,
)
