"""Maps each resource kind in the table of AWS calls to its ARNs and IAM conditions."""

from collections.abc import Mapping
from typing import NamedTuple

from engine.core.aws.metrics_publisher import NAMESPACE
from infra.llm_access import access_to
from infra.names import Names
from infra.stacks.calls import On

__all__ = ["MANAGED_TAG", "Touched", "touched"]

MANAGED_TAG = "incident-commander:managed"
"""The actuator may act only on resources that have this tag, with the environment's name as its value."""


class Touched(NamedTuple):
    """The resources and conditions to which a permission applies."""

    resources: list[str]
    why: str = ""
    """The reason for a wildcard in ``resources``. Empty if there is no wildcard."""
    when: Mapping[str, object] | None = None


def touched(names: Names, part: str) -> dict[On, Touched]:
    """Return the scope of each resource kind for the swarm component ``part``."""
    return {**_own(names, part), **_looked_at(names), **_managed(names), **_models(names)}


def _own(names: Names, part: str) -> dict[On, Touched]:
    """Return the scopes for the environment's own resources."""
    queue = (
        Touched([names.arn("sqs", names.alarm_queue("engine"))])
        if part == "engine"
        else Touched(
            [names.arn("sqs", names.alarm_queue("*"))],
            "Each agent has a queue of its own, named after it",
        )
    )
    return {
        On.ALARM_QUEUE: queue,
        On.LEDGER: Touched([names.arn("dynamodb", f"table/{names.ledger_table}")]),
        On.STATE: Touched([names.arn("dynamodb", f"table/{names.state_table}")]),
        On.EVENT_STREAM: Touched([names.arn("kinesis", f"stream/{names.event_stream}")]),
        On.EVENT_BUS: Touched([names.arn("events", f"event-bus/{names.event_bus}")]),
        On.KNOWLEDGE_NAME: Touched([names.arn("ssm", f"parameter{names.knowledge_base}")]),
        On.PEOPLE: Touched([names.arn("sns", names.people_topic)]),
        On.OWN_METRICS: Touched(
            ["*"],
            "Metrics know no resource; the condition keeps it to our namespace",
            {"StringEquals": {"cloudwatch:namespace": NAMESPACE}},
        ),
        On.DOCUMENTS: Touched(
            [names.arn("ssm", f"document/{names.of('*')}")],
            "Documents of this environment: their names begin with its prefix",
        ),
    }


def _looked_at(names: Names) -> dict[On, Touched]:
    """Return the scopes for read-only access to the monitored fleet."""
    why = "It only looks, at whatever fleet it looks after"
    return {
        On.ANYTHING: Touched(
            ["*"], "These reads know no resource (service authorization reference)"
        ),
        On.TASKS: Touched([names.arn("ecs", "task/*")], why),
        On.FUNCTIONS: Touched([names.arn("lambda", "function:*")], why),
        On.LOGS: Touched([names.arn("logs", "log-group:*")], why),
    }


def _managed(names: Names) -> dict[On, Touched]:
    """Return the scopes for remediation actions on the monitored fleet."""
    ours = {"StringEquals": {f"aws:ResourceTag/{MANAGED_TAG}": names.environment.name}}
    why = "What its owner tagged as managed, by the condition; its name is the fleet's business"
    described = ("instance", "key-pair", "network-interface", "security-group", "subnet", "volume")
    return {
        **{
            word: Touched([names.arn(service, resource)], why, ours)
            for word, service, resource in (
                (On.MANAGED_TASKS, "ecs", "task/*"),
                (On.MANAGED_SERVICES, "ecs", "service/*"),
                (On.MANAGED_FUNCTIONS, "lambda", "function:*"),
                (
                    On.MANAGED_GROUPS,
                    "autoscaling",
                    "autoScalingGroup:*:autoScalingGroupName/*",
                ),
                (On.MANAGED_INSTANCES, "ec2", "instance/*"),
                (On.MANAGED_TEMPLATES, "ec2", "launch-template/*"),
            )
        },
        On.FROM_TEMPLATES: Touched(
            [
                *(names.arn("ec2", f"{thing}/*") for thing in described),
                f"arn:aws:ec2:{names.environment.region}::image/*",
            ],
            "Only as a launch template says it, by the condition",
            {"Bool": {"ec2:IsLaunchTemplateResource": "true"}},
        ),
    }


def _models(names: Names) -> dict[On, Touched]:
    """Return the scopes for the LLM worker's Bedrock calls, or none if it does not use Bedrock."""
    place = names.environment
    scribe = place.scribe
    if scribe is None or not scribe.bedrock:
        return {}
    models = (*scribe.on_bedrock(place.region), scribe.embedding)
    access = access_to(filter(None, models), place)
    found = {On.MODELS: Touched(list(access.called))}
    if access.behind:
        found[On.BEHIND_PROFILES] = Touched(
            list(access.behind),
            "A profile may answer from any region of its geography, and only calls through it are let in",
            {"StringLike": {"bedrock:InferenceProfileArn": list(access.profiles)}},
        )
    if scribe.guardrail or place.owner.guardrail:
        found[On.GUARDRAILS] = _named(
            names, "guardrail", scribe.guardrail.rpartition(":")[0], "it only ever takes away"
        )
    if scribe.knowledge_base or place.owner.knowledge_base:
        found[On.KNOWLEDGE] = _named(
            names, "knowledge-base", scribe.knowledge_base, "it only reads"
        )
    return found


def _named(names: Names, kind: str, name: str, harmless: str) -> Touched:
    """Return the scope for a Bedrock resource by its ID or ARN.

    Without an ID the scope is a wildcard, because Bedrock assigns the ID at creation.
    """
    if name.startswith("arn:"):
        return Touched([name])
    why = "" if name else f"Bedrock gives the id when it is made, and {harmless}"
    return Touched([names.arn("bedrock", f"{kind}/{name or '*'}")], why)
