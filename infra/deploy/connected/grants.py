"""Derives the permissions of a deployment from its settings."""

from collections.abc import Iterator, Sequence
from functools import partial

from engine.config.loader import EngineSettings
from engine.consensus.cluster.policy import Rules
from engine.core.aws.bindings import EcsService, SsmDocument
from engine.core.aws.clients import AWS_ERRORS, error_code
from engine.core.codec import Malformed
from engine.core.types import Policy, RiskLevel
from engine.integrations.aws.dependent_permissions import (
    handwritten_statements,
    template_statements,
)
from engine.integrations.aws.model import Kind, Resource
from engine.integrations.aws.operations import Json
from engine.integrations.aws.permissions import (
    fix_policies,
    packed_policies,
    pass_role_statements,
    policy_chars,
)
from engine.observe.fleet.manifest import Manifest
from engine.remediation.resources.bindings import in_cloud, on_aws
from infra.account_facts import Grants, Statement
from infra.deploy.cloud import AwsAccountClient
from infra.environments import LOCAL_ACCOUNT, load_environment
from infra.names import ResourceNames
from infra.secret_access import secret_statements

MAX_MANAGED_POLICIES = 10
"""IAM's default quota for one role."""
MAX_SECRET_CHARS = 4_500
"""What the other rights leave of IAM's 10,240 characters for the inline policies of one role."""


def is_read_only(settings: EngineSettings, fleet: Manifest, rules: Rules) -> bool:
    """Check whether the roles are to get no rights for fixes."""
    if settings.deploy.read_only is not None:
        return settings.deploy.read_only
    modes = {
        *map(rules.automation.mode, RiskLevel),
        *(mode for it in fleet.service for mode in it.modes.values()),
    }
    # The fixes of hand-written resources are permitted by their tag instead.
    return modes == {Policy.OBSERVE} and not on_aws(settings.resources)


def read_grants(
    settings: EngineSettings,
    resources: Sequence[Resource],
    cloud: AwsAccountClient,
    *,
    read_only: bool,
) -> Grants:
    """Return the permissions for monitoring and fixing ``resources``.

    Raises:
        Malformed: The account cannot be read, or the permissions exceed a quota of IAM.
    """
    try:
        policies = [] if read_only else packed_policies(_fix_statements(settings, resources, cloud))
    except AWS_ERRORS as error:
        operation = getattr(error, "operation_name", "a request")
        raise Malformed(
            f"the rights for fixes cannot be derived, because {operation} failed ({error_code(error)}). "
            "Check your AWS permissions, or set read_only = true in [deploy]"
        ) from None
    if len(policies) > MAX_MANAGED_POLICIES:
        raise Malformed(
            f"the fixes need {len(policies)} IAM policies, and a role can have {MAX_MANAGED_POLICIES}. "
            "Narrow the scope, or set read_only = true in [deploy]"
        )
    statements = secret_statements(settings, cloud.client)
    if policy_chars([it for own in statements.values() for it in own]) > MAX_SECRET_CHARS:
        raise Malformed(
            "[secrets] refers to more secrets than fit into an IAM role. Keep several values in one JSON secret"
        )
    if settings.notify is not None and settings.notify.sns:
        statements["engine"] += _topic_statements(settings.notify.sns)
    return Grants(
        reads_account=bool(settings.aws or in_cloud(settings.resources)),
        has_handwritten_resources=bool(settings.cloudwatch or on_aws(settings.resources)),
        is_read_only=read_only,
        fix_policies=tuple(map(dict, policies)),
        statements=statements,
    )


def _fix_statements(
    settings: EngineSettings, resources: Sequence[Resource], cloud: AwsAccountClient
) -> Iterator[Json]:
    fixable = [it for it in resources if not it.is_ignored]
    for policy in fix_policies(fixable):
        yield from policy["Statement"]
    for group in (it for it in fixable if it.key.kind is Kind.GROUP):
        yield from template_statements(
            group, partial(cloud.session.client, region_name=group.arn.split(":")[3])
        )
    sample = ResourceNames(load_environment("local"))
    for it in on_aws(settings.resources).values():
        if isinstance(it, EcsService) and it.cluster == sample.of("watched"):
            # The same deployment creates this service, and CloudFormation names its roles.
            roles = f"arn:aws:iam::{LOCAL_ACCOUNT}:role/{sample.stack('Watched')}-*"
            yield from pass_role_statements([roles], "ecs-tasks")
        elif isinstance(it, SsmDocument):
            arn = f"arn:aws:ssm:{cloud.session.region_name}:*:document/{it.document.rpartition('/')[2]}"
            yield {"Effect": "Allow", "Action": ["ssm:SendCommand"], "Resource": [arn]}
        else:
            yield from handwritten_statements(it, cloud.client)


def _topic_statements(topic: str) -> list[Statement]:
    """Return the rights to publish to a topic, with whichever key its owner encrypts it."""
    _, partition, _, region, account, _ = topic.split(":")
    only = {
        "kms:ViaService": f"sns.{region}.amazonaws.com",
        "kms:EncryptionContext:aws:sns:topicArn": topic,
    }
    return [
        {
            "Effect": "Allow",
            "Action": ["sns:Publish", "sns:ListSubscriptionsByTopic"],
            "Resource": [topic],
        },
        {
            "Effect": "Allow",
            "Action": ["kms:Decrypt", "kms:GenerateDataKey"],
            "Resource": [f"arn:{partition}:kms:{region}:{account}:key/*"],
            "Condition": {"StringEquals": only},
        },
    ]
