"""The table of AWS calls that the swarm makes, by module, component and target resource.

The IAM roles are generated from this table (``infra.stacks.roles``).
``tests/aws/test_permissions.py`` compares it with the modules' source, and fails for a missing call
or an unused row.
"""

from enum import StrEnum
from typing import NamedTuple


class AwsResourceScope(StrEnum):
    """The kind of resource that an AWS call accesses."""

    ANYTHING = "anything"
    """Calls that do not support resource-level permissions."""
    TASKS = "tasks"
    FUNCTIONS = "functions"
    LOGS = "logs"
    STACKS = "stacks"
    ALARM_QUEUE = "alarm queue"
    """The process's own alarm queue."""
    LEDGER = "ledger"
    STATE = "state"
    EVENT_STREAM = "event stream"
    EVENT_BUS = "event bus"
    PEOPLE = "people"
    SECRETS = "secrets"
    """The references in ``[secrets]``, whose statements ``infra.secret_access`` writes."""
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
    HARNESS = "harness"
    HARNESS_NAME = "name of the harness"


class AwsCallGroup(NamedTuple):
    """The IAM actions that one module needs on one kind of resource."""

    module: str
    by: tuple[str, ...]
    """The swarm components that run the module. Operators use their own credentials."""
    on: AwsResourceScope
    actions: tuple[str, ...]


OBSERVING_COMPONENTS = ("agent", "engine")
ACTUATOR = ("actuator",)
RUNS = "engine/core/aws/instances.py"
CLOUDWATCH = "engine/observe/telemetry/adapters/cloudwatch_source.py"
MIRROR = "engine/consensus/ledger/dynamodb.py"
PUBLISHER = "engine/consensus/ledger/event_publisher.py"
METRICS = "engine/core/aws/metrics_publisher.py"
KNOWLEDGE_BASE = "engine/llm/knowledge_base.py"
HARNESS = "engine/llm/harness_model.py"
HARNESS_ACTIONS = ("bedrock-agentcore:InvokeAgentRuntime", "bedrock-agentcore:InvokeHarness")
"""``InvokeHarness`` needs both. Neither allows running commands in a session."""
EXECUTOR = "engine/remediation/actuator/aws_executor.py"

CALLS = (
    AwsCallGroup(
        RUNS,
        (*OBSERVING_COMPONENTS, *ACTUATOR),
        AwsResourceScope.ANYTHING,
        ("autoscaling:DescribeAutoScalingGroups", "ecs:ListTasks"),
    ),
    # Not limited to tagged tasks: a stopping task loses its tags, which is just when it is queried.
    AwsCallGroup(
        RUNS, (*OBSERVING_COMPONENTS, *ACTUATOR), AwsResourceScope.TASKS, ("ecs:DescribeTasks",)
    ),
    AwsCallGroup(
        RUNS, (*OBSERVING_COMPONENTS, *ACTUATOR), AwsResourceScope.FUNCTIONS, ("lambda:GetAlias",)
    ),
    AwsCallGroup(
        CLOUDWATCH,
        OBSERVING_COMPONENTS,
        AwsResourceScope.ANYTHING,
        ("cloudwatch:DescribeAlarms", "cloudwatch:GetMetricData"),
    ),
    AwsCallGroup(
        CLOUDWATCH, OBSERVING_COMPONENTS, AwsResourceScope.LOGS, ("logs:FilterLogEvents",)
    ),
    AwsCallGroup(
        CLOUDWATCH,
        OBSERVING_COMPONENTS,
        AwsResourceScope.ALARM_QUEUE,
        ("sqs:DeleteMessage", "sqs:ReceiveMessage"),
    ),
    # The head is updated and entries are only ever added. Nothing is deleted.
    AwsCallGroup(
        MIRROR,
        ("engine",),
        AwsResourceScope.LEDGER,
        ("dynamodb:GetItem", "dynamodb:PutItem", "dynamodb:UpdateItem"),
    ),
    AwsCallGroup(
        MIRROR, ("operator",), AwsResourceScope.LEDGER, ("dynamodb:Query", "dynamodb:Scan")
    ),
    AwsCallGroup(PUBLISHER, ("engine",), AwsResourceScope.EVENT_STREAM, ("kinesis:PutRecords",)),
    AwsCallGroup(PUBLISHER, ("engine",), AwsResourceScope.EVENT_BUS, ("events:PutEvents",)),
    AwsCallGroup(METRICS, ("engine",), AwsResourceScope.OWN_METRICS, ("cloudwatch:PutMetricData",)),
    AwsCallGroup(METRICS, ("engine",), AwsResourceScope.STATE, ("dynamodb:PutItem",)),
    AwsCallGroup(
        "engine/outputs/notify/channels/sns.py",
        ("engine",),
        AwsResourceScope.PEOPLE,
        ("sns:Publish", "sns:ListSubscriptionsByTopic"),
    ),
    AwsCallGroup(
        "engine/core/aws/secret_store.py",
        (*OBSERVING_COMPONENTS, *ACTUATOR),
        AwsResourceScope.SECRETS,
        ("secretsmanager:GetSecretValue", "ssm:GetParameter"),
    ),
    # The LLM worker runs in the engine's task.
    AwsCallGroup(
        KNOWLEDGE_BASE, ("engine",), AwsResourceScope.KNOWLEDGE_NAME, ("ssm:GetParameter",)
    ),
    AwsCallGroup(HARNESS, ("engine",), AwsResourceScope.HARNESS_NAME, ("ssm:GetParameter",)),
    AwsCallGroup(
        EXECUTOR,
        ACTUATOR,
        AwsResourceScope.ANYTHING,
        ("cloudformation:ListStacks", "ssm:ListCommands"),
    ),
    AwsCallGroup(
        EXECUTOR, ACTUATOR, AwsResourceScope.STACKS, ("cloudformation:ListStackResources",)
    ),
    AwsCallGroup(EXECUTOR, ACTUATOR, AwsResourceScope.MANAGED_TASKS, ("ecs:StopTask",)),
    AwsCallGroup(
        EXECUTOR,
        ACTUATOR,
        AwsResourceScope.MANAGED_SERVICES,
        ("ecs:DescribeServices", "ecs:UpdateService"),
    ),
    AwsCallGroup(EXECUTOR, ACTUATOR, AwsResourceScope.MANAGED_FUNCTIONS, ("lambda:UpdateAlias",)),
    AwsCallGroup(
        EXECUTOR,
        ACTUATOR,
        AwsResourceScope.MANAGED_GROUPS,
        (
            "autoscaling:TerminateInstanceInAutoScalingGroup",
            "autoscaling:UpdateAutoScalingGroup",
        ),
    ),
    AwsCallGroup(EXECUTOR, ACTUATOR, AwsResourceScope.MANAGED_INSTANCES, ("ssm:SendCommand",)),
    AwsCallGroup(EXECUTOR, ACTUATOR, AwsResourceScope.DOCUMENTS, ("ssm:SendCommand",)),
)
"""All AWS calls, by the module that makes them."""

INDIRECT_CALLS = (
    # Auto Scaling checks that a caller who sets a launch template may launch its instances.
    AwsCallGroup("", ACTUATOR, AwsResourceScope.MANAGED_TEMPLATES, ("ec2:RunInstances",)),
    AwsCallGroup("", ACTUATOR, AwsResourceScope.FROM_TEMPLATES, ("ec2:RunInstances",)),
    # For the LLM worker. The InvokeModel permission also covers the Converse API.
    AwsCallGroup("", ("engine",), AwsResourceScope.MODELS, ("bedrock:InvokeModel",)),
    AwsCallGroup("", ("engine",), AwsResourceScope.BEHIND_PROFILES, ("bedrock:InvokeModel",)),
    AwsCallGroup("", ("engine",), AwsResourceScope.GUARDRAILS, ("bedrock:ApplyGuardrail",)),
    AwsCallGroup("", ("engine",), AwsResourceScope.KNOWLEDGE, ("bedrock:Retrieve",)),
    AwsCallGroup("", ("engine",), AwsResourceScope.HARNESS, HARNESS_ACTIONS),
)
"""Permissions that no call uses by name, or that only some environments need.

Comments give the reasons.
"""
