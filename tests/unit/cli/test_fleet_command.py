"""``main.py fleet alias`` maps the name in a service's traces to that service."""

from pathlib import Path

import pytest

import main
from engine.config.loader import prepare, read_settings
from engine.core.paths import DataPaths
from engine.observe.telemetry.ignored_services import read_ignored_services
from engine.observe.telemetry.service_names import ServiceNames

SETTINGS = """\
name = "shop"           # mine

[[service]]             # supervisord
name = "Orders"         # as we call it
calls = ["pricing"]

[[service]]
name = "pricing"
aliases = ["prices"]    # of old
"""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    path = tmp_path / "incident-commander.toml"
    path.write_text(SETTINGS)
    return path


def test_an_alias_is_written_below_its_service_and_nothing_else_changes(
    config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    before = config.read_text()

    assert main.main(["fleet", "alias", "orders", "bookings-api"]) == 0
    assert main.main(["fleet", "alias", "pricing", "rates", "--config", str(config)]) == 0

    names = ServiceNames.of(read_settings(config)[1].service)
    found = [names.match(it) for it in ("BookingsApi", "rates", "prices", "Orders")]
    assert found == ["orders", "pricing", "pricing", "orders"]
    assert [it for it in before.splitlines() if it not in config.read_text().splitlines()] == [
        'aliases = ["prices"]    # of old'
    ]
    assert f"to a running instance: main.py fleet set {config.name}" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (["orders"], "a service and an alias are required"),
        (["cart", "basket"], "unknown service 'cart'. Known services: orders, pricing"),
        (["orders", "prices"], "prices is already a name of pricing"),
        (["orders", "a", "--config", "none.toml"], "select your settings file with --config"),
    ],
)
def test_an_invalid_alias_is_reported_and_nothing_is_written(
    config: Path, words: list[str], why: str, capsys: pytest.CaptureFixture[str]
) -> None:
    before = config.read_text()

    assert main.main(["fleet", "alias", *words]) == 2

    assert why in capsys.readouterr().err
    assert config.read_text() == before


def test_an_alias_is_written_to_the_file_that_defines_the_fleet(
    config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    fleet = config.with_name("fleet.toml")
    fleet.write_text(SETTINGS)
    config.write_text('fleet = "fleet.toml"\npolicy = "policy.toml"\n')
    config.with_name("policy.toml").write_text('[automation]\nlow = "ask"\n')

    assert main.main(["fleet", "alias", "orders", "bookings-api"]) == 0, capsys.readouterr().err

    assert ServiceNames.of(read_settings(config)[1].service).match("bookings-api") == "orders"
    assert sorted(it.name for it in config.parent.glob("*.toml")) == [
        *("fleet.toml", "incident-commander.toml", "policy.toml")
    ]


def test_an_ignored_name_is_stored_in_the_data_directory(config: Path) -> None:
    paths = DataPaths(config.parent / "run").make()

    for name in ("kube-proxy", "shop/./istio", "kube-proxy"):
        assert main.main(["fleet", "ignore", name, "--data-dir", str(paths.root)]) == 0

    assert read_ignored_services(paths) == ("kube-proxy", "shop/./istio")


def test_the_settings_of_an_instance_are_found_from_any_directory(
    config: Path, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory
) -> None:
    paths = DataPaths(config.parent / "run").make()
    prepare(config, paths)
    monkeypatch.chdir(tmp_path_factory.mktemp("elsewhere"))

    # No engine is running. The alias is still written and takes effect at the next start.
    assert main.main(["fleet", "alias", "orders", "sales", "--data-dir", str(paths.root)]) == 1

    assert ServiceNames.of(read_settings(config)[1].service).match("sales") == "orders"
    # Repeating the command applies the alias instead of rejecting it as a duplicate.
    assert main.main(["fleet", "alias", "orders", "sales", "--data-dir", str(paths.root)]) == 1
