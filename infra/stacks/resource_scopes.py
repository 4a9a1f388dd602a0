"""The ARNs and IAM conditions for each kind of resource that the swarm accesses on AWS."""

from collections.abc import Mapping
from typing import NamedTuple

from engine.core.aws.metrics_publisher import NAMESPACE
from engine.integrations.aws.model import MANAGED_TAG
from infra.llm_access import required_model_access
from infra.names import ResourceNames
from infra.stacks.calls import AwsResourceScope

DISCOVERY_REASON = "Read-only access to resources that discovery has yet to find"
_NOT_IN_SINGLE_TASK = frozenset(
    {
        AwsResourceScope.ALARM_QUEUE,
        AwsResourceScope.DOCUMENTS,
        AwsResourceScope.EVENT_BUS,
        AwsResourceScope.EVENT_STREAM,
        AwsResourceScope.KNOWLEDGE_NAME,
        AwsResourceScope.LEDGER,
    }
)


class IamResourceScope(NamedTuple):
    """The resources and conditions to which a permission applies."""

    resources: list[str]
    why: str = ""
    """The reason for a wildcard in ``resources``. Empty if there is no wildcard."""
    when: Mapping[str, object] | None = None


def resource_scopes_for(
    names: ResourceNames, part: str
) -> dict[AwsResourceScope, IamResourceScope]:
    """Return the ARNs and IAM conditions that the given component gets for each kind of resource."""
    grants = names.environment.facts.grants
    found = _environment_scopes(names, part) | _bedrock_scopes(names)
    if grants.has_handwritten_resources:
        found |= _read_scopes(names) | ({} if grants.is_read_only else _managed_scopes(names))
    else:
        del found[AwsResourceScope.ALARM_QUEUE]
    is_small = names.environment.is_single_task
    return {key: it for key, it in found.items() if not (is_small and key in _NOT_IN_SINGLE_TASK)}


def _environment_scopes(
    names: ResourceNames, part: str
) -> dict[AwsResourceScope, IamResourceScope]:
    """Return the ARNs and IAM conditions for the environment's own tables, queues and other resources."""
    queue = (
        IamResourceScope([names.arn("sqs", names.alarm_queue("engine"))])
        if part == "engine"
        else IamResourceScope(
            [names.arn("sqs", names.alarm_queue("*"))],
            "Each agent has its own queue, named after the agent",
        )
    )
    return {
        AwsResourceScope.ALARM_QUEUE: queue,
        AwsResourceScope.LEDGER: IamResourceScope(
            [names.arn("dynamodb", f"table/{names.ledger_table}")]
        ),
        AwsResourceScope.STATE: IamResourceScope(
            [names.arn("dynamodb", f"table/{names.state_table}")]
        ),
        AwsResourceScope.EVENT_STREAM: IamResourceScope(
            [names.arn("kinesis", f"stream/{names.event_stream}")]
        ),
        AwsResourceScope.EVENT_BUS: IamResourceScope(
            [names.arn("events", f"event-bus/{names.event_bus}")]
        ),
        AwsResourceScope.KNOWLEDGE_NAME: IamResourceScope(
            [names.arn("ssm", f"parameter{names.knowledge_base}")]
        ),
        AwsResourceScope.PEOPLE: IamResourceScope([names.arn("sns", names.people_topic)]),
        AwsResourceScope.OWN_METRICS: IamResourceScope(
            ["*"],
            "Metrics do not support resource-level permissions; the condition limits the namespace",
            {"StringEquals": {"cloudwatch:namespace": NAMESPACE}},
        ),
    }


def _read_scopes(names: ResourceNames) -> dict[AwsResourceScope, IamResourceScope]:
    """Return the ARN patterns for read-only access to the monitored services."""
    why = "Read-only access to the monitored services, whose names are not known in advance"
    return {
        AwsResourceScope.ANYTHING: IamResourceScope(
            ["*"],
            "These reads list resources, or read alarms and metrics of any name",
        ),
        AwsResourceScope.TASKS: IamResourceScope([names.arn("ecs", "task/*")], why),
        AwsResourceScope.FUNCTIONS: IamResourceScope([names.arn("lambda", "function:*")], why),
        AwsResourceScope.LOGS: IamResourceScope([names.arn("logs", "log-group:*")], why),
        AwsResourceScope.STACKS: IamResourceScope([names.arn("cloudformation", "stack/*")], why),
    }


def _managed_scopes(names: ResourceNames) -> dict[AwsResourceScope, IamResourceScope]:
    """Return the ARN patterns and IAM conditions for remediation actions on the monitored services."""
    ours = {"StringEquals": {f"aws:ResourceTag/{MANAGED_TAG}": names.environment.name}}
    why = "The condition limits access to resources tagged as managed, which can have any name"
    described = ("instance", "key-pair", "network-interface", "security-group", "subnet", "volume")
    return {
        **{
            word: IamResourceScope([names.arn(service, resource)], why, ours)
            for word, service, resource in (
                (AwsResourceScope.MANAGED_TASKS, "ecs", "task/*"),
                (AwsResourceScope.MANAGED_SERVICES, "ecs", "service/*"),
                (AwsResourceScope.MANAGED_FUNCTIONS, "lambda", "function:*"),
                (
                    AwsResourceScope.MANAGED_GROUPS,
                    "autoscaling",
                    "autoScalingGroup:*:autoScalingGroupName/*",
                ),
                (AwsResourceScope.MANAGED_INSTANCES, "ec2", "instance/*"),
                (AwsResourceScope.MANAGED_TEMPLATES, "ec2", "launch-template/*"),
            )
        },
        AwsResourceScope.DOCUMENTS: IamResourceScope(
            [names.arn("ssm", f"document/{names.of('*')}")],
            "The names of this environment's documents start with its prefix",
        ),
        AwsResourceScope.FROM_TEMPLATES: IamResourceScope(
            [
                *(names.arn("ec2", f"{thing}/*") for thing in described),
                f"arn:aws:ec2:{names.environment.region}::image/*",
            ],
            "The condition limits access to resources that a launch template specifies",
            {"Bool": {"ec2:IsLaunchTemplateResource": "true"}},
        ),
    }


def _bedrock_scopes(names: ResourceNames) -> dict[AwsResourceScope, IamResourceScope]:
    """Return the ARNs and IAM conditions for the LLM's Bedrock calls, or none if Bedrock is not used."""
    environment = names.environment
    llm_config = environment.llm_worker
    if llm_config is None or not llm_config.bedrock:
        return {}
    models = (*llm_config.on_bedrock(environment.region), llm_config.embedding)
    access = required_model_access(filter(None, models), environment)
    found = {AwsResourceScope.MODELS: IamResourceScope(list(access.called))}
    if access.behind:
        found[AwsResourceScope.BEHIND_PROFILES] = IamResourceScope(
            list(access.behind),
            "An inference profile may route to any region of its geography; the "
            "condition allows only calls through the profile",
            {"StringLike": {"bedrock:InferenceProfileArn": list(access.profiles)}},
        )
    if llm_config.guardrail or environment.owner.guardrail or environment.has_harness:
        found[AwsResourceScope.GUARDRAILS] = _bedrock_resource_scope(
            names,
            "guardrail",
            llm_config.guardrail.rpartition(":")[0],
            "a guardrail only filters content",
        )
    if llm_config.knowledge_base or environment.owner.knowledge_base:
        found[AwsResourceScope.KNOWLEDGE] = _bedrock_resource_scope(
            names, "knowledge-base", llm_config.knowledge_base, "the access is read-only"
        )
    if environment.has_harness:
        found[AwsResourceScope.HARNESS] = IamResourceScope(
            [names.harness_arn_pattern], "AgentCore appends a generated ID to the harness's name"
        )
        found[AwsResourceScope.HARNESS_NAME] = IamResourceScope(
            [names.arn("ssm", f"parameter{names.harness_parameter}")]
        )
    elif llm_config.harness.startswith("arn:"):
        found[AwsResourceScope.HARNESS] = IamResourceScope([llm_config.harness])
    return found


def _bedrock_resource_scope(
    names: ResourceNames, kind: str, name: str, harmless: str
) -> IamResourceScope:
    """Return the ARN that an IAM policy must allow for a Bedrock resource, given its ID or ARN.

    Without an ID the ARN is a wildcard, because Bedrock assigns the ID at creation.
    """
    if name.startswith("arn:"):
        return IamResourceScope([name])
    why = "" if name else f"Bedrock generates the ID at creation, and {harmless}"
    return IamResourceScope([names.arn("bedrock", f"{kind}/{name or '*'}")], why)
