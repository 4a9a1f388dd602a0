"""The CloudFormation stack of a resource decides its scope, its drift warning and when it is fixed."""

import lzma
from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.cli.inspect import command as inspect
from engine.core.codec import Malformed
from engine.integrations.aws.budget import POLLING, BudgetedCalls
from engine.integrations.aws.find import discover
from engine.integrations.aws.model import Key, Kind
from engine.integrations.aws.parts import part_of
from engine.integrations.aws.poller import poller_of
from engine.integrations.aws.resources.owners import read_owners
from engine.integrations.aws.restorer import RESTORER
from engine.integrations.aws.scope import AwsConfig
from engine.integrations.aws.workload_sources import WORKLOAD_SOURCES
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from tests.unit.aws.account import BALANCER, ORDERS, REGION, SECRET, TARGETS, THUMBS, arn, model
from tests.unit.aws.full_account import FullAccount
from tests.unit.aws.test_commands import AWS, run

SHOP, REPORTS = Key(Kind.BALANCER, "shop"), Key(Kind.GROUP, "reports")
ELB, UPDATING = "ElasticLoadBalancingV2", "UPDATE_IN_PROGRESS"
SERVICE = ("ECS::Service", arn("ecs", "service/shop/orders"))
FUNCTION, TABLE = ("Lambda::Function", "thumbs"), ("DynamoDB::Table", "thumbs")
LISTENER = (f"{ELB}::Listener", arn("elasticloadbalancing", "listener/app/shop/1/3"))
RULE = (f"{ELB}::ListenerRule", arn("elasticloadbalancing", "listener-rule/app/shop/1/3/4"))
UNDOS = [
    (SHOP, "Target of rule 4", RULE),
    (SHOP, "Target of rule 4", (f"{ELB}::TargetGroup", TARGETS)),
    (SHOP, "Target of rule 4", (f"{ELB}::LoadBalancer", BALANCER)),
    (SHOP, "Default target of port 80", LISTENER),
    (ORDERS, "Health check of orders", (f"{ELB}::TargetGroup", TARGETS)),
    (ORDERS, "Desired count", ("ECS::Service", arn("ecs", "service/orders"))),
    (THUMBS, "Alias live", FUNCTION),
    (THUMBS, "Alias live", ("Lambda::Alias", arn("lambda", "function:thumbs:live"))),
    (THUMBS, "Mapping 11111111 of jobs", ("Lambda::EventSourceMapping", "1" * 36)),
    (REPORTS, "Launch template", ("AutoScaling::AutoScalingGroup", "reports")),
    (REPORTS, "Launch template", ("EC2::LaunchTemplate", "lt-1")),
]


@pytest.fixture
def account():
    return FullAccount()


def part(account, key, name):
    resource = account.survey().account.resources[key]
    return part_of("service", resource, resource.setting(name), REGION, "")


async def undo(account, key, name):
    saved = part(account, key, name)
    restorer = RESTORER({"service": AwsConfig(REGION.name).binding(key)})
    change = PartChange(saved=saved, current=saved)
    return await restorer.restore("service", [change], SimpleNamespace(begin=lambda: None))


def selected(*stacks):
    return set(discover(AwsConfig(REGION.name, stacks=stacks)).survey.account.resources)


@pytest.mark.parametrize(("key", "setting", "member"), UNDOS)
async def test_no_undo_runs_while_the_stack_of_one_of_its_objects_is_updated(
    connected, key, setting, member
):
    connected.cloudformation.add("data", TABLE)
    connected.cloudformation.add("app", ("SQS::Queue", ""), member, status=UPDATING)

    with pytest.raises(ActionRefusedError, match="changing the stack app"):
        await undo(connected, key, setting)
    assert not connected.writes

    connected.cloudformation.add("app", member)
    assert await undo(connected, key, setting) == ""
    assert connected.writes


@pytest.mark.parametrize(
    ("key", "setting", "member"),
    [
        (THUMBS, "Alias live", TABLE),
        (THUMBS, "Alias live", ("Lambda::Alias", arn("lambda", "function:other:live"))),
        (SHOP, "Default target of port 80", RULE),
        (ORDERS, "Desired count", ("ECS::Service", arn("ecs", "service/staging/orders"))),
        (ORDERS, "Desired count", ("CloudFormation::CustomResource", SERVICE[1])),
    ],
)
async def test_the_update_of_another_object_holds_up_no_undo(connected, key, setting, member):
    connected.cloudformation.add("other", member, status=UPDATING)

    assert await undo(connected, key, setting) == ""


@pytest.mark.parametrize("updated", ["root", "middle"])
async def test_no_undo_runs_while_an_enclosing_stack_is_updated(connected, updated):
    stacks = connected.cloudformation
    stacks.add("root")
    stacks.add("middle", parent="root")
    stacks.add("shop", *[TABLE] * 120, SERVICE, parent="middle")
    stacks.stacks[updated]["StackStatus"] = UPDATING

    with pytest.raises(ActionRefusedError, match=f"changing the stack {updated}"):
        await undo(connected, ORDERS, "Desired count")


async def test_an_undo_is_refused_if_an_updated_stack_cannot_be_read(connected):
    connected.cloudformation.add("other", status=UPDATING)
    connected.errors["cloudformation:ListStackResources"] = "AccessDenied"

    with pytest.raises(ActionRefusedError, match="denied cloudformation:ListStackResources"):
        await undo(connected, ORDERS, "Desired count")


def test_a_stack_in_any_state_but_deleted_has_its_resources(account):
    statuses = model("cloudformation:ListStacks").input_shape.members["StackStatusFilter"]
    unowned = set()
    for status in statuses.member.enum:
        account.cloudformation.add("shop", SERVICE, status=status)
        if not account.survey().account.resources[ORDERS].stack:
            unowned.add(status)

    # A stack in review has only a change set.
    assert unowned == {"DELETE_COMPLETE", "REVIEW_IN_PROGRESS"}


def test_a_scope_has_the_untagged_resources_of_a_stack_and_of_its_nested_stacks(connected):
    cache = {
        "CacheClusterId": "c-001",
        "ReplicationGroupId": "c",
        "CacheClusterStatus": "available",
    }
    connected.responses |= {
        "DescribeCacheClusters": {"CacheClusters": [cache]},
        "ListTables": {"TableNames": ["thumbs"]},
        "DescribeTable": {
            "Table": {"TableArn": arn("dynamodb", "table/thumbs"), "TableStatus": "ACTIVE"}
        },
    }
    stores = (
        TABLE,
        ("SQS::Queue", "https://sqs.test/1/jobs"),
        ("ElastiCache::ReplicationGroup", "c"),
    )
    connected.cloudformation.add("stores", *stores, parent="shop")
    connected.cloudformation.add("images", FUNCTION)
    nested = {Key(Kind.TABLE, "thumbs"), Key(Kind.QUEUE, "jobs"), Key(Kind.CACHE, "c")}

    assert selected("shop") == {ORDERS, *nested}
    assert connected.calls["cloudformation:ListStackResources"] == 2
    assert selected("stores") == nested


@pytest.mark.parametrize("operation", ["ListStacks", "ListStackResources"])
def test_a_scope_whose_stack_cannot_be_read_is_an_error(connected, operation):
    connected.errors[f"cloudformation:{operation}"] = "AccessDenied"

    with pytest.raises(Malformed, match=f"denied cloudformation:{operation}"):
        selected("shop")


@pytest.mark.parametrize("operation", ["", "ListStacks", "ListStackResources"])
@pytest.mark.parametrize("stacks", [(), ("shop",)])
async def test_no_resource_leaves_a_scope_because_its_stack_cannot_be_read(
    connected, stacks, operation
):
    connected.errors[f"cloudformation:{operation}"] = "AccessDenied"
    scope = AwsConfig(REGION.name, stacks=stacks)
    (source,) = WORKLOAD_SOURCES(scope, None)
    poller_of(REGION).include([ORDERS])

    await source.update()

    assert source.is_visible(scope.binding(ORDERS)) is not bool(stacks and operation)


def test_many_stacks_are_read_over_several_polls_with_the_newest_first(account):
    for number in range(100):
        account.cloudformation.add(f"old-{number}")
    account.cloudformation.add("images", FUNCTION, LastUpdatedTime=account.now)
    calls, unread = BudgetedCalls(account.send, account, POLLING), []

    for _ in range(20):
        calls.begin_poll()
        api = account.reader(lambda operation, request, *_: calls.read(operation, request))
        owners = read_owners(api)
        assert (owners.of([THUMBS]), api.failures) == (("images",), [])
        unread.append(len(owners.unread))
        account.sleep(5)

    assert unread[0] > unread[-1] == 0


def test_the_drift_warning_names_the_stack_of_the_changed_object(account):
    account.cloudformation.add("net", (f"{ELB}::LoadBalancer", BALANCER), LISTENER)
    account.cloudformation.add("app", RULE)

    assert "stack app too" in part(account, SHOP, "Target of rule 4").reminder
    assert "stack net too" in part(account, SHOP, "Default target of port 80").reminder
    assert not part(account, THUMBS, "Alias live").reminder


def test_an_inspection_reads_the_stacks_only_for_a_failure(connected, capsys):
    run(inspect, *AWS)
    assert not connected.calls["cloudformation:ListStacks"]

    connected.crash_loop()
    run(inspect, *AWS)
    assert "CloudFormation stack shop" in " ".join(capsys.readouterr().out.split())


def test_a_recording_of_a_stack_replays_without_its_other_resources(connected, capsys):
    other = ("CloudFormation::CustomResource", "maple-walnut")
    connected.cloudformation.add("shop", SERVICE, other, StackStatusReason=f"invalid: {SECRET}")
    connected.crash_loop()
    assert run(inspect, *AWS, "--stack", "shop", "--record", "outage.json.xz") == 2
    recording = lzma.decompress(Path("outage.json.xz").read_bytes()).decode()
    capsys.readouterr()

    assert run(inspect, "--replay", "outage.json.xz") == 2
    assert "CloudFormation stack shop" in " ".join(capsys.readouterr().out.split())
    assert other[1] not in recording
    assert "StackStatusReason" not in recording
