"""Table of how completely each AWS service is emulated.

``test_coverage.py`` checks every row against a running emulator, so the table stays
correct across versions. A health check of a service that is not ``REAL`` may report
``control-plane-only`` but never green.
"""

from dataclasses import dataclass
from enum import StrEnum

__all__ = ["COVERAGE", "EmulationDepth", "ServiceCoverage"]


class EmulationDepth(StrEnum):
    """How completely an AWS service is emulated."""

    REAL = "real"
    """API calls have their real effect."""
    CONTROL_PLANE_ONLY = "control-plane-only"
    """Resources can be created, listed and changed, but they do nothing."""
    ABSENT = "absent"
    """Every API call is rejected."""


@dataclass(frozen=True)
class ServiceCoverage:
    """The emulator's support for one AWS service."""

    service: str
    """The service's name in boto3."""
    depth: EmulationDepth
    what: str
    """Description of what is and is not emulated."""


COVERAGE = {
    line.service: line
    for line in (
        ServiceCoverage("dynamodb", EmulationDepth.REAL, "conditional writes are enforced"),
        ServiceCoverage(
            "kinesis", EmulationDepth.REAL, "a record is read back with its sequence number"
        ),
        ServiceCoverage("sqs", EmulationDepth.REAL, "messages, delays and dead letters"),
        ServiceCoverage(
            "cloudwatch", EmulationDepth.REAL, "alarms are evaluated and their actions delivered"
        ),
        ServiceCoverage("lambda", EmulationDepth.REAL, "Python functions run as local processes"),
        ServiceCoverage(
            "ecs", EmulationDepth.REAL, "the launcher runs each task as a local process"
        ),
        ServiceCoverage(
            "ec2", EmulationDepth.REAL, "an instance of the image `shell` is a local shell process"
        ),
        ServiceCoverage(
            "ssm",
            EmulationDepth.REAL,
            "custom documents and shell commands run in `shell` instances",
        ),
        ServiceCoverage(
            "efs",
            EmulationDepth.CONTROL_PLANE_ONLY,
            "metadata only; the launcher mounts a local directory for each access point",
        ),
        ServiceCoverage(
            "autoscaling",
            EmulationDepth.CONTROL_PLANE_ONLY,
            "a group's instances are only metadata",
        ),
        ServiceCoverage(
            "opensearchserverless", EmulationDepth.CONTROL_PLANE_ONLY, "search is not emulated"
        ),
        ServiceCoverage(
            "bedrock-agent",
            EmulationDepth.CONTROL_PLANE_ONLY,
            "knowledge bases are stored, but no model responds",
        ),
        ServiceCoverage("service-quotas", EmulationDepth.ABSENT, "quotas are not emulated"),
        ServiceCoverage(
            "application-autoscaling",
            EmulationDepth.REAL,
            "a target's limits apply, but its policies do not",
        ),
    )
}
"""Emulator support for each AWS service, keyed by its boto3 name."""
