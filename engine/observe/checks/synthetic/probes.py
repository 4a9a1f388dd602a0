"""The definition of the check for the probes of Prometheus' Blackbox exporter. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckRole

FAILED = Check(
    id="probe.failed",
    title="A probe of the Blackbox exporter fails",
    why="Users or services probably cannot reach the probe's target.",
    condition="The finding is critical if `probe_success` has been 0 for 1 minute. The finding is "
    "only a warning if the probe has not succeeded since monitoring began, or if its target "
    "is not a monitored service and no ingress controller shows an entry point.",
    unit="",
    permission="a `[[prometheus]]` server that scrapes the Blackbox exporter",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.UNREACHABLE,
)
CHECKS = (FAILED,)
