"""Discovery of logs, listening programs and startup settings from the kernel, with real processes."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from engine.config.discovery.aliases import with_unique_aliases
from engine.config.discovery.calls import infer_calls
from engine.config.discovery.log_selection import WrittenFile, choose_logs, looks_like_log
from engine.config.discovery.processes import metrics_addresses, with_processes
from engine.observe.platforms.discovered import DiscoveredService, kind_of, service_kind

Started = Callable[..., DiscoveredService]
PARENT = (
    "import subprocess, sys; subprocess.run([sys.executable, '-c', sys.argv[1], *sys.argv[2:]])"
)
"""A program whose child process does the serving, as in php-fpm and nginx."""
LOG_LINE = "2026-05-01 12:00:00 [error] upstream timed out\n"


@pytest.fixture
def start() -> Iterator[Started]:
    """Start a program that prints a line when it is ready and exits when its stdin closes."""
    running: list[subprocess.Popen[bytes]] = []

    def started(code: str, *words: str, **variables: str) -> DiscoveredService:
        process = subprocess.Popen(
            [
                sys.executable,
                "-c",
                PARENT,
                f"import sys\n{code}\nprint(flush=True)\nsys.stdin.read()",
                *words,
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=variables,
        )
        running.append(process)
        assert process.stdout is not None
        assert process.stdout.readline()
        return with_processes(
            DiscoveredService(name="a", location="p", resource={}, pid=process.pid)
        )

    yield started
    for process in running:
        process.communicate()


def test_a_log_held_open_by_a_child_is_found_and_data_files_are_ignored(
    start: Started, tmp_path: Path
) -> None:
    for name, holds in [
        ("app.log", LOG_LINE),
        ("recovery.log", "\0\1"),
        ("data.log", LOG_LINE),
        ("b.aof", "*1\n$3\nSET\n"),
    ]:
        (tmp_path / name).write_text(holds)
    files = "[open(f'{sys.argv[1]}/{name}', how) for name, how in [('data.log', 'r+'), ('recovery.log', 'a'), "

    found = start(f"held = {files} ('b.aof', 'a'), ('app.log', 'a')]]", str(tmp_path))

    assert found.log == str(tmp_path / "app.log")
    assert found.missing == ()


def test_a_missing_log_is_reported(start: Started) -> None:
    assert start("").missing == ("log (no log file found)",)


def test_a_supervisors_settings_are_not_attributed_to_its_programs(
    start: Started, monkeypatch: pytest.MonkeyPatch
) -> None:
    # This test is the parent process. The variables that the child inherits have been in our
    # environment since we started. A process that changed its title has overwritten the beginning
    # of its environment.
    ours = next(
        (it for it in reversed(Path("/proc/self/environ").read_text().split("\0")) if "=" in it), ""
    )
    inherited = dict([ours.split("=", 1)])

    assert (
        start("", **inherited, PRICES="http://prices/").startup_settings.variables
        == start("", PRICES="http://prices/").startup_settings.variables
    )


def test_a_database_is_recognised_by_its_listening_program_whatever_its_name(
    start: Started,
) -> None:
    found = start("import socket; held = socket.create_server(('127.0.0.1', 0))")

    assert "python" in found.program
    assert len(found.ports) == 1
    assert kind_of("shop-data mariadbd") == ("http", True)
    assert service_kind("shop-data mariadbd") == "datastore"
    assert service_kind("mysqld_exporter") == "http"
    assert kind_of("prometheus-redis-exporter") == ("http", False)


@pytest.mark.parametrize(
    ("variables", "aliases"),
    [
        ({"OTEL_SERVICE_NAME": "bookings-api"}, ("bookings-api",)),
        ({"OTEL_RESOURCE_ATTRIBUTES": "a=b,service.name=bookings%20api,c=d"}, ("bookings api",)),
        ({"OTEL_SERVICE_NAME": "A"}, ()),
        ({"NAME": "bookings-api"}, ()),
    ],
)
def test_a_services_telemetry_name_becomes_an_alias(
    start: Started, variables: dict[str, str], aliases: tuple[str, ...]
) -> None:
    assert next(with_unique_aliases([start("", **variables)])).aliases == aliases


def test_an_alias_shared_by_several_services_is_dropped() -> None:
    two = [DiscoveredService(name=it, location="p", resource={}, aliases=("shop",)) for it in "ab"]

    assert [it.aliases for it in with_unique_aliases(two)] == [(), ()]


def test_prometheus_is_found_at_its_configured_listen_address(tmp_path: Path) -> None:
    for pid, words in {
        "7": ["prometheus", "--web.listen-address=:19090", "--config.file=a"],
        "8": ["alertmanager", "--web.listen-address", "0.0.0.0:19093"],
        "9": ["nginx", "-c", "web.listen-address"],
    }.items():
        (tmp_path / pid).mkdir()
        (tmp_path / pid / "cmdline").write_text("\0".join([*words, ""]))

    assert metrics_addresses(tmp_path) == ("http://127.0.0.1:19090/", "http://127.0.0.1:19093/")


def test_configuration_files_give_a_proxys_upstreams_and_host_names(
    start: Started, tmp_path: Path
) -> None:
    (tmp_path / "sites").mkdir()
    (tmp_path / "proxy.conf").write_text("# http://127.0.0.1:5001\nhttp { include sites/*; }\n")
    (tmp_path / "sites" / "shop").write_text(
        "server { server_name shop.test *.shop.test _; location / { proxy_pass http://127.0.0.1:5000; } }\n"
    )

    proxy = start("", "-c", str(tmp_path / "proxy.conf"))

    assert proxy.sites == ("shop.test",)
    callees = [
        DiscoveredService(name=str(it), location="p", resource={}, ports=(it,))
        for it in (5000, 5001)
    ]
    assert [it.callee for it in infer_calls([proxy, *callees], {})] == ["5000"]


# --- choosing the log file ------------------------------------------------------------------------


def test_the_most_informative_file_is_chosen_as_the_log() -> None:
    output = WrittenFile("/log/api.log", b"GET / 200\n")
    silent = WrittenFile("/log/nginx-stdout.log")
    errors = WrittenFile("/log/error.log", b"", 4)
    requests = WrittenFile("/log/access.log", b'1.2.3.4 "GET / HTTP/1.1" 200\n', 5)
    levels = WrittenFile("/log/shop.log", b"12:00 WARN slow answer\n", 6)

    assert choose_logs([requests, errors, output])[0] is output
    assert choose_logs([silent, requests, errors])[0] is errors
    assert choose_logs([silent, requests, levels])[0] is levels
    assert choose_logs([silent])[0] is silent
    assert choose_logs([WrittenFile("/data/0001.log", b"\0\1\2", 1)]) == []


@pytest.mark.parametrize(
    ("end", "is_log"),
    [
        (LOG_LINE.encode(), True),
        (b'{"level":"info"}\n', True),
        (b"\x1b[31mred words\x1b[0m\n", True),
        (b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$5\r\nb c d\r\n", False),
        (b"SELECT 1\0", False),
        (b"", False),
    ],
)
def test_only_a_text_file_counts_as_a_log(end: bytes, is_log: bool) -> None:
    assert looks_like_log(end) is is_log
