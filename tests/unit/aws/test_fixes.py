"""An undo runs only the recorded calls, and only while nobody else is at work."""

import json
from types import SimpleNamespace

import pytest
from botocore.validate import validate_parameters
from msgspec.structs import replace

from engine.integrations.aws.client import RegionClient
from engine.integrations.aws.definition_copies import register_call
from engine.integrations.aws.model import IGNORE_TAG
from engine.integrations.aws.operations import FIXES, Call, iam_action
from engine.integrations.aws.parts import part_of
from engine.integrations.aws.permissions import fix_policies, fix_policy, read_policy
from engine.integrations.aws.restorer import RESTORER
from engine.integrations.aws.scope import AwsConfig
from engine.observe.changes.observer import PartsReading
from engine.observe.changes.tracker import ChangeTracker
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from tests.unit.aws.account import ORDERS, REGION, THUMBS, arn, model


def part(account, name="Task definition"):
    resource = account.survey().account.resources[ORDERS]
    return resource.setting(name) and part_of(
        "orders", resource, resource.setting(name), REGION, ""
    )


@pytest.fixture
def undo(connected):
    """Begin a crash loop, and return the function that undoes its release."""
    saved = part(connected)
    connected.crash_loop()
    change = PartChange(saved=saved, current=part(connected))
    restorer = RESTORER({"orders": AwsConfig(REGION.name).binding(ORDERS)})
    return lambda: restorer.restore("orders", [change], SimpleNamespace(begin=lambda: None))


async def test_a_crash_loop_is_rolled_back(connected, undo):
    assert await undo() == ""
    assert connected.writes == [
        (
            "ecs:UpdateService",
            {"cluster": "shop", "service": "orders", "taskDefinition": "orders:1"},
        )
    ]


async def test_a_deregistered_definition_is_restored_as_a_whole_copy(connected, undo):
    connected.definition_status = "INACTIVE"
    assert await undo() == ""
    (_, copy), _, (_, update) = connected.writes
    assert copy["containerDefinitions"][0]["command"] == ["serve"]
    assert update["taskDefinition"] == "orders:3"
    assert part(connected).version == "orders:3 (copy of orders:1)"
    allowed = actions(fix_policy(connected.survey().account.resources.values()))
    assert {it for it, _ in connected.writes} <= allowed
    connected.deploy(4, minutes=0)
    assert part(connected).version == "orders:4"


def test_a_copy_has_only_fields_that_can_be_registered():
    fields = model("ecs:DescribeTaskDefinition").output_shape.members["taskDefinition"].members
    call = register_call({"taskDefinition": fields})
    assert {*call.parameters, "tags"} == set(model(call.operation).input_shape.members)


def circuit_breaker(account):
    account.service["deploymentConfiguration"] = {
        "deploymentCircuitBreaker": {"enable": True, "rollback": True}
    }


def stack_update(account):
    account.cloudformation.stacks["shop"]["StackStatus"] = "UPDATE_IN_PROGRESS"


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (circuit_breaker, "deployment"),
        (lambda it: it.tags.append({"Key": IGNORE_TAG, "Value": "true"}), IGNORE_TAG),
        (
            lambda it: it.errors.update({"resourcegroupstaggingapi:GetResources": "Throttling"}),
            "cannot be read",
        ),
        (lambda it: setattr(it, "definition_status", "DELETE_IN_PROGRESS"), "orders:1 was deleted"),
        (stack_update, "CloudFormation is changing"),
        (
            lambda it: it.errors.update({"cloudformation:ListStacks": "AccessDenied"}),
            "ListStacks",
        ),
        (lambda it: it.deploy(3, minutes=0, running=0), "deployment"),
        (lambda it: it.deploy(3, minutes=0), "somebody changed"),
        (lambda it: it.errors.update({"ecs:ListTasks": "AccessDenied"}), "cannot be read"),
        (lambda it: it.errors.update({"ecs:UpdateService": "AccessDenied"}), "ecs:UpdateService"),
    ],
)
async def test_an_undo_is_refused(connected, undo, event, reason):
    event(connected)

    with pytest.raises(ActionRefusedError, match=reason):
        await undo()

    assert not connected.writes


@pytest.mark.parametrize(
    ("fields", "is_harmless"),
    [
        ({"memory": 64, "stopTimeout": 5}, True),
        ({"user": "1000"}, False),
        ({"mountPoints": [{"sourceVolume": "files", "containerPath": "/f"}]}, False),
    ],
)
def test_a_containers_field_needs_approval_unless_it_is_known_as_harmless(
    account, fields, is_harmless
):
    saved = part(account)
    account.container = fields

    assert (part(account).fingerprints == saved.fingerprints) is is_harmless


@pytest.mark.parametrize(("percent", "stops_first"), [(100, False), (0, True)])
def test_a_service_without_a_healthy_minimum_is_stopped_first(account, percent, stops_first):
    account.service.setdefault("deploymentConfiguration", {})["minimumHealthyPercent"] = percent

    assert account.survey().account.resources[ORDERS].rollout.stops_first is stops_first


def test_a_count_needs_approval_and_is_left_to_an_autoscaler(account):
    assert part(account, "Desired count").replacement_risks
    assert not part(account).replacement_risks

    account.scaled.append(
        {
            "ServiceNamespace": "ecs",
            "ResourceId": "service/shop/orders",
            "ScalableDimension": "ecs:service:DesiredCount",
            "MinCapacity": 0,
            "MaxCapacity": 9,
            "RoleARN": arn("iam", "role/scaling"),
            "CreationTime": account.now,
        }
    )

    assert part(account, "Desired count") is None


def test_the_owning_stack_is_named(account):
    assert "CloudFormation stack shop" in part(account).reminder


def test_the_actuator_cannot_open_a_security_group(connected):
    call = Call("ec2:AuthorizeSecurityGroupIngress", {"GroupId": "sg-db"})

    assert RegionClient(REGION).write(call).code == "NotAFix"
    assert not connected.calls


def test_credentials_of_another_account_read_and_change_nothing(connected):
    client = RegionClient(REGION._replace(account="444455556666"))

    assert client.read("ecs:ListClusters", {}).is_login
    assert "111122223333" in client.write(Call("ecs:StopTask", {"task": "t0"})).message
    assert set(connected.calls) == {"sts:GetCallerIdentity"}


def actions(policy):
    return {action for it in policy["Statement"] for action in it["Action"]}


def test_each_undo_is_a_valid_call_that_only_the_policy_for_fixes_allows(account):
    resources = account.survey().account.resources.values()
    calls = [
        call for each in resources for it in each.settings if it.is_restorable for call in it.calls
    ]

    assert len(calls) == 6
    for it in calls:
        validate_parameters(it.parameters, model(it.operation).input_shape)
        assert it.operation in FIXES
        assert iam_action(it.operation) in actions(fix_policy(resources)) - actions(read_policy())


def test_the_policy_for_reading_reveals_no_secret_message_or_item():
    found = actions(read_policy())

    assert all(
        it.partition(":")[2].startswith(("Describe", "List", "Get", "GET", "Filter", "Lookup"))
        for it in found
    )
    assert found.isdisjoint(
        {"secretsmanager:GetSecretValue", "ssm:GetParameter", "dynamodb:GetItem"}
    )


def test_the_policies_of_many_resources_fit_into_iam(account):
    function = account.survey().account.resources[THUMBS]
    many = [replace(function, arn=f"{function.arn}-{it}") for it in range(200)]
    texts = [json.dumps(it, separators=(",", ":")) for it in fix_policies(many)]
    assert max(map(len, texts)) <= 6_144
    assert all(f'"{it.arn}"' in "".join(texts) for it in many)


def test_the_policies_of_a_balancer_with_many_rules_fit_into_iam(account):
    resource = next(it for it in account.survey().account.resources.values() if it.entries)
    calls = [Call("elbv2:ModifyRule", {"RuleArn": f"{resource.arn}/{it:032}"}) for it in range(100)]
    settings = [replace(resource.settings[0], calls=calls, is_restorable=True)]
    texts = [
        json.dumps(it, separators=(",", ":"))
        for it in fix_policies([replace(resource, settings=settings)])
    ]
    assert max(map(len, texts)) <= 6_144
    assert all(it.parameters["RuleArn"] in "".join(texts) for it in calls)


def test_a_service_of_codedeploy_gets_no_right_to_run_other_code(account):
    account.service["deploymentController"] = {"type": "CODE_DEPLOY"}
    found = actions(fix_policy([account.survey().account.resources[ORDERS]]))
    assert found.isdisjoint({"iam:PassRole", "ecs:RegisterTaskDefinition"})


async def test_a_copy_that_stays_behind_is_reported(connected, undo):
    connected.definition_status, connected.errors = (
        "INACTIVE",
        {"ecs:UpdateService": "AccessDenied"},
    )
    assert "stays registered" in await undo()


@pytest.mark.parametrize(("revision", "author"), [(1, "Incident Commander"), (3, "")])
def test_only_the_return_to_a_known_version_counts_as_the_undo(account, revision, author):
    tracker = ChangeTracker(b"key", str)
    for number, reverting in ((1, ()), (2, ()), (revision, ("orders",))):
        account.sleep(600)
        account.deploy(number, minutes=0)
        tracker.update(
            {"aws": PartsReading(parts=(part(account),))}, account.reader().now_ms, reverting
        )
    assert [it.author for it in tracker.output.changes] == ["", author]
