"""Synthesized roles allow each call of the product, and no write that they should not."""

import json
from dataclasses import replace
from functools import cache
from types import SimpleNamespace
from urllib.parse import urlencode

import msgspec
import pytest
from botocore.serialize import create_serializer

from engine.config.loader import read_settings
from engine.integrations.aws.definition_copies import register_call, tag_call
from engine.integrations.aws.model import MANAGED_TAG
from engine.integrations.aws.operations import FIXES, READS
from engine.integrations.aws.permissions import launch_statements, packed_policies
from engine.integrations.aws.survey import Surveyor
from infra.account_facts import AccountFacts
from infra.app import synthesise
from infra.deploy.connected.grants import MAX_SECRET_CHARS, read_grants
from infra.deploy.connected.selection import select_environment
from infra.deploy.connected.settings import stage_settings
from infra.deploy.journal import DeployRunStore
from lab.aws_account.endpoint import decode_call
from lab.aws_account.permissions.policies import DATA_KEY, listed, read_roles
from lab.aws_account.permissions.proof import evaluate
from lab.aws_account.permissions.reference import facts_of
from tests.deploy.test_connected import SETTINGS
from tests.unit.aws.account import arn, model
from tests.unit.aws.full_account import HANDWRITTEN, FullAccount

TOPIC = arn("sns", "pages")
NOTIFY = f'[notify]\nsns = "{TOPIC}"\npage = "pagerduty"\n[secrets]\nPAGERDUTY_ROUTING_KEY = "secretsmanager:pager"\n'
OTHER_READS = {
    "apigateway:GetResources": {"restApiId": "a1b2", "embed": ["methods"]},
    "apigatewayv2:GetApiMappings": {"DomainName": "api.shop.test"},
    "apigatewayv2:GetDomainNames": {},
    "apigatewayv2:GetIntegrations": {"ApiId": "a1b2"},
    "apigatewayv2:GetRoutes": {"ApiId": "a1b2"},
    "autoscaling:DescribeScalingActivities": {"AutoScalingGroupName": "reports"},
    "cloudtrail:LookupEvents": {},
    "dynamodb:DescribeTable": {"TableName": "carts"},
    "ec2:DescribeRouteTables": {},
    "ec2:DescribeSubnets": {},
    "elasticache:DescribeReplicationGroups": {},
    "iam:GetRolePolicy": {"RoleName": "orders", "PolicyName": "carts"},
    "rds:DescribeEvents": {},
    "route53:ListResourceRecordSets": {"HostedZoneId": "Z1"},
    "secretsmanager:DescribeSecret": {"SecretId": "pager"},
    "sts:GetCallerIdentity": {},
}
"""The reads that the survey of the account does not make."""
ROLLBACK = (
    "ecs:UpdateService",
    {"cluster": "shop", "service": "orders", "taskDefinition": "orders:1"},
)
both = pytest.mark.parametrize("name", ["small", "dev"])


@pytest.fixture(scope="module")
def roles_of(tmp_path_factory):
    @cache
    def synthesized(name, *, read_only=False, handwritten=False):
        account, directory = FullAccount(), tmp_path_factory.mktemp(name)
        (file := directory / "shop.toml").write_text(SETTINGS + HANDWRITTEN * handwritten + NOTIFY)
        environment = select_environment(DeployRunStore(directory, name), file)
        environment = replace(
            environment, staged_settings=stage_settings(file, environment, directory)
        )
        found = (
            [*account.survey().account.resources.values()] if read_only or not handwritten else []
        )
        cloud = SimpleNamespace(client=account.client, session=account)
        grants = read_grants(
            read_settings(environment.settings_file)[0], found, cloud, read_only=read_only
        )
        return read_roles(
            synthesise(
                replace(environment, facts=AccountFacts(grants=grants)),
                "0123abcd",
                directory / "out",
            )
        )

    return synthesized


def received(process, operation, parameters):
    """Return the call as the account's endpoint records it from botocore's request."""
    service = model(operation).service_model
    sent = create_serializer(service.resolved_protocol).serialize_to_request(
        parameters, model(operation)
    )
    headers = {name.lower(): it for name, it in sent["headers"].items()} | {
        "authorization": f"key/20270101/eu-west-1/{service.signing_name}/aws4_request",
        "user-agent": f"Boto3/1 incident-commander process/{process}",
    }
    body = urlencode(sent["body"]).encode() if isinstance(sent["body"], dict) else sent["body"]
    return decode_call(
        sent["method"], f"{sent['url_path']}?{urlencode(sent['query_string'])}", headers, body
    )


def denied(roles, process, calls, account=None):
    return evaluate(
        roles,
        [received(process, *it) for it in calls],
        "111122223333",
        (account or FullAccount()).respond,
    )


def fixes():
    account = FullAccount()
    account.definition_tags = [{"key": "team", "value": "shop"}]
    calls = [
        register_call(account.respond("ecs:DescribeTaskDefinition", {})),
        tag_call("orders:1", arn("ecs", "task-definition/orders:3")),
    ]
    for concurrency in ({}, {"ReservedConcurrentExecutions": 5}):
        account.concurrency = concurrency
        for resource in account.survey().account.resources.values():
            calls += (call for it in resource.settings if it.is_restorable for call in it.calls)
    return [
        *map(msgspec.structs.astuple, calls),
        ("ecs:StopTask", {"cluster": "shop", "task": "t0"}),
    ]


@both
@pytest.mark.parametrize("process", ["agent", "actuator"])
def test_every_read_is_allowed(roles_of, name, process):
    account = FullAccount()
    account.crash_loop()
    account.survey(Surveyor(compares_roles=True))
    calls = [*account.requests, *OTHER_READS.items()]

    assert {it for it, _ in calls} == set(READS)
    assert denied(roles_of(name), process, calls) == []


@both
def test_every_fix_is_allowed(roles_of, name):
    assert {it for it, _ in fixes()} == FIXES
    assert denied(roles_of(name), "actuator", fixes()) == []


@both
def test_the_engine_reports_and_pages_through_encrypted_resources(roles_of, name):
    calls = [
        ("sns:Publish", {"TopicArn": TOPIC, "Message": "down"}),
        ("sns:ListSubscriptionsByTopic", {"TopicArn": TOPIC}),
        ("sns:Publish", {"TopicArn": arn("sns", f"ic-{name}-people"), "Message": "down"}),
        ("secretsmanager:GetSecretValue", {"SecretId": "pager"}),
        ("dynamodb:PutItem", {"TableName": f"ic-{name}-state", "Item": {}}),
        ("cloudwatch:PutMetricData", {"Namespace": "IncidentCommander"}),
    ]

    assert denied(roles_of(name), "notifier", calls) == []
    assert {it.operation for it in denied(roles_of("dev"), "agent", calls)} == dict(calls).keys()


def test_small_has_no_rights_on_the_ledger_table_and_the_streams(roles_of):
    update = {"TableName": "ic-dev-ledger", "Key": {}, "UpdateExpression": "SET a = b"}
    calls = [
        ("dynamodb:TransactWriteItems", {"TransactItems": [{"Update": update}]}),
        (
            "kinesis:PutRecords",
            {"StreamName": "ic-dev-events", "Records": [{"Data": "1", "PartitionKey": "a"}]},
        ),
    ]
    same = json.loads(json.dumps(calls).replace("-dev-", "-small-"))

    assert denied(roles_of("dev"), "engine", calls) == []
    assert len(denied(roles_of("small"), "engine", same)) == len(calls)


@pytest.mark.parametrize(
    ("action", "operations"),
    [
        (
            "iam:PassRole",
            {
                "ecs:UpdateService",
                "ecs:RegisterTaskDefinition",
                "autoscaling:UpdateAutoScalingGroup",
            },
        ),
        ("ec2:RunInstances", {"autoscaling:UpdateAutoScalingGroup"}),
        ("ec2:CreateTags", {"autoscaling:UpdateAutoScalingGroup"}),
        ("ssm:GetParameters", {"autoscaling:UpdateAutoScalingGroup"}),
    ],
)
def test_a_missing_dependent_action_is_found(roles_of, action, operations):
    roles = {
        name: [it for it in own if it["Action"] != action] for name, own in roles_of("dev").items()
    }

    assert {it.operation for it in denied(roles, "actuator", fixes())} == operations


def test_an_unmonitored_resource_cannot_be_fixed(roles_of):
    account = FullAccount()
    account.mapping["FunctionArn"] += "2"
    calls = [
        ("ecs:UpdateService", {"cluster": "shop", "service": "orders2"}),
        ("lambda:UpdateEventSourceMapping", {"UUID": account.mapping["UUID"]}),
    ]

    assert len(denied(roles_of("small"), "actuator", calls, account)) == len(calls)


def test_a_handwritten_service_is_rolled_back_only_with_its_tag(roles_of):
    roles, account = roles_of("small", handwritten=True), FullAccount()
    account.tags = [{"Key": MANAGED_TAG, "Value": "small"}]

    stacks = [
        ("cloudformation:ListStacks", {}),
        ("cloudformation:ListStackResources", {"StackName": "shop"}),
    ]

    assert denied(roles, "actuator", [*stacks, ROLLBACK], account) == []
    assert len(denied(roles, "actuator", [ROLLBACK])) == 1


@pytest.mark.parametrize(
    ("process", "call", "more"),
    [
        ("other", ROLLBACK, {}),
        ("actuator", ("ecs:DeleteCluster", {"cluster": "shop"}), {}),
        ("actuator", ROLLBACK, {"NotResource": "x"}),
        ("actuator", ROLLBACK, {"Condition": {"Null": {"aws:ResourceTag/a": "true"}}}),
        ("actuator", ROLLBACK, {"Condition": {"StringEquals": {"aws:SourceVpc": "vpc-1"}}}),
    ],
)
def test_what_the_evaluator_does_not_know_is_denied(process, call, more):
    roles = {"ic-small-engine": [{"Effect": "Allow", "Action": "*", "Resource": "*", **more}]}

    (found,) = denied(roles, process, [call])

    assert found.reason.startswith("cannot evaluate")


def foreign_writes(statements, name):
    """Return the allowed writes to anything but the deployment and the topic for pages."""
    own = (f"ic-{name}-", f"/incident-commander/{name}/", DATA_KEY, TOPIC)
    return {
        action
        for it in statements
        for action in listed(it["Action"])
        for resource in listed(it["Resource"])
        if facts_of(action).is_write and not any(text in resource for text in own)
    } - {"cloudwatch:PutMetricData", "kms:Decrypt", "kms:GenerateDataKey"}


@both
def test_no_role_of_a_read_only_deployment_allows_a_write(roles_of, name):
    roles = roles_of(name, read_only=True, handwritten=True)

    assert not any(foreign_writes(it, name) for it in roles.values())
    assert {it.operation for it in denied(roles, "actuator", fixes())} == FIXES


def test_only_the_actuator_may_write(roles_of):
    assert [name for name, it in roles_of("dev").items() if foreign_writes(it, "dev")] == [
        "ic-dev-actuator"
    ]


def test_the_policies_fit_the_quotas_of_iam(roles_of):
    statements = [
        it for n in range(40) for it in launch_statements(arn("ec2", f"launch-template/lt-{n}"), "")
    ]
    policies = packed_policies(statements)

    assert all(len(msgspec.json.encode(it)) <= 6_144 for it in policies)
    assert all(any(it in each["Statement"] for each in policies) for it in statements)
    assert (
        len(msgspec.json.encode(roles_of("small", handwritten=True)["ic-small-engine"]))
        + MAX_SECRET_CHARS
        < 10_240
    )
