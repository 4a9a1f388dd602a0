"""``inspect --aws`` and ``connect --aws``."""

import argparse
import json
import lzma
from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.cli import CommandError
from engine.cli.connect import command as connect
from engine.cli.inspect import command as inspect
from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.integrations.aws.client import RegionClient
from engine.integrations.aws.find import discover
from engine.integrations.aws.model import Key, Kind
from engine.integrations.aws.operations import READS, Region
from engine.integrations.aws.scope import AwsConfig
from tests.unit.aws.account import DB_HOST, SECRET, SITE

AWS = ("--aws", "--region", "eu-west-1")
SETTINGS = Path(connect.FILE)


def run(command, *arguments):
    command.add_arguments(parser := argparse.ArgumentParser())
    return command.run(parser.parse_args(arguments))


def connect_services(*arguments):
    assert run(connect, *AWS, "--yes", "--no-start", *arguments) == 0
    return set(read_settings(SETTINGS)[0].resources)


def test_connect_writes_settings_and_prints_the_map_and_the_cost(connected, capsys):
    assert connect_services() == {"shop", "orders", "shop-db", "thumbs", "jobs"}

    output = capsys.readouterr().out
    assert SITE in output
    assert {it.account for it in read_settings(SETTINGS)[0].resources.values()} == {"111122223333"}
    assert "Polling costs about $4.42 a month" in output
    assert SECRET not in output + SETTINGS.read_text()
    assert not connected.writes


def test_connecting_again_adds_only_the_new_resources(connected):
    first, text = connect_services(), SETTINGS.read_text()
    connected.copies.append("2")

    assert connect_services() - first == {"orders2", "thumbs2", "jobs2"}
    assert SETTINGS.read_text().startswith(text)


@pytest.mark.parametrize("scope", [("--tag", "env"), ("--tag", "env=prod"), ("--stack", "sh*")])
def test_a_tag_or_a_stack_narrows_the_scope(connected, scope):
    connected.tags = [{"Key": "env", "Value": "prod"}]

    assert connect_services(*scope) == {"orders"}


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (("--region", "eu-west-1"), "needs --aws"),
        (("--aws",), "no AWS region"),
        (("--aws", "--region", "Ireland"), "not an AWS region"),
        ((*AWS, "--profile", "nobody"), "could not be found"),
        ((*AWS, "--tag", "=prod"), "has no key"),
    ],
)
@pytest.mark.parametrize("command", [connect, inspect])
def test_a_bad_option_is_refused_before_any_call(connected, command, arguments, error):
    with pytest.raises(CommandError, match=error):
        run(command, *arguments)

    assert not connected.calls


def test_an_empty_scope_is_not_healthy(connected):
    assert run(inspect, *AWS) == 0
    assert run(inspect, *AWS, "--tag", "env=typo") == 3


def test_expired_credentials_check_nothing_but_get_the_policy(connected, capsys):
    connected.errors["*"] = "ExpiredToken"

    with pytest.raises(CommandError, match=r"Nothing was checked.*aws sso login"):
        run(inspect, *AWS)
    assert run(connect, *AWS, "--print-permissions") == 0
    assert list(json.loads(capsys.readouterr().out)) == ["read"]


def test_a_recording_has_no_secret_and_replays_without_aws(connected, capsys):
    connected.admitted.clear()
    connected.fail(f"connection to postgres://shop:{SECRET}@{DB_HOST}/shop timed out")
    assert run(inspect, *AWS, "--record", "outage.json.xz") == 2
    assert (
        SECRET
        not in capsys.readouterr().out
        + lzma.decompress(Path("outage.json.xz").read_bytes()).decode()
    )
    connected.calls.clear()

    assert run(inspect, "--replay", "outage.json.xz") == 2
    assert "does not admit orders" in capsys.readouterr().out
    assert not connected.calls


@pytest.mark.parametrize("name", ["jobs", "Jobs_2.fifo", "a b/C:~", ".2e"])
def test_the_ledger_identifies_a_resource_with_any_name(name):
    scope = AwsConfig("eu-west-1")
    binding = scope.binding(Key(Kind.GROUP, name))

    assert scope.binding_at(binding.workload_key[1]) == binding


def test_a_mistyped_stack_or_a_denied_account_is_an_error(connected):
    with pytest.raises(Malformed, match="the stack shpo"):
        discover(AwsConfig("eu-west-1", stacks=("sh*", "shpo")))

    connected.errors = {it: "AccessDenied" for it in READS if not it.startswith("sts:")}
    with pytest.raises(Malformed, match="Nothing was checked"):
        discover(AwsConfig("eu-west-1"))


def test_a_proxys_page_is_no_empty_list(monkeypatch):
    page = {"ResponseMetadata": {"HTTPHeaders": {"content-type": "text/html"}}}
    monkeypatch.setattr(
        RegionClient, "_client", lambda *_: SimpleNamespace(list_clusters=page.copy)
    )
    assert "web page" in RegionClient(Region("eu-west-1")).read("ecs:ListClusters", {}).message
