"""Reads what the stacks must know about the account. Every call only reads."""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from engine.config.loader import EngineSettings, read_settings
from engine.core.codec import Malformed
from engine.integrations.aws.binding import AwsResource, by_region
from engine.integrations.aws.cost import CLOUDWATCH_USD, MONTH_S, monthly_usd
from engine.integrations.aws.find import discover
from engine.integrations.aws.model import STORES
from engine.integrations.aws.survey import Survey
from engine.outputs.notify.settings import NotifierProcessConfig
from infra.account_facts import AccountFacts, PlanNote
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.connected.databases import database_rules
from infra.deploy.connected.grants import is_read_only, read_grants
from infra.deploy.connected.network import list_in_vpc, read_groups, read_network
from infra.deploy.connected.security_groups import endpoint_notes
from infra.deploy.connected.settings import stage_settings
from infra.environments import Environment
from infra.names import ResourceNames
from infra.stacks.account_wide import should_create_log_role

_PERMISSION_SOURCES = (
    *("ec2:DescribeLaunchTemplateVersions", "ecs:DescribeTaskDefinition", "elbv2:DescribeRules"),
    *("lambda:ListEventSourceMappings", "resourcegroupstaggingapi:GetResources"),
)
"""The calls without which a resource is read, but its rights for fixes are wrong."""


def with_staged_settings(
    environment: Environment, cloud: AwsAccountClient, parent: Path
) -> Environment:
    """Return the environment with a copy of the user's settings below ``parent``, if it has any."""
    if environment.user_settings is None:
        return environment
    owner = environment.owner
    if not (environment.is_single_task or environment.emulated):
        owner = msgspec.structs.replace(
            owner, api_log_role=should_create_log_role(environment, cloud.client)
        )
    staged = stage_settings(environment.user_settings, environment, parent)
    return replace(environment, owner=owner, staged_settings=staged)


def with_account_facts(
    environment: Environment, cloud: AwsAccountClient, progress: Callable[[str], None]
) -> Environment:
    """Return the environment with its network, permissions and notes.

    Raises:
        Malformed: The settings do not fit the account, or a part of it cannot be read.
    """
    settings, fleet, rules = read_settings(environment.settings_file)
    network = read_network(environment, settings.deploy, cloud)
    bound = by_region(
        {name: it for name, it in settings.resources.items() if isinstance(it, AwsResource)}
    )
    surveys = [discover(it, progress, bound.get(it.location, {})).survey for it in settings.aws]
    resources = [it for survey in surveys for _, it in sorted(survey.account.resources.items())]
    stores = {
        name: it
        for survey in surveys
        for key, name in bound.get(survey.region, {}).items()
        if key.kind in STORES and (it := survey.account.resources.get(key)) and it.port
    }
    groups = {key: it for survey in surveys for key, it in survey.account.security_groups.items()}
    read_only = is_read_only(settings, fleet, rules)
    if not read_only:
        require_complete(surveys)
    near, swarm = read_groups(ResourceNames(environment), network.vpc, cloud)
    databases, notes = database_rules(
        stores, {**groups, **near}, network, settings.deploy.open_databases, swarm
    )
    endpoints = list_in_vpc(
        cloud.client("ec2"), network.vpc, "describe_vpc_endpoints", "VpcEndpoints"
    )
    notes += endpoint_notes(endpoints, near.values(), network, swarm)
    email = settings.deploy.email or environment.owner.alarm_address
    environment = replace(
        environment, owner=msgspec.structs.replace(environment.owner, alarm_address=email)
    )
    grants = read_grants(settings, resources, cloud, read_only=read_only)
    delivery = (settings.notify, settings.secrets, email, grants.statements.get("engine"))
    facts = AccountFacts(
        network=network,
        databases=databases,
        outbound_ports=tuple(sorted(set(_ports(settings)) - {443})),
        grants=grants,
        paging_topic=_paging_topic(environment, settings),
        polling_usd=round(_polling_usd(settings, surveys), 2),
        notes=(*_notes(environment, settings, read_only=read_only), *notes),
        notify_digest=hashlib.sha256(msgspec.json.encode(delivery)).hexdigest()[:12],
    )
    return replace(environment, facts=facts)


def _paging_topic(environment: Environment, settings: EngineSettings) -> str:
    names, topic = ResourceNames(environment), settings.notify.sns if settings.notify else ""
    is_near = topic.startswith(names.arn("sns", ""))
    return topic if is_near and topic != names.arn("sns", names.people_topic) else ""


def require_complete(surveys: list[Survey]) -> None:
    """Refuse a reading that would silently take away the rights to fix an unread resource."""
    for survey in surveys:
        needed = (
            it
            for it in survey.failures
            if it.operation in _PERMISSION_SOURCES and not it.is_missing
        )
        for failure in filter(None, (*survey.unread.values(), *needed)):
            raise Malformed(
                f"the rights for fixes cannot be derived. {failure.limitation(survey.region).text}"
            )


def _polling_usd(settings: EngineSettings, surveys: list[Survey]) -> float:
    usd = sum(monthly_usd(it.account.resources.values()) for it in surveys)
    if settings.cloudwatch is not None:  # The engine and each agent read these metrics themselves.
        reads = len(settings.cloudwatch.metric) * MONTH_S / settings.cloudwatch.period_s
        usd += CLOUDWATCH_USD * reads * (settings.agents + 1)
    return usd


def _ports(settings: EngineSettings) -> Iterator[int]:
    notify = settings.notify
    has_mail = "mail" in NotifierProcessConfig(notify).channel_names
    for url in (
        *settings.health.values(),
        *(it.url for it in (settings.probe, *settings.prometheus, *settings.mcp.values()) if it),
        *(f"//{it.address}" for it in settings.checks.datastore.values()),
        f"//{notify.smtp.server}" if notify and has_mail else "",
    ):
        with suppress(ValueError):
            parts = urlsplit(url)
            yield parts.port or (80 if parts.scheme == "http" else 443)


def _notes(
    environment: Environment, settings: EngineSettings, *, read_only: bool
) -> Iterator[PlanNote]:
    if read_only:
        yield PlanNote("permission", "The deployment is read-only: its roles cannot run any fix.")
    elif environment.user_settings is not None:
        text = (
            "Stop any other engine for these settings afterwards, or both will fix the same outage."
        )
        yield PlanNote("setting", text, is_warning=True)
    if environment.is_single_task:
        yield PlanNote(
            "permission",
            "All processes share one task and one role, so each can use the others' keys, secrets and rights.",
        )
    if not environment.owner.alarm_address:
        topic = ResourceNames(environment).people_topic
        text = f"Nobody receives the pages and alarms of the topic {topic} until you subscribe. Set email in [deploy], or add --email."
        yield PlanNote("paging", text, is_warning=True)
    if channels := NotifierProcessConfig(settings.notify).channel_names:
        yield PlanNote(
            "paging",
            f"If they are new or changed, these channels get a test page: {', '.join(channels)}.",
        )
