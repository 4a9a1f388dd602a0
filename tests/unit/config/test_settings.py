"""The settings file: valid content is read, and anything else gives one clear error."""

from pathlib import Path

import pytest

from engine.config.loader import (
    prepare,
    read_policy,
    read_settings,
    services_with_unapplied_bindings,
    settings_of,
    with_bindings,
)
from engine.consensus.cluster.policy import read_rules
from engine.core.aws.bindings import EcsService
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import read_manifest

FLEET = """
name = "tiny"
[objective]
subject = "orders"
availability_permille = 990
latency_ms = 1000
hold_ms = 5000
[[service]]
name = "orders"
kind = "http"
release = "1"
"""
GOOD = """
fleet = "fleet.toml"
[doors]
port = 4318
[[prometheus]]
url = "http://127.0.0.1:9090"
query = [{ metric = "queue", promql = "queue_length" }]
[[log]]
service = "orders"
path = "/var/log/orders.log"
format = "plain"
[[limit]]
service = "orders"
metric = "queue"
kind = "queue"
limit = 10000
[resources.orders]
type = "ecs"
cluster = "shop"
service = "orders"
"""
ONCALL_SCHEDULE = """
[tell]
mail = "ana@example.com"
page = [{ by = "mail", when = "mon-fir 08:00-20:00" }]
"""


def _local(fields: str) -> str:
    table = f'[resources.orders]\ntype = "command"\nstatus = ["/bin/true"]\n{fields}'
    return f'fleet = "fleet.toml"\n{table}'


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "fleet.toml").write_text(FLEET)
    return tmp_path


def _write(directory: Path, text: str) -> Path:
    path = directory / "prod.toml"
    path.write_text(text)
    return path


def test_a_complete_file_is_read_as_written(directory: Path) -> None:
    settings, manifest, _ = read_settings(_write(directory, GOOD))
    assert settings.resources == {"orders": EcsService("shop", "orders")}
    assert (manifest.name, settings.agents) == ("tiny", 5)


def test_services_can_be_on_aws_local_or_monitored_only(directory: Path) -> None:
    more = "".join(
        f'[[service]]\nname = "{it}"\nkind = "http"\nrelease = "1"\n' for it in ("a", "b")
    )
    (directory / "fleet.toml").write_text(FLEET + more)
    here = '[resources.a]\ntype = "Supervisord"\nsocket = "/run/supervisor.sock"\nprogram = "a"'

    settings, _, _ = read_settings(_write(directory, GOOD + here))

    assert settings.resources == {
        "orders": EcsService("shop", "orders"),
        "a": Supervisord("/run/supervisor.sock", "a"),
    }


def test_a_byte_order_mark_is_ignored(directory: Path) -> None:
    (directory / "policy.toml").write_text("[limits]\nattempts = 2\n", encoding="utf-8-sig")
    (directory / "fleet.toml").write_text(FLEET, encoding="utf-8-sig")
    path = directory / "prod.toml"
    path.write_text('policy = "policy.toml"\n' + GOOD.lstrip(), encoding="utf-8-sig")

    settings, manifest, rules = read_settings(path)

    assert (settings.fleet, manifest.name, rules.limits.attempts) == ("fleet.toml", "tiny", 2)


def test_a_command_writable_by_other_users_is_rejected_with_the_fix(directory: Path) -> None:
    ctl = directory / "ctl"
    ctl.write_text("#!/bin/sh\n")
    ctl.chmod(0o777)

    with pytest.raises(Malformed, match=f"other users can write to {ctl}; run: chmod go-w {ctl}"):
        read_settings(_write(directory, _local(f'restart = ["{ctl}"]')))


def test_an_instance_stores_its_settings_and_the_files_pinned_by_its_genesis(
    directory: Path,
) -> None:
    path, paths = _write(directory, GOOD), DataPaths(directory / "run").make()
    assert settings_of(paths) is None
    assert prepare(path, paths) == settings_of(paths)
    settings = settings_of(paths)
    pinned = with_bindings(read_manifest(directory / "fleet.toml"), settings)
    assert read_manifest(paths.manifest) == pinned
    assert services_with_unapplied_bindings(pinned, settings) == []
    assert services_with_unapplied_bindings(pinned, None) == ["orders"]
    paths.genesis.write_text("founded")
    (directory / "fleet.toml").write_text(FLEET.replace("tiny", "other"))
    prepare(path, paths)
    assert read_manifest(paths.manifest) == pinned


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("fleet = [", "invalid TOML"),
        ("fleet = 3", r"Expected `str`, got `int` - at `\$.fleet`"),
        ("unknown = 1\nfleet = 'fleet.toml'", "unknown field"),
        (GOOD.replace("orders]", "payments]"), "'payments' is not in fleet.toml"),
        (GOOD.replace('service = "orders"\npath', 'service = "cart"\npath'), "'cart' is not in"),
        (
            GOOD.replace('service = "orders"\nmetric', 'service = "cart"\nmetric'),
            "'cart' is not in",
        ),
        (GOOD.replace('kind = "queue"', 'kind = "errors"'), "kind must be memory, disk"),
        (GOOD.replace("limit = 10000", "limit = 0"), "> 0"),
        (
            GOOD.replace('"ecs"', '"upstart"'),
            "'upstart' is unknown; use one of asg, aws, command, compose, docker, ecs",
        ),
        (GOOD.replace('type = "ecs"', ""), "resources.orders: type is missing; use one of"),
        (
            GOOD.replace("cluster", "clusterx"),
            "'clusterx'; did you mean 'cluster'. ecs takes cluster",
        ),
        (_local('restart = "/bin/ctl restart"'), r'write \["/bin/ctl","restart"\]'),
        (
            _local('restart = ["ctl", "restart"]'),
            "restart begins with 'ctl'; use the program's absolute",
        ),
        (_local(""), "resources.orders: missing required field `restart`"),
        (
            _local('restart = ["/bin/true"]\nroll_back = ["/bin/true", "1"]'),
            'must contain the placeholder "{release}"',
        ),
        (
            _local('restart = ["/bin/no-such"]'),
            "resources.orders: restart: /bin/no-such: no such file",
        ),
        ("fleet = 'fleet.toml'\nresources = 3", "resources must be a table"),
        (f"{GOOD}{ONCALL_SCHEDULE}", "mon-fir.*see docs/how-to/notifications.md for the form"),
        ("fleet = 'nowhere.toml'", "nowhere.toml: cannot read the manifest"),
    ],
)
def test_an_invalid_setting_gives_one_error_that_names_its_location(
    directory: Path, text: str, why: str
) -> None:
    with pytest.raises(Malformed, match=why):
        read_settings(_write(directory, text))


# --- the fleet in the same file -------------------------------------------------------------------

WHOLE = """
automation.high = "observe"

[[service]]
name = "OrderService"
health = "http://127.0.0.1:5000/healthz"
log = "/var/log/orders.log"
resource = { type = "supervisord", socket = "/run/supervisor.sock", program = "orders" }
calls = { "shop.payments" = "sockets" }
aliases = ["Bestellungen"]

[[service]]
name = "shop.payments"

[[call]]
caller = "Customers"
callee = "bestellungen"

[[log]]
service = "Shop Payments"
path = "/var/log/payments.json"
"""


def test_the_settings_file_can_define_the_fleet_with_unnormalised_names(tmp_path: Path) -> None:
    path, paths = _write(tmp_path, WHOLE), DataPaths(tmp_path / "run").make()

    settings, manifest, rules = read_settings(path)

    assert [it.name for it in manifest.service] == ["order-service", "shop-payments"]
    assert [(it.caller, it.callee, it.known_by) for it in manifest.call] == [
        ("customers", "order-service", ""),
        ("order-service", "shop-payments", "sockets"),
    ]
    assert manifest.service[0].aliases == ("OrderService", "Bestellungen")
    assert (manifest.name, manifest.slo.availability_permille) == ("prod", 990)
    assert settings.health == {"order-service": "http://127.0.0.1:5000/healthz"}
    assert settings.resources == {"order-service": Supervisord("/run/supervisor.sock", "orders")}
    assert {(it.service, it.format) for it in settings.log} == {
        ("order-service", "plain"),
        ("shop-payments", "json"),
    }
    assert rules.in_words() == "low auto, medium ask, high observe"
    assert prepare(path, paths) == settings == settings_of(paths)
    assert read_manifest(paths.manifest) == with_bindings(manifest, settings)


def test_a_separate_manifest_can_use_unnormalised_names(directory: Path) -> None:
    (directory / "fleet.toml").write_text(FLEET.replace('"orders"', '"OrderService"'))
    path, paths = _write(directory, "fleet = 'fleet.toml'"), DataPaths(directory / "run").make()

    _, manifest, _ = read_settings(path)
    prepare(path, paths)

    assert (manifest.service[0].name, manifest.slo.subject) == ("order-service",) * 2
    assert read_manifest(paths.manifest) == manifest
    (directory / "fleet.toml").write_text(f"agents = 5\n{FLEET.replace('orders', 'Orders')}")
    with pytest.raises(
        Malformed, match=r"fleet.toml: a fleet file may contain only .* remove 'agents'"
    ):
        read_settings(path)


def test_a_policy_is_read_from_its_own_file_and_from_settings(tmp_path: Path) -> None:
    own = tmp_path / "policy.toml"
    own.write_text("[automation]\nhigh = 'observe'")

    assert read_policy(own) == read_policy(_write(tmp_path, WHOLE))
    with pytest.raises(Malformed, match="cannot read the policy"):
        read_policy(tmp_path / "nowhere.toml")


def test_settings_beside_a_separate_manifest_can_use_unnormalised_names(directory: Path) -> None:
    settings, _, _ = read_settings(_write(directory, GOOD.replace('"orders"', '"Orders"')))

    assert {*settings.resources, settings.log[0].service, settings.limit[0].service} == {"orders"}


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("agents = 5", r"no services are defined. Add a \[\[service\]\]"),
        ("service = 3", "service must be a list"),
        ("service = [3]", "service 1 must be a table"),
        ("[[service]]\nkind = 'http'", "service 1 has no name. Add one, such as name ="),
        ("[[service]]\nname = 3", "service 1 has no name"),
        ("[[service]]\nname = 'a'\n[[service]]\nname = 'A'", "'a' is listed twice"),
        ("[[service]]\nname = 'a'\ncalls = 'b'", r"calls must be a list, such as calls = \["),
        ("[[service]]\nname = 'a'\ncalls = ['b']", "call goes to 'b', which is not a service"),
        ("[[service]]\nname = 'a'\nhealthy = 'x'", "unknown field `healthy`"),
        (
            "fleet = 'fleet.toml'\n[[service]]\nname = 'a'",
            "'service' cannot be set here, .*; remove one",
        ),
        ("[health]\nb = 'http://h/'\n[[service]]\nname = 'a'", "'b' is not in any"),
        (
            "[[service]]\nname = 'a'\nhealth = 'http://h/'\n[health]\na = 'http://h/'",
            r"health of 'a' is set both in its \[\[service\]\] and in \[health\]",
        ),
        (
            "[[service]]\nname = 'a'\n[health]\na = 'http://h/'\nA = 'http://h/'",
            "'A' appears twice in .health., with two spellings",
        ),
        (
            "policy = 'p.toml'\n[automation]\nlow = 'auto'\n[[service]]\nname = 'a'",
            r"\[automation\] is set both here and in p.toml",
        ),
    ],
)
def test_a_wrong_fleet_in_the_same_file_is_one_error_that_names_it(
    tmp_path: Path, text: str, why: str
) -> None:
    with pytest.raises(Malformed, match=why) as raised:
        read_settings(_write(tmp_path, text))
    assert str(raised.value).startswith(str(tmp_path / "prod.toml"))


def test_a_users_policy_file_without_automation_asks_and_a_stored_one_keeps_its_meaning(
    tmp_path: Path,
) -> None:
    file = tmp_path / "limits.toml"
    file.write_text("[limits]\nattempts = 2\n")
    assert read_policy(file).in_words() == "low ask, medium ask, high ask"
    assert read_rules(file).in_words() == "low auto, medium ask, high ask"
