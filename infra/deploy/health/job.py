"""Checks that the deployed engine does its job, from the report in its heartbeat."""

import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime

import msgspec

from engine.core.aws.clients import AWS_ERRORS, error_code
from engine.core.aws.deployment_report import REPORT, DeploymentReport
from engine.core.aws.metrics_publisher import HEARTBEAT_INTERVAL_S, HEARTBEAT_KEY
from engine.core.installation import COMMAND
from infra.deploy.health.suite import (
    DeployCheckContext,
    DeployCheckFailed,
    DeployCheckObservation,
    DeployHealthCheck,
)
from infra.deploy.health.tasks import describe_services, desired_counts
from infra.deploy.pause_plan import PauseState, pause_state_of
from infra.deploy.run import DeployCheckVerdict

START_S = 300.0
"""How long all checks together wait. The call budget slows the first poll of a large account."""
NEXT_HEARTBEAT_S, MIN_POLL_S = 2 * HEARTBEAT_INTERVAL_S, 0.5
Judge = Callable[[DeployCheckContext, DeploymentReport], DeployCheckObservation]


class _ChannelFailedError(DeployCheckFailed):
    """A channel has failed its test, as opposed to not having been tested yet."""


def job_checks() -> tuple[DeployHealthCheck, ...]:
    """Return the checks, which share one deadline."""
    deadline_s = time.monotonic() + START_S

    def check(name: str, judge: Judge) -> DeployHealthCheck:
        return DeployHealthCheck(
            name,
            lambda it: _await_verdict(it, judge, deadline_s),
            START_S + 60,
            tries=2,
            begins_first=True,
        )

    return (
        check("monitoring", judge_monitoring),
        check("paging", judge_paging),
        check("settings", judge_settings),
    )


def _await_verdict(
    context: DeployCheckContext, judge: Judge, deadline_s: float
) -> DeployCheckObservation:
    counts = desired_counts(describe_services(context.cloud, context.names.cluster))
    if pause_state_of(counts) is not PauseState.NONE:
        return DeployCheckObservation("the environment is paused", DeployCheckVerdict.PAUSED)
    # The stored heartbeat may be the last one of a task that has stopped.
    earlier, deadline_s = (
        _read_heartbeat(context),
        max(deadline_s, time.monotonic() + NEXT_HEARTBEAT_S),
    )
    while True:
        time.sleep(max(MIN_POLL_S, context.cloud.poll_s))
        try:
            return judge(context, _new_report(context, earlier))
        except DeployCheckFailed as error:
            if isinstance(error, _ChannelFailedError):  # Real pages fail meanwhile too.
                deadline_s = min(deadline_s, time.monotonic() + NEXT_HEARTBEAT_S)
            if time.monotonic() > deadline_s:
                raise


def _read_heartbeat(context: DeployCheckContext) -> dict[str, dict[str, str]]:
    found = context.cloud.client("dynamodb").get_item(
        TableName=context.names.state_table, Key={"key": {"S": HEARTBEAT_KEY}}, ConsistentRead=True
    )
    return dict(found.get("Item", {}))


def _new_report(context: DeployCheckContext, earlier: object) -> DeploymentReport:
    item = _read_heartbeat(context)
    if item == earlier or REPORT not in item or item["build"]["S"] != context.build:
        raise DeployCheckFailed(
            f"the engine of build {context.build} sends no heartbeat. "
            f"Run: aws logs tail {context.names.log_group('swarm')}"
        )
    return msgspec.json.decode(item[REPORT]["S"], type=DeploymentReport)


def _observed(evidence: str, *problems: str) -> DeployCheckObservation:
    verdict = DeployCheckVerdict.DEGRADED if problems else DeployCheckVerdict.OK
    return DeployCheckObservation("; ".join((evidence, *problems)), verdict)


def judge_monitoring(
    _context: DeployCheckContext, report: DeploymentReport
) -> DeployCheckObservation:
    """Require a quorum and a reading of at least half of the resources."""
    if not report.has_quorum:
        raise DeployCheckFailed("the agents have no quorum")
    if not report.services:
        return DeployCheckObservation(
            "the settings name no resource", DeployCheckVerdict.NOT_CHECKED
        )
    evidence = f"the engine has read {report.read} of {report.services} resources"
    problems = (*([f"not read: {', '.join(report.unread)}"] if report.unread else ()), *report.gaps)
    if 2 * report.read < report.services:
        raise DeployCheckFailed("; ".join((evidence, *problems)))
    return _observed(evidence, *problems)


def judge_paging(context: DeployCheckContext, report: DeploymentReport) -> DeployCheckObservation:
    """Require that every channel has accepted a test, and that somebody receives the topic."""
    if not report.channels:
        return _observed("no channel is configured", "add one to [notify]")
    for name in report.channels:
        if name not in report.delivered_ms:
            why = report.undelivered.get(name, "the notifier has reported no result")
            failure = _ChannelFailedError if name in report.undelivered else DeployCheckFailed
            raise failure(f"the test notification to {name} was not delivered: {why}")
    at = datetime.fromtimestamp(min(report.delivered_ms.values()) / 1_000, UTC)
    evidence = f"{', '.join(report.channels)} accepted a test notification on {at:%Y-%m-%d %H:%M}Z"
    return _observed(evidence, *report.notifier_problems, *_subscription_problems(context))


def _subscription_problems(context: DeployCheckContext) -> Iterator[str]:
    listing = context.cloud.client("sns").get_paginator("list_subscriptions_by_topic")
    remedies = {context.output("PeopleTopicArn"): "set email in [deploy]"}
    if paging := context.outputs.get("PagingTopicArn"):
        remedies[paging] = "subscribe to it"
    for arn, remedy in remedies.items():
        name = arn.rpartition(":")[2]
        try:
            pages = listing.paginate(TopicArn=arn)
            found = [it["SubscriptionArn"] for page in pages for it in page["Subscriptions"]]
        except AWS_ERRORS as error:
            yield f"the subscribers of the topic {name} cannot be listed ({error_code(error)})"
            continue
        if not any(it.startswith("arn:") for it in found):
            step = "confirm the subscription in the e-mail from AWS" if found else remedy
            yield f"nobody receives the topic {name} yet, so {step}"


def judge_settings(context: DeployCheckContext, report: DeploymentReport) -> DeployCheckObservation:
    """Report the changes that wait for an operator's signature."""
    if pending := [*filter(None, (report.pending_policy, report.pending_fleet))]:
        return _observed(
            f"not in effect until you run {COMMAND} deploy activate {context.environment.name}",
            *pending,
        )
    return _observed("the deployed services and policy are in effect")
