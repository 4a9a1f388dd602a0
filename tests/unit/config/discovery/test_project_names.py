"""Compose services with the same name are named like their containers, and earlier names keep working."""

import argparse

import pytest

from engine.cli.common.prompts import TerminalPrompter
from engine.cli.connect.command import add_to_settings
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.scan import ScanResult, _with_unique_names
from engine.config.discovery.spellings import (
    renamed_services,
    with_discovered_names,
    with_stored_name,
)
from engine.config.discovery.targets import service_target
from engine.config.host_changes import additions
from engine.config.loader import read_settings
from engine.observe.checks.datastores.read.credentials import StoredAccount, save_account
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.settings import ChecksConfig
from engine.observe.platforms.discovered import CallEvidence, DiscoveredCall, DiscoveredService
from tests.unit.server.test_host_discovery import DB, WEB, Host


def discovered(*keys):
    def service(project, _, name):
        if not project:
            return DiscoveredService(
                name=name, location="docker", resource={"type": "docker", "container": name}
            )
        resource = {"type": "compose", "project": project, "service": name}
        return DiscoveredService(name=name, location=f"compose {project}", resource=resource)

    return _with_unique_names(service(*it.rpartition("/")) for it in keys)


@pytest.mark.parametrize(
    ("keys", "names"),
    [
        ("blog/app git/app git/redis", ["blog-app", "git-app", "redis"]),
        ("blog/app git/app git-app", ["blog-app", "app (compose git)", "git-app"]),
        ("a/b-c a/c a-b/b-c a-b/c", ["a-b-c", "a-c", "a-b-b-c", "c (compose a-b)"]),
    ],
)
def test_a_colliding_name_gets_its_project_unless_that_name_is_taken(keys, names):
    assert [it.name for it in discovered(*keys.split())] == names


@pytest.mark.parametrize("written", ["app (compose git)", "app-compose-git"])
@pytest.mark.parametrize(
    "resource", ["", 'resource = { type = "compose", project = "git", service = "app" }']
)
def test_a_rescan_keeps_former_names_with_their_calls_and_exclusions(tmp_path, written, resource):
    file = tmp_path / "site.toml"
    file.write_text(
        f'[discovery]\nexclude = ["*-compose-test"]\n[[service]]\nname = "{written}"\n{resource}\n'
    )
    pairs = (("blog-app", "git-app"), ("git-app", "db"))
    calls = tuple(DiscoveredCall(*it, CallEvidence.SOCKETS) for it in pairs)
    found = ScanResult(discovered("git/app", "git/db", "blog/app", "test/app"), calls, Metrics(""))
    for _ in range(2):
        args = argparse.Namespace(file=file, mode=None, yes=True)
        add_to_settings(args, found, TerminalPrompter(take_defaults=True))

    fleet = read_settings(file)[1]
    assert sorted(it.name for it in fleet.service) == ["app-compose-git", "blog-app", "db"]
    assert {(it.caller, it.callee) for it in fleet.call} >= {
        ("blog-app", "app-compose-git"),
        ("app-compose-git", "db"),
    }


@pytest.mark.parametrize("others", [(), ("blog/db",)])
@pytest.mark.parametrize(
    ("settings", "joined"),
    [
        ("", ["git-db"]),
        ('exclude = ["db-compose-git"]\n', []),
        ('[[service]]\nname = "db (compose git)"\n', []),
    ],
)
def test_a_later_service_joins_with_its_project(tmp_path, others, settings, joined):
    host = Host(tmp_path)
    host.configure(settings + WEB + DB)
    found = {"workload": discovered("git/db", *others)[-1]}

    assert [it.service for it in additions(host.settings, host.fleet, found)] == joined


def test_an_inspection_finds_settings_and_accounts_under_former_names(tmp_path):
    found = discovered("a/db", "b/db", "c/db", "d/db")
    store = DatastoreConfig(user="monitor")
    config = ChecksConfig(
        datastore={"db-compose-a": store}, ignore=("service.down:db (compose a)",)
    )
    for name in ("db-compose-b", "db-compose-c", "c-db"):
        save_account(tmp_path, name, StoredAccount(StoreType.MYSQL, "monitor", "made-up"))
    renamed = renamed_services(found)

    targets = [
        with_stored_name(service_target(it, None, ()), renamed, config, tmp_path) for it in found
    ]
    config = with_discovered_names(config, targets, renamed)

    assert [it.configured_name for it in targets] == [
        "db-compose-a",
        "db-compose-b",
        "c-db",
        "d-db",
    ]
    assert config.datastore == {"a-db": store}
    assert "service.down:a-db" in config.ignore
