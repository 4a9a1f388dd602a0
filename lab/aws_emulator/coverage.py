"""Table of how completely each AWS service is emulated.

``tests/aws/test_coverage.py`` checks every row against a running emulator, so the table stays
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
        ServiceCoverage(
            "dynamodb", EmulationDepth.REAL, "conditional writes are refused when they must be"
        ),
        ServiceCoverage(
            "kinesis", EmulationDepth.REAL, "a record is read back with its sequence number"
        ),
        ServiceCoverage("sqs", EmulationDepth.REAL, "messages, delays and dead letters"),
        ServiceCoverage(
            "cloudwatch", EmulationDepth.REAL, "alarms are evaluated and their actions delivered"
        ),
        ServiceCoverage("lambda", EmulationDepth.REAL, "Python runs in a process"),
        ServiceCoverage(
            "ecs", EmulationDepth.REAL, "a task is a process of this machine, by the launcher"
        ),
        ServiceCoverage(
            "ec2", EmulationDepth.REAL, "an instance of the image `shell` is a process with a shell"
        ),
        ServiceCoverage(
            "ssm",
            EmulationDepth.REAL,
            "documents of ours and shell commands run in such an instance",
        ),
        ServiceCoverage(
            "efs",
            EmulationDepth.CONTROL_PLANE_ONLY,
            "names alone; a task that mounts an access point gets a folder, by the launcher",
        ),
        ServiceCoverage(
            "autoscaling", EmulationDepth.CONTROL_PLANE_ONLY, "instances of a group are names alone"
        ),
        ServiceCoverage(
            "opensearchserverless", EmulationDepth.CONTROL_PLANE_ONLY, "nothing can be searched"
        ),
        ServiceCoverage(
            "bedrock-agent",
            EmulationDepth.CONTROL_PLANE_ONLY,
            "knowledge bases are kept; no model answers",
        ),
        ServiceCoverage(
            "service-quotas", EmulationDepth.ABSENT, "there are no limits to ask about"
        ),
        ServiceCoverage(
            "application-autoscaling", EmulationDepth.ABSENT, "nothing scales by itself"
        ),
    )
}
"""Emulator support for each AWS service, keyed by its boto3 name."""
