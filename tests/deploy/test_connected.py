"""How the settings of ``connect --aws`` become the inputs of a deployment."""

import asyncio
import subprocess
import sys

import pytest

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.integrations.aws.model import Key, Kind, Listed, Resource
from engine.server.data_dir import fencing
from infra.account_facts import DatabaseRule
from infra.deploy.connected.databases import database_rules
from infra.deploy.connected.security_groups import (
    admits,
    endpoint_notes,
    groups_referring_to,
    without_deployed_rules,
)
from infra.deploy.connected.selection import remember_selection, select_environment
from infra.deploy.connected.settings import save_options, stage_settings
from infra.deploy.connected.subnets import choose_subnets
from infra.deploy.journal import DeployRunStore

SETTINGS = """
name = "shop"  # the old password was hunter2

[[aws]]
region = "eu-west-1"
account = "111122223333"
profile = "prod"

[[service]]
name = "orders"
resource = { type = "aws", region = "eu-west-1", kind = "ecs", name = "shop/orders", profile = "prod", account = "111122223333" }
"""
VPC = "vpc-0a1b2c3d"
TABLES = [
    {
        "RouteTableId": "rtb-main",
        "Associations": [{"Main": True}],
        "Routes": [{"DestinationCidrBlock": "0.0.0.0/0", "GatewayId": "igw-1"}],
    },
    {
        "RouteTableId": "rtb-nat",
        "Associations": [{"SubnetId": "private-a"}],
        "Routes": [{"DestinationCidrBlock": "0.0.0.0/0", "NatGatewayId": "nat-1"}],
    },
    {
        "RouteTableId": "rtb-dead",
        "Associations": [{"SubnetId": "closed-b"}],
        "Routes": [
            {"DestinationCidrBlock": "0.0.0.0/0", "NatGatewayId": "nat-2", "State": "blackhole"}
        ],
    },
]
SUBNETS = [
    {"SubnetId": it, "AvailabilityZone": f"eu-west-1{it[-1]}", "CidrBlock": f"10.0.{number}.0/24"}
    for number, it in enumerate(("private-a", "closed-b", "public-a", "public-b"))
]


@pytest.fixture
def file(tmp_path):
    (path := tmp_path / "shop.toml").write_text(SETTINGS)
    return path


def staged(file, name="small"):
    environment = select_environment(DeployRunStore(file.parent, name), file)
    return stage_settings(file, environment, file.parent / "staged") / "swarm.toml"


def test_the_target_comes_from_the_settings_and_outlives_their_file(file):
    store = DeployRunStore(file.parent, "small")
    remember_selection(store, select_environment(store, file))
    file.unlink()

    found = select_environment(store)

    assert (found.account, found.region, found.profile) == ("111122223333", "eu-west-1", "prod")
    assert not found.emulated


def test_another_projects_directory_does_not_select_the_earlier_deployment(file):
    store, other = DeployRunStore(file.parent, "small"), file.with_name("other.toml")
    remember_selection(store, select_environment(store, file))
    other.write_text(SETTINGS.replace("1111", "9999"))

    with pytest.raises(Malformed, match="--config"):
        select_environment(store, default=other)
    assert select_environment(store, other).account == "999922223333"


def test_settings_of_two_accounts_are_refused(file):
    file.write_text(SETTINGS + '[[aws]]\nregion = "us-east-1"\naccount = "444455556666"')

    with pytest.raises(Malformed, match="111122223333, 444455556666"):
        staged(file)


def test_the_deployed_copy_has_a_topic_but_no_profile_or_comment(file):
    copy = staged(file, "prod")

    settings = read_settings(copy)[0]
    assert (settings.aws[0].profile, settings.resources["orders"].profile) == ("", "")
    assert settings.notify.sns == "arn:aws:sns:eu-west-1:111122223333:ic-prod-people"
    assert settings.agents == 10
    assert "hunter2" not in copy.read_text()
    assert file.read_text() == SETTINGS


def test_a_deployment_does_not_monitor_itself_or_another(file):
    scope = read_settings(staged(file))[0].aws[0]

    def selects(name, tags):
        return scope.selects(Listed(Key(Kind.TABLE, name), name, "", tags))

    assert selects("carts", {})
    assert not selects("ic-small-state", None)
    assert not selects("ic-dev-state", {"incident-commander:stack": "Storage"})


def test_only_a_change_of_content_gives_another_copy(file):
    file.write_text(SETTINGS + '[runbooks]\nfolder = "notes"\n')
    (file.parent / "notes").mkdir()
    first = staged(file)
    file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    (file.parent / "notes" / ".env").write_text("KEY=1")
    assert staged(file) == first

    (file.parent / "notes" / "orders.md").write_text("# Orders")
    assert (staged(file).parent / "runbooks" / "orders.md").exists()


@pytest.mark.parametrize(
    ("more", "named"),
    [
        ('[notify]\nwebhook = "https://hooks.example.com/T0/hunter2"', "webhook"),
        ('[notify]\nslack = "#ops"', "SLACK_BOT_TOKEN"),
        ('[[log]]\nservice = "orders"\npath = "/var/log/orders"', "log"),
    ],
)
def test_settings_with_a_secret_or_a_local_part_are_not_staged(file, more, named):
    file.write_text(SETTINGS + more)

    with pytest.raises(Malformed, match=f"cannot be deployed.*{named}") as raised:
        staged(file)

    assert "hunter2" not in str(raised.value)
    assert not (file.parent / "staged").exists()


def test_an_option_is_saved_only_if_it_is_valid(file):
    with pytest.raises(Malformed, match="--vpc"):
        save_options(file, {"email": "ops@example.com", "vpc": "main"})
    assert file.read_text() == SETTINGS

    save_options(file, {"vpc": VPC})
    assert read_settings(file)[0].deploy.vpc == VPC
    assert file.read_text().startswith(SETTINGS)


@pytest.mark.parametrize(
    ("named", "zones", "chosen"),
    [((), 1, ["private-a"]), ((), 2, ["public-a", "public-b"]), (["closed-b"], 1, ["closed-b"])],
)
def test_subnets_need_a_way_out_unless_the_user_names_them(named, zones, chosen):
    found = choose_subnets(VPC, SUBNETS, TABLES, named, range(zones, 3))

    assert [it.id for it in found.subnets] == chosen
    assert found.is_public == ("public-a" in chosen)


@pytest.mark.parametrize(
    ("named", "zones"), [((), 4), (["private-a", "public-b"], 1), (["other"], 1)]
)
def test_unsuitable_subnets_are_refused(named, zones):
    with pytest.raises(Malformed, match="subnet"):
        choose_subnets(VPC, SUBNETS, TABLES, named, range(zones, 5))


def rules(opened, admitted="192.168.0.0/16", vpc=VPC):
    store = Resource(
        key=Key(Kind("rds"), "db"), label="db", arn="", port=5432, security_groups=("sg-1",)
    )
    rule = {
        "IpProtocol": "tcp",
        "FromPort": 5432,
        "ToPort": 5432,
        "IpRanges": [{"CidrIp": admitted}],
    }
    groups = {"sg-1": {"GroupId": "sg-1", "VpcId": vpc, "IpPermissions": [rule]}}
    return database_rules(
        {"db": store}, groups, choose_subnets(VPC, SUBNETS, TABLES, (), range(1, 3)), opened
    )


@pytest.mark.parametrize("opened", [[], ["db"]])
def test_a_missing_rule_is_listed_and_is_added_only_with_consent(opened):
    found, [note] = rules(opened)

    assert found == (DatabaseRule("sg-1", 5432, has_consent=bool(opened)),)
    assert "sg-1" in note.text


def test_a_database_that_admits_the_subnets_is_left_alone():
    assert rules(["db"], "10.0.0.0/16") == ((DatabaseRule("sg-1", 5432, has_consent=False),), [])


def test_a_database_in_another_vpc_cannot_be_opened():
    with pytest.raises(Malformed, match="open_databases: 'db'"):
        rules(["db"], vpc="vpc-other")


@pytest.mark.parametrize(("deployed_port", "is_manual"), [(5432, False), (6379, True)])
def test_a_manual_rule_for_the_tasks_admits_them_and_blocks_their_deletion(
    deployed_port, is_manual
):
    rule = {
        "IpProtocol": "tcp",
        "FromPort": 5432,
        "ToPort": 5432,
        "UserIdGroupPairs": [{"GroupId": "sg-swarm"}],
    }
    deployed = {
        "Type": "AWS::EC2::SecurityGroupIngress",
        "Properties": {"GroupId": "sg-1", "FromPort": deployed_port, "ToPort": deployed_port},
    }
    network = choose_subnets(VPC, SUBNETS, TABLES, (), range(1, 3))

    group = without_deployed_rules(
        {"GroupId": "sg-1", "IpPermissions": [rule]}, {"Resources": {"Rule": deployed}}, "sg-swarm"
    )

    assert admits([group], 5432, network, "sg-swarm") is is_manual
    assert groups_referring_to([group], ["sg-swarm"]) == ["sg-1"] * is_manual


@pytest.mark.parametrize(
    ("service", "has_dns", "admitted", "warnings"),
    [
        ("ecr.dkr", True, "10.9.0.0/16", 1),
        ("ecr.dkr", True, "10.0.0.0/16", 0),
        ("ecr.dkr", False, "10.9.0.0/16", 0),
        ("glue", True, "10.9.0.0/16", 0),
    ],
)
def test_an_endpoint_that_would_block_a_task_is_named(service, has_dns, admitted, warnings):
    group = {
        "GroupId": "sg-1",
        "IpPermissions": [{"IpProtocol": "-1", "IpRanges": [{"CidrIp": admitted}]}],
    }
    endpoint = {
        "VpcEndpointId": "vpce-1",
        "ServiceName": f"com.amazonaws.eu-west-1.{service}",
        "PrivateDnsEnabled": has_dns,
        "Groups": [{"GroupId": "sg-1"}],
    }

    notes = endpoint_notes(
        [endpoint], [group], choose_subnets(VPC, SUBNETS, TABLES, (), range(1, 3)), ""
    )

    assert ["vpce-1" in it.text for it in notes] == [True] * warnings


HANGING_ENGINE = """
import asyncio, pathlib, sys, time
from engine.server.data_dir import fencing

async def hang():
    await asyncio.sleep(0)
    time.sleep(60)

from engine.core.process import stall_watchdog
stall_watchdog.STALL_TIMEOUT_S = 1
asyncio.run(fencing.run_as_sole_owner(pathlib.Path(sys.argv[1]), hang()))
"""


def test_a_hung_engine_exits_with_its_stacks(tmp_path):
    done = subprocess.run(
        [sys.executable, "-c", HANGING_ENGINE, tmp_path],
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 1
    assert "most recent call first" in done.stderr


async def test_an_engine_stops_when_another_claims_its_directory(tmp_path, monkeypatch):
    monkeypatch.setattr(fencing, "CHECK_INTERVAL_S", 0.01)
    done = asyncio.Event()
    first, second = (
        asyncio.create_task(fencing.run_as_sole_owner(tmp_path, done.wait())) for _ in range(2)
    )

    with pytest.RaisesGroup(Malformed):
        await first

    assert not second.done()
    done.set()
    await second
