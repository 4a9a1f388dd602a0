"""The table of AWS calls that the swarm makes, by module, component and target resource.

The IAM roles are generated from this table (``infra.stacks.roles``).
``tests/aws/test_permissions.py`` compares it with the modules' source, and fails for a missing call
or an unused row.
"""

from enum import StrEnum
from typing import NamedTuple

__all__ = ["CALLS", "LENT", "Calls", "On"]


class On(StrEnum):
    """The kind of resource that an AWS call accesses."""

    ANYTHING = "anything"
    """Calls that do not support resource-level permissions."""
    TASKS = "tasks"
    FUNCTIONS = "functions"
    LOGS = "logs"
    ALARM_QUEUE = "alarm queue"
    """The process's own alarm queue."""
    LEDGER = "ledger"
    STATE = "state"
    EVENT_STREAM = "event stream"
    EVENT_BUS = "event bus"
    PEOPLE = "people"
    OWN_METRICS = "own metrics"
    KNOWLEDGE_NAME = "name of the knowledge base"
    MANAGED_TASKS = "managed tasks"
    """The ``MANAGED_`` values cover only resources that their owner has tagged as managed."""
    MANAGED_SERVICES = "managed services"
    MANAGED_FUNCTIONS = "managed functions"
    MANAGED_GROUPS = "managed groups"
    MANAGED_INSTANCES = "managed instances"
    MANAGED_TEMPLATES = "managed templates"
    FROM_TEMPLATES = "what a launch template names"
    DOCUMENTS = "documents"
    MODELS = "models"
    """The Bedrock values, from here on, cover only what the settings or environment enable."""
    BEHIND_PROFILES = "models behind profiles"
    GUARDRAILS = "guardrails"
    KNOWLEDGE = "knowledge"


class Calls(NamedTuple):
    """The IAM actions that one module needs on one kind of resource."""

    module: str
    by: tuple[str, ...]
    """The swarm components that run the module. Operators use their own credentials."""
    on: On
    actions: tuple[str, ...]


SEERS = ("agent", "engine")
ACTUATOR = ("actuator",)
RUNS = "engine/core/aws/instances.py"
CLOUDWATCH = "engine/telemetry/adapters/cloudwatch_source.py"
MIRROR = "engine/consensus/ledger/dynamodb.py"
PUBLISHER = "engine/consensus/ledger/event_publisher.py"
METRICS = "engine/core/aws/metrics_publisher.py"
KNOWLEDGE_BASE = "engine/llm/knowledge_base.py"
EXECUTOR = "engine/remediation/actuator/aws_executor.py"

CALLS = (
    Calls(
        RUNS,
        (*SEERS, *ACTUATOR),
        On.ANYTHING,
        ("autoscaling:DescribeAutoScalingGroups", "ecs:ListTasks"),
    ),
    # Not limited to tagged tasks: a stopping task loses its tags, which is just when it is queried.
    Calls(RUNS, (*SEERS, *ACTUATOR), On.TASKS, ("ecs:DescribeTasks",)),
    Calls(RUNS, (*SEERS, *ACTUATOR), On.FUNCTIONS, ("lambda:GetAlias",)),
    Calls(
        CLOUDWATCH, SEERS, On.ANYTHING, ("cloudwatch:DescribeAlarms", "cloudwatch:GetMetricData")
    ),
    Calls(CLOUDWATCH, SEERS, On.LOGS, ("logs:FilterLogEvents",)),
    Calls(CLOUDWATCH, SEERS, On.ALARM_QUEUE, ("sqs:DeleteMessage", "sqs:ReceiveMessage")),
    # The head is updated and entries are only ever added. Nothing is deleted.
    Calls(
        MIRROR,
        ("engine",),
        On.LEDGER,
        ("dynamodb:GetItem", "dynamodb:PutItem", "dynamodb:UpdateItem"),
    ),
    Calls(MIRROR, ("operator",), On.LEDGER, ("dynamodb:Query", "dynamodb:Scan")),
    Calls(PUBLISHER, ("engine",), On.EVENT_STREAM, ("kinesis:PutRecords",)),
    Calls(PUBLISHER, ("engine",), On.EVENT_BUS, ("events:PutEvents",)),
    Calls(METRICS, ("engine",), On.OWN_METRICS, ("cloudwatch:PutMetricData",)),
    Calls(METRICS, ("engine",), On.STATE, ("dynamodb:PutItem",)),
    # The LLM worker runs in the engine's task.
    Calls(KNOWLEDGE_BASE, ("engine",), On.KNOWLEDGE_NAME, ("ssm:GetParameter",)),
    Calls(EXECUTOR, ACTUATOR, On.ANYTHING, ("ssm:ListCommands",)),
    Calls(EXECUTOR, ACTUATOR, On.MANAGED_TASKS, ("ecs:StopTask",)),
    Calls(EXECUTOR, ACTUATOR, On.MANAGED_SERVICES, ("ecs:UpdateService",)),
    Calls(EXECUTOR, ACTUATOR, On.MANAGED_FUNCTIONS, ("lambda:UpdateAlias",)),
    Calls(
        EXECUTOR,
        ACTUATOR,
        On.MANAGED_GROUPS,
        (
            "autoscaling:TerminateInstanceInAutoScalingGroup",
            "autoscaling:UpdateAutoScalingGroup",
        ),
    ),
    Calls(EXECUTOR, ACTUATOR, On.MANAGED_INSTANCES, ("ssm:SendCommand",)),
    Calls(EXECUTOR, ACTUATOR, On.DOCUMENTS, ("ssm:SendCommand",)),
)
"""All AWS calls, by the module that makes them."""

LENT = (
    # The operator's own notification command runs in the engine's task.
    Calls("", ("engine",), On.PEOPLE, ("sns:Publish",)),
    # Auto Scaling checks that a caller who sets a launch template may launch its instances.
    Calls("", ACTUATOR, On.MANAGED_TEMPLATES, ("ec2:RunInstances",)),
    Calls("", ACTUATOR, On.FROM_TEMPLATES, ("ec2:RunInstances",)),
    # For the LLM worker. The InvokeModel permission also covers the Converse API.
    Calls("", ("engine",), On.MODELS, ("bedrock:InvokeModel",)),
    Calls("", ("engine",), On.BEHIND_PROFILES, ("bedrock:InvokeModel",)),
    Calls("", ("engine",), On.GUARDRAILS, ("bedrock:ApplyGuardrail",)),
    Calls("", ("engine",), On.KNOWLEDGE, ("bedrock:Retrieve",)),
)
"""Permissions that no call uses by name, or that only some environments need.

Comments give the reasons.
"""
