"""The templates that a real account gets for the settings of ``connect --aws``."""

import json
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from infra.account_facts import AccountFacts, DatabaseRule, Grants, Network, Subnet
from infra.app import synthesise
from infra.deploy.connected.selection import select_environment
from infra.deploy.connected.settings import stage_settings
from infra.deploy.cost import cost_breakdown
from infra.deploy.journal import DeployRunStore
from infra.findings import read_rule_violations
from tests.aws.test_assembly import templates
from tests.deploy.test_connected import SETTINGS, VPC

SUBNETS = tuple(Subnet(f"subnet-0000000{it}", f"eu-west-1{it}", "rtb-00000001", "") for it in "bc")
OPENED, CLOSED = "sg-0000000a", "sg-0000000b"
TOPIC = "arn:aws:sns:eu-west-1:111122223333:pages"
GRANTS = Grants(reads_account=True, has_handwritten_resources=False)
FACTS = {
    "small": AccountFacts(grants=GRANTS, polling_usd=7.94, paging_topic=TOPIC),
    "dev": AccountFacts(
        Network(VPC, SUBNETS, tuple(it.zone for it in SUBNETS)),
        (
            DatabaseRule(OPENED, 5432, has_consent=True),
            DatabaseRule(CLOSED, 6379, has_consent=False),
        ),
        grants=GRANTS,
    ),
}


@pytest.fixture(scope="module")
def assemblies(tmp_path_factory):
    directory, found = tmp_path_factory.mktemp("connected"), {}
    (file := directory / "shop.toml").write_text(SETTINGS)
    for name, facts in FACTS.items():
        environment = select_environment(DeployRunStore(directory, name), file)
        staged = stage_settings(file, environment, directory)
        found[name] = synthesise(
            replace(environment, staged_settings=staged, facts=facts), "0123abcd", directory / name
        )
    return found


def resources(assembly, kind):
    return [
        it
        for template in templates(assembly).values()
        for it in template["Resources"].values()
        if it["Type"] == f"AWS::{kind}"
    ]


def test_the_templates_pass_both_linters(assemblies):
    files = [str(it) for assembly in assemblies.values() for it in assembly.glob("*.template.json")]
    config = Path(__file__).parents[2] / "infra" / "cfnlint.yaml"
    argv = (
        Path(sys.executable).with_name("cfn-lint"),
        "--config-file",
        config,
        "--template",
        *files,
    )

    done = subprocess.run(argv, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
    assert not any(map(read_rule_violations, assemblies.values()))


def test_small_runs_at_most_one_task_without_a_nat_gateway(assemblies):
    [service] = (it["Properties"] for it in resources(assemblies["small"], "ECS::Service"))

    assert (service["DesiredCount"], service["DeploymentConfiguration"]["MaximumPercent"]) == (
        1,
        100,
    )
    assert service["NetworkConfiguration"]["AwsvpcConfiguration"]["AssignPublicIp"] == "ENABLED"
    assert not resources(assemblies["small"], "EC2::NatGateway")


def test_the_alarms_also_go_to_the_users_topic(assemblies):
    actions = [
        it["Properties"]["AlarmActions"]
        for it in resources(assemblies["small"], "CloudWatch::Alarm")
    ]

    assert [it[1:] for it in actions] == [[TOPIC], [TOPIC]]


def test_the_public_task_admits_no_address_range(assemblies):
    rules = [it["Properties"] for it in resources(assemblies["small"], "EC2::SecurityGroupIngress")]
    for it in resources(assemblies["small"], "EC2::SecurityGroup"):
        rules += it["Properties"].get("SecurityGroupIngress", [])

    assert {"SourceSecurityGroupId" in it for it in rules} == {True}


def test_missing_heartbeats_fire_an_alarm(assemblies):
    alarms = (it["Properties"] for it in resources(assemblies["small"], "CloudWatch::Alarm"))
    [alarm] = (it for it in alarms if it["MetricName"] == "Heartbeat")

    assert alarm["TreatMissingData"] == "breaching"
    assert "People" in json.dumps(alarm["AlarmActions"])


def test_small_costs_under_50_dollars_with_polling(assemblies):
    amounts = [it.usd for it in cost_breakdown(templates(assemblies["small"]).values())]

    assert 7.94 in amounts
    assert sum(amounts) < 50


@pytest.mark.parametrize("name", FACTS)
def test_the_image_has_the_settings_where_the_engine_reads_them(assemblies, name):
    tasks = resources(assemblies[name], "ECS::TaskDefinition")
    commands = (it["Properties"]["ContainerDefinitions"][0]["Command"] for it in tasks)
    [path] = (it[it.index("--config") + 1] for it in commands if it[:2] == ["serve", "engine"])
    [dockerfile] = assemblies[name].glob("asset.*/Dockerfile")

    assert "shop/orders" in (dockerfile.parent / Path(path).relative_to("/app")).read_text()


def test_every_service_waits_for_all_mount_targets(assemblies):
    services = resources(assemblies["dev"], "ECS::Service")

    assert {sum("MountTarget" in name for name in it["DependsOn"]) for it in services} == {
        len(SUBNETS)
    }


def test_an_existing_vpc_gets_only_the_rule_with_consent(assemblies):
    rules = (it["Properties"] for it in resources(assemblies["dev"], "EC2::SecurityGroupIngress"))

    assert [it["GroupId"] for it in rules if isinstance(it["GroupId"], str)] == [OPENED]
    for kind in ("VPC", "Subnet", "Route", "NatGateway", "VPCEndpoint"):
        assert not resources(assemblies["dev"], f"EC2::{kind}")


@pytest.mark.parametrize("kind", ["", "Ingress", "Egress"])
def test_ec2_accepts_every_description(assemblies, kind):
    """cfn-lint does not check the description of an egress rule."""
    text = json.dumps(
        [it["Properties"] for it in resources(assemblies["dev"], f"EC2::SecurityGroup{kind}")]
    )

    assert re.fullmatch(
        r"[\w. :/()#,@\[\]+=&;{}!$*-]+", "".join(re.findall('Description": "(.*?)"', text))
    )
