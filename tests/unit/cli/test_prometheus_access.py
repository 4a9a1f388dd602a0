"""The tenant and the credentials of a Prometheus server, in ``connect`` and ``doctor``."""

import argparse
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.cli import CommandError
from engine.cli.common.finding import DoctorStatus
from engine.cli.connect import command as connect
from engine.cli.doctor.settings import examine_settings
from engine.config.discovery import scan
from engine.config.loader import read_settings
from engine.observe.platforms.discovered import DiscoveredService
from tests.unit.incidents.backtest.prometheus_double import Double, listening

LOGIN = "Basic YW5hOm9wZW4tc2VzYW1l"
CART = '[[service]]\nname = "cart"\n'


@pytest.fixture
def server() -> Iterator[Double]:
    double = Double(("cart", "other"), {"http_requests_total": lambda *_: 5.0})
    with listening(double):
        yield double


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the path of the settings, on a machine that has one service and a password file."""

    async def services(*_: object) -> tuple[DiscoveredService, ...]:
        return (DiscoveredService(name="cart", location="processes", resource={}),)

    monkeypatch.setattr(scan, "list_services", services)
    monkeypatch.setattr(scan, "metrics_addresses", tuple)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text("open-sesame\n")
    (tmp_path / "password").chmod(0o600)
    return tmp_path / "incident-commander.toml"


def run_connect(server: Double, *flags: str) -> int:
    parser = argparse.ArgumentParser()
    connect.add_arguments(parser)
    always = ("--only", "prometheus", "--no-start", "--yes", "--prometheus", server.url)
    return connect.run(parser.parse_args([*always, *flags]))


@pytest.mark.parametrize("has_settings", [False, True])
def test_connect_logs_in_and_saves_the_access_once_without_the_password(
    server: Double, file: Path, capsys: pytest.CaptureFixture[str], *, has_settings: bool
) -> None:
    if has_settings:
        file.write_text(CART)
    flags = "--prometheus-tenant shop --prometheus-username ana --prometheus-token-file password"

    assert [run_connect(server, *flags.split()) for _ in range(2)] == [0, 0]

    (saved,) = read_settings(file)[0].prometheus
    assert (saved.url, saved.tenant, saved.username) == (server.url, "shop", "ana")
    assert Path(saved.token_file) == file.with_name("password")
    assert server.shown == {LOGIN}
    assert "open-sesame" not in file.read_text() + capsys.readouterr().out


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        (("--prometheus-username", "ana"), "Put it in --prometheus-token-file"),
        (("--prometheus-username", "ana:open-sesame"), "without a colon"),
        (("--prometheus-tenant", "a b"), "not a tenant ID"),
    ],
)
def test_connect_rejects_invalid_access_before_it_asks_the_server(
    server: Double, file: Path, flags: tuple[str, ...], error: str
) -> None:
    with pytest.raises(CommandError, match=error) as raised:
        run_connect(server, *flags)

    assert "open-sesame" not in str(raised.value)
    assert not server.requests
    assert not file.exists()


def test_doctor_lists_what_is_read_and_what_is_left_out(server: Double, file: Path) -> None:
    access = f'username = "ana"\ntoken_file = "{file.with_name("password")}"\n'
    file.write_text(f'[[prometheus]]\nurl = "{server.url}"\n{access}{CART}')
    answer = server.answer
    # The fake server requires a time, which the real one does not.
    server.answer = lambda path, given: answer(path, {"time": "0", **given})

    shown = {it.detail: it.status for it in examine_settings(file) if "metrics" in it.name}

    assert shown["http_requests_total"] is DoctorStatus.OK
    assert any(it.startswith("not read. Requests of other") for it in shown)
    assert server.shown == {LOGIN}
