"""Derives the permissions of a deployment from its settings."""

from collections.abc import Sequence

from engine.config.loader import EngineSettings
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.policy import Rules
from engine.core.codec import Malformed
from engine.core.types import Policy, RiskLevel
from engine.integrations.aws.model import Resource
from engine.integrations.aws.rights import fix_policies
from engine.remediation.resources.bindings import in_cloud, on_aws
from infra.account_facts import Grants, Statement
from infra.deploy.cloud import AwsAccountClient

MAX_MANAGED_POLICIES = 10
"""IAM's default quota for one role."""


def is_read_only(settings: EngineSettings, fleet: Manifest, rules: Rules) -> bool:
    """Check whether the roles are to get no rights for fixes."""
    if settings.deploy.read_only is not None:
        return settings.deploy.read_only
    modes = {
        *map(rules.automation.mode, RiskLevel),
        *(mode for it in fleet.service for mode in it.may.values()),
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
    """Return the permissions for monitoring and fixing ``resources``."""
    policies = [] if read_only else fix_policies(resources)
    if len(policies) > MAX_MANAGED_POLICIES:
        raise Malformed(
            f"the fixes need {len(policies)} IAM policies, and a role can have {MAX_MANAGED_POLICIES}. "
            "Narrow the scope, or set read_only = true in [deploy]"
        )
    statements: dict[str, list[Statement]] = {}
    if settings.tell is not None and settings.tell.sns:
        publish = {"Effect": "Allow", "Action": ["sns:Publish"], "Resource": [settings.tell.sns]}
        statements.setdefault("engine", []).append(publish)
    return Grants(
        reads_account=bool(settings.aws or in_cloud(settings.resources)),
        has_handwritten_resources=bool(settings.cloudwatch or on_aws(settings.resources)),
        is_read_only=read_only,
        fix_policies=tuple(map(dict, policies)),
        statements=statements,
    )
