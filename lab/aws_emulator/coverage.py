"""Table of how completely each AWS service is emulated.

``tests/aws/test_coverage.py`` checks every row against a running emulator, so the table stays
correct across versions. A health check of a service that is not ``REAL`` may report
``control-plane-only`` but never green.
"""

from dataclasses import dataclass
from enum import StrEnum

__all__ = ["COVERAGE", "Coverage", "Depth"]


class Depth(StrEnum):
    """How completely an AWS service is emulated."""

    REAL = "real"
    """API calls have their real effect."""
    CONTROL_PLANE_ONLY = "control-plane-only"
    """Resources can be created, listed and changed, but they do nothing."""
    ABSENT = "absent"
    """Every API call is rejected."""


@dataclass(frozen=True)
class Coverage:
    """The emulator's support for one AWS service."""

    service: str
    """The service's name in boto3."""
    depth: Depth
    what: str
    """Description of what is and is not emulated."""


COVERAGE = {
    line.service: line
    for line in (
        Coverage("dynamodb", Depth.REAL, "conditional writes are refused when they must be"),
        Coverage("kinesis", Depth.REAL, "a record is read back with its sequence number"),
        Coverage("sqs", Depth.REAL, "messages, delays and dead letters"),
        Coverage("cloudwatch", Depth.REAL, "alarms are evaluated and their actions delivered"),
        Coverage("lambda", Depth.REAL, "Python runs in a process"),
        Coverage("ecs", Depth.REAL, "a task is a process of this machine, by the launcher"),
        Coverage("ec2", Depth.REAL, "an instance of the image `shell` is a process with a shell"),
        Coverage("ssm", Depth.REAL, "documents of ours and shell commands run in such an instance"),
        Coverage(
            "efs",
            Depth.CONTROL_PLANE_ONLY,
            "names alone; a task that mounts an access point gets a folder, by the launcher",
        ),
        Coverage("autoscaling", Depth.CONTROL_PLANE_ONLY, "instances of a group are names alone"),
        Coverage("opensearchserverless", Depth.CONTROL_PLANE_ONLY, "nothing can be searched"),
        Coverage(
            "bedrock-agent", Depth.CONTROL_PLANE_ONLY, "knowledge bases are kept; no model answers"
        ),
        Coverage("service-quotas", Depth.ABSENT, "there are no limits to ask about"),
        Coverage("application-autoscaling", Depth.ABSENT, "nothing scales by itself"),
    )
}
"""Emulator support for each AWS service, keyed by its boto3 name."""
