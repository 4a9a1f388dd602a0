"""The SSM documents that define which commands the actuator may run on an EC2 instance.

Parameter values reach a shell, so each has a pattern that excludes characters that would need
quoting. The actuator's role may send only these documents, and only to instances that their owner
has tagged as managed.
"""

from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_ssm as ssm

from infra.stacks.context import StackContext
from infra.stacks.monitoring import MonitoringStack

UNIT_PATTERN = "[a-zA-Z0-9][a-zA-Z0-9_.@-]{0,63}"
"""Pattern for a systemd unit name. It cannot start with a hyphen like an option."""


@dataclass(frozen=True)
class SsmCommandDocument:
    """The definition of one SSM command document."""

    name: str
    what: str
    parameters: tuple[tuple[str, str, str], ...]
    """The name, description and allowed pattern of each parameter."""
    lines: tuple[str, ...]


DOCUMENTS = (
    SsmCommandDocument(
        "restart-unit",
        "Restart one systemd unit, and fail unless it is active afterwards",
        (("unit", "The unit's name", UNIT_PATTERN),),
        (
            "set -eu",
            "systemctl restart -- '{{ unit }}'",
            "systemctl is-active -- '{{ unit }}'",
        ),
    ),
    SsmCommandDocument(
        "observe-unit",
        "Show a unit's process ID and start time, so that an action can target that "
        "process instance",
        (("unit", "The unit's name", UNIT_PATTERN),),
        (
            "set -eu",
            "systemctl show --property=MainPID,ExecMainStartTimestampMonotonic -- '{{ unit }}'",
        ),
    ),
)


def build_documents(part: StackContext, monitoring: MonitoringStack) -> cdk.Stack:
    """Create the stack with all SSM documents, named with the environment's prefix."""
    stack = part.stack(
        "Documents", "the commands that the actuator may run on an EC2 instance", monitoring.stack
    )
    for document in DOCUMENTS:
        ssm.CfnDocument(
            stack,
            document.name,
            name=part.names.of(document.name),
            document_type="Command",
            document_format="JSON",
            # Lets a document that is in use be updated in place. The new version becomes the
            # default.
            update_method="NewVersion",
            content={
                "schemaVersion": "2.2",
                "description": document.what,
                "parameters": {
                    name: {
                        "type": "String",
                        "description": meaning,
                        "allowedPattern": f"^{pattern}$",
                    }
                    for name, meaning, pattern in document.parameters
                },
                "mainSteps": [
                    {
                        "name": "run",
                        "action": "aws:runShellScript",
                        "inputs": {"runCommand": list(document.lines), "timeoutSeconds": "60"},
                    }
                ],
            },
        )
    return stack
