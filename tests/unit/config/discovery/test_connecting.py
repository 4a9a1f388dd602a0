"""Writing discovery results to a settings file: calls, names, ports, and changes on a rescan."""

import asyncio
import os
import socket
from pathlib import Path

import msgspec
import pytest

from engine.cli.connect import command as connect
from engine.config.discovery.calls import infer_calls
from engine.config.discovery.open_ports import with_open_ports
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.scan import _with_unique_names
from engine.config.discovery.settings_diff import new_and_missing_services, new_calls
from engine.config.discovery.settings_text import (
    call_text,
    free_ports,
    new_settings_text,
    services_text,
    with_mode,
)
from engine.config.discovery.sockets import read
from engine.config.discovery.table import calls_lines, table_lines
from engine.config.loader import read_settings
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredService,
    StartupSettings,
    kind_of,
    one_line,
)
from engine.observe.platforms.discovery_options import TOOLS
from engine.observe.telemetry.service_names import ServiceNames

ORDERS = DiscoveredService(
    name="OrderService",
    location="supervisord",
    resource={"type": "supervisord", "socket": "/run/s.sock", "program": "orders"},
    health="http://127.0.0.1:5000/healthz",
    log="/var/log/orders.json",
    log_format="json",
    aliases=("bookings-api",),
)
DB = DiscoveredService(
    name="db\x1b[31m", location="compose a\n[resources]", resource={}, program="postgres"
)
CALL = DiscoveredCall("OrderService", "db", CallEvidence.SOCKETS)


@pytest.mark.parametrize(
    ("text", "host", "is_named"),
    [
        ("http://orders:8080/", "orders", True),
        ("postgres://me:secret@orders/db", "orders", True),
        ("orders.shop.svc.cluster.local:80", "orders", True),
        ("a:1,orders:2", "orders", True),
        ("--upstream=ORDERS:80", "orders", True),
        ("http://old-orders:80", "orders", False),
        ("http://orders-db:80", "orders", False),
        ("reorders", "orders", False),
        ("ORDERS_BIN=/usr/sbin/orders", "orders", False),
        ("http://front/orders", "orders", False),
        ("https://orders.stripe.com/v1", "orders", False),
        ("https://orders.stripe.com/v1", "orders.stripe.com", True),
        ("/srv/ordersystem", "orders", False),
    ],
)
def test_a_host_is_recognised_inside_an_address(text: str, host: str, is_named: bool) -> None:
    assert StartupSettings([text]).names(host) is is_named


def test_a_port_matches_only_as_a_whole_number() -> None:
    assert StartupSettings(["http://localhost:5000/"]).names("localhost", 5000)
    assert not StartupSettings(["http://localhost:50001/"]).names("localhost", 5000)


def test_a_bare_port_in_a_variable_refers_to_localhost() -> None:
    assert StartupSettings(["STOCK_PORT=5000"]).names("localhost", 5000)
    assert not StartupSettings(["STOCKS=5000"]).names("localhost", 5000)


def test_an_environment_shared_by_all_services_implies_no_calls() -> None:
    shared = "RATES_URL=http://127.0.0.1:5000/"
    rates = DiscoveredService(
        name="rates",
        location="p",
        resource={},
        ports=(5000,),
        startup_settings=StartupSettings([shared]),
    )
    sorter = DiscoveredService(
        name="sorter", location="p", resource={}, startup_settings=StartupSettings([shared])
    )
    counter = DiscoveredService(
        name="counter",
        location="p",
        resource={},
        startup_settings=StartupSettings([shared, "PORT=5000"]),
    )

    found = infer_calls([rates, sorter, counter], {})

    assert [(it.caller, it.callee) for it in found] == [("counter", "rates")]


def _startup_settings(*texts: str) -> StartupSettings:
    return StartupSettings(texts, of_process=True)


def test_variables_inherited_from_a_supervisor_imply_no_calls() -> None:
    # nginx overwrites its environment with its process title, so its inherited variables cannot be
    # read.
    shared, own = "SITE_PORT=8080", "PRICES=http://127.0.0.1:5000/"
    front = DiscoveredService(name="nginx", location="supervisord", resource={}, ports=(8080,))
    prices = DiscoveredService(
        name="prices",
        location="supervisord",
        resource={},
        ports=(5000,),
        startup_settings=_startup_settings(shared),
    )
    others = [
        DiscoveredService(
            name="postgres",
            location="supervisord",
            resource={},
            startup_settings=_startup_settings(shared, "A=1"),
        ),
        DiscoveredService(
            name="api",
            location="supervisord",
            resource={},
            startup_settings=_startup_settings(shared, own),
        ),
        DiscoveredService(
            name="elsewhere",
            location="systemd",
            resource={},
            startup_settings=_startup_settings("SITE=localhost:8080"),
        ),
    ]

    found = infer_calls([front, prices, *others], {})

    assert {(it.caller, it.callee) for it in found} == {("api", "prices"), ("elsewhere", "nginx")}


def test_startup_settings_do_not_appear_in_repr() -> None:
    assert "secret" not in repr(
        DiscoveredService(
            name="a", location="b", resource={}, startup_settings=StartupSettings(["secret"])
        )
    )


def test_a_guess_that_contradicts_a_known_call_is_dropped() -> None:
    front = DiscoveredService(name="front", location="p", resource={}, after=("proxy",))
    proxy = DiscoveredService(name="proxy", location="p", resource={})

    assert infer_calls([front, proxy], {})[0].known_by is CallEvidence.GUESS
    assert infer_calls([front, proxy], {"proxy": frozenset({"front"})}) == (
        DiscoveredCall("proxy", "front", CallEvidence.SOCKETS),
    )


def test_services_with_the_same_name_are_distinguished_by_location() -> None:
    twice = [DiscoveredService(name=name, location=location, resource={}) for name, location in
             [("Orders", "docker"), ("orders", "systemd"), ("orders", "systemd"), ("db", "docker")]]  # fmt: skip

    assert [it.name for it in _with_unique_names(twice)] == [
        "Orders (docker)",
        "db",
        "orders (systemd)",
        "orders 2",
    ]


def test_the_engine_can_read_the_written_file_whatever_the_service_names(tmp_path: Path) -> None:
    services = _with_unique_names([ORDERS, DB])
    named = {it.location: it.name for it in services}
    call = DiscoveredCall("OrderService", named[one_line(DB.location)], CallEvidence.SOCKETS)
    metrics = Metrics("http://127.0.0.1:9090", ("http_requests_total",), "job")
    path = tmp_path / "a.toml"
    path.write_text(new_settings_text("My Shop", "observe", 4400, services, [call], metrics))

    settings, manifest, rules = read_settings(path)

    assert manifest.name == "my-shop"
    assert [(it.kind, it.stateful) for it in manifest.service] == [
        ("postgres", True),
        ("http", False),
    ]
    assert ServiceNames.of(manifest.service).match("Bookings.API") == "order-service"
    assert len(manifest.call) == 1
    assert rules.in_words() == "low observe, medium observe, high observe"
    assert settings.log[0].format == "json"
    assert settings.prometheus[0].discovers
    assert settings.ingest is not None
    assert settings.ingest.port == 4400


def test_changing_the_mode_changes_nothing_else_in_the_file(tmp_path: Path) -> None:
    path = tmp_path / "a.toml"
    text = new_settings_text("shop", "observe", 4400, [ORDERS], [], Metrics(""))
    path.write_text(with_mode(text, "auto") or "")

    assert read_settings(path)[2].in_words() == "low auto, medium auto, high auto"
    assert with_mode(path.read_text(), "observe") == text
    assert with_mode('policy = "mine.toml"', "auto") is None


def test_user_restrictions_survive_setting_auto_mode_again() -> None:
    auto = (
        with_mode(new_settings_text("shop", "observe", 4400, [ORDERS], [], Metrics("")), "auto")
        or ""
    )
    careful = auto.replace('high = "auto"', 'high = "observe"  # never')

    assert with_mode(careful, "auto") == careful
    assert (with_mode(careful, "ask") or "").replace("  # never", "") == with_mode(auto, "ask")
    loose = (with_mode(auto, "observe") or "").replace('low = "observe"', 'low = "auto"')
    assert with_mode(loose, "observe") == with_mode(auto, "observe")


def test_a_rescan_finds_added_and_removed_services(tmp_path: Path) -> None:
    path = tmp_path / "a.toml"
    database = msgspec.structs.replace(DB, name="db", location="docker")
    text = new_settings_text("shop", "ask", 4318, [ORDERS, database], [CALL], Metrics(""))
    # The user has renamed the service.
    path.write_text(text.replace('"OrderService"', '"Sales"'))
    settings, manifest, _ = read_settings(path)
    cart = DiscoveredService(name="cart", location="docker", resource={})

    new, gone = new_and_missing_services([ORDERS, cart], settings.resources, manifest)

    assert ([it.name for it in new], gone) == (["cart"], ("db",))
    path.write_text(f"{path.read_text()}\n{services_text(new, [])}")
    assert len(read_settings(path)[1].service) == 3


def test_a_call_that_was_seen_only_later_can_be_added(tmp_path: Path) -> None:
    path = tmp_path / "shop.toml"
    db = DiscoveredService(name="db", location="docker", resource={})
    path.write_text(new_settings_text("shop", "ask", 4318, [ORDERS, db], [], Metrics("")))
    manifest = read_settings(path)[1]
    guessed = DiscoveredCall("db", "OrderService", CallEvidence.GUESS)
    unknown = DiscoveredCall("OrderService", "cart", CallEvidence.SOCKETS)

    assert new_calls([CALL, guessed, unknown], manifest) == (CALL,)
    path.write_text(f"{path.read_text()}\n{call_text(CALL)}")
    assert not new_calls([CALL], read_settings(path)[1])


def test_calls_inferred_from_settings_are_added_only_to_a_file_without_calls(
    tmp_path: Path,
) -> None:
    path = tmp_path / "shop.toml"
    db, cart = [DiscoveredService(name=it, location="docker", resource={}) for it in ("db", "cart")]
    named = [DiscoveredCall("OrderService", it, CallEvidence.ENVIRONMENT) for it in ("db", "cart")]
    path.write_text(new_settings_text("shop", "ask", 4318, [ORDERS, db, cart], [], Metrics("")))

    assert new_calls(named, read_settings(path)[1]) == tuple(named)
    path.write_text(f"{path.read_text()}\n{call_text(named[0])}")
    assert not new_calls(named, read_settings(path)[1])


def test_finding_no_calls_is_reported_with_the_consequence_and_the_fix() -> None:
    cart = DiscoveredService(name="cart", location="docker", resource={})

    (line,) = calls_lines([], [ORDERS, cart])

    assert "may be slow or impossible" in line
    assert line.endswith('calls = ["NAME"]')
    assert not [*calls_lines([], [ORDERS])]
    assert [*calls_lines([CALL], [ORDERS, cart])] == [*calls_lines([CALL])]


def test_the_first_large_enough_range_of_consecutive_free_ports_is_chosen() -> None:
    assert free_ports([], 6) == 4318
    assert free_ports([4318, 4320, 4325], 6) == 4326


def test_the_table_shows_available_actions_and_missing_telemetry() -> None:
    rows = list(table_lines([ORDERS, DB], Metrics("", services=frozenset({"db\x1b[31m"}))))

    assert rows[1].split("  ")[-1] == "restart"
    assert "status, health endpoint, log" in rows[1]
    assert "monitored only" in rows[2]
    assert "metrics" in rows[2]


@pytest.mark.parametrize(
    ("program", "kind"),
    [
        ("postgres", ("postgres", True)),
        ("postgresql@15-main", ("postgres", True)),
        ("valkey", ("redis", True)),
        ("rabbitmq", ("http", True)),
        ("orders", ("http", False)),
    ],
)
def test_databases_are_known_by_their_program(program: str, kind: tuple[str, bool]) -> None:
    assert kind_of(program) == kind


def test_sockets_are_read_as_the_kernel_lists_them() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)) as client:
            rows = list(read(Path("/proc/net/tcp").read_text()))
            ours = client.getsockname()[1]

    assert [(it.address, it.listens) for it in rows if it.port == port and it.listens] == [
        ("127.0.0.1", True)
    ]
    # Another connection may use the same local port for a different peer port.
    assert ("127.0.0.1", port) in [(it.peer, it.peer_port) for it in rows if it.port == ours]
    mapped = "  0: 0000000000000000FFFF00000100007F:1F90 " + "0" * 32 + ":0000 0A 0 0 0 0 0 77 1"
    assert next(iter(read(f"head\n{mapped}"))).address == "127.0.0.1"


async def test_only_databases_get_a_tcp_health_check() -> None:
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    shared = {"location": "p", "resource": {}, "ports": (port,)}
    async with server:
        found = await with_open_ports(
            (
                DiscoveredService(name="db", program="mariadbd", pid=os.getpid(), **shared),
                DiscoveredService(name="pool", program="php-fpm", pid=os.getpid(), **shared),
                DiscoveredService(name="elsewhere", program="mariadbd", **shared),
            )
        )

    assert [it.health for it in found] == [f"tcp://127.0.0.1:{port}", "", ""]


def test_the_command_offers_every_supported_tool() -> None:
    # The command keeps its own list so that ``--help`` imports nothing.
    assert connect.TOOLS == TOOLS
