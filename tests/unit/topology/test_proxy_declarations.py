"""Every part of the product recognises a proxy by the same names, which its integration declares."""

import re
import signal
import subprocess

import pytest

from engine.core.integrations import Role, integration_of, integrations, integrations_with
from engine.integrations.docker.validators import validation_command
from engine.integrations.systemd.selection import Package, UnitFacts, reason_to_omit
from engine.observe.changes.host.servers import SERVERS, check_arguments, server_of
from engine.observe.checks.traffic.blocking import address_rule, agent_rule
from engine.observe.checks.traffic.conventions import TRAFFIC
from engine.observe.checks.traffic.read.processes import web_server_of
from engine.observe.platforms.health_checks import is_proxy
from engine.observe.topology.proxy.programs import PROXIES, program_named
from engine.observe.topology.proxy.read import config_of_processes
from tests.programs import installed


def proxy_names(*, has_parser: bool) -> frozenset[str]:
    """Return the process names of the web servers whose configuration has a parser, or has none."""
    parsed = integrations_with("proxy")
    return frozenset(
        name
        for key, it in integrations().items()
        if it.role is Role.PROXY and (key in parsed) is has_parser
        for name in it.programs.split("|")
        if re.fullmatch(r"[\w-]+", name)
    )


PARSED, UNPARSED = (sorted(proxy_names(has_parser=it)) for it in (True, False))


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a process with a name, and returns its id."""
    started = []

    def run(name):
        (program := tmp_path / name).symlink_to(installed("cat"))
        started.append(it := subprocess.Popen(["cat"], executable=program, stdin=-1, stdout=-1))
        it.stdin.write(b"\n")
        it.stdin.flush()
        it.stdout.readline()
        return it.pid

    yield run
    for it in started:
        it.communicate()


def test_each_proxy_with_a_parser_also_declares_its_traffic():
    proxies = {name for name, it in integrations().items() if it.role is Role.PROXY}

    assert set(PROXIES.all) == set(TRAFFIC.all) < proxies
    assert {integration_of(it) for it in (*PARSED, *UNPARSED)} == proxies
    assert {"nginx-debug", "httpd-prefork"} <= set(PARSED)


@pytest.mark.parametrize("name", PARSED)
def test_the_map_the_logs_and_the_change_log_recognise_the_same_process(name, start):
    key, pid = integration_of(name), start(name)

    assert program_named(name).parse is PROXIES.of(key).parse
    assert config_of_processes([pid]).unsupported_program == ""
    assert web_server_of([pid]) == name
    assert TRAFFIC.of(key).how_to_enable
    assert server_of(name) is SERVERS.of(key)
    has_rules = TRAFFIC.of(key).block_rules is not None
    assert ("192.0.2.7" in address_rule(name, "192.0.2.7", is_forwarded=False)) is has_rules
    assert ("Greedy" in agent_rule(name, "Greedy/1")) is has_rules


@pytest.mark.parametrize("name", UNPARSED)
def test_a_web_server_without_a_parser_is_reported_as_such(name, start):
    assert config_of_processes([start(name)]).unsupported_program == name


@pytest.mark.parametrize("name", [*PARSED, *UNPARSED])
def test_discovery_selects_each_web_server_even_while_it_is_stopped(name):
    def reason(stem):
        unit = {"Id": f"{stem}.service", "FragmentPath": f"/usr/lib/systemd/system/{stem}.service"}
        return reason_to_omit(unit, UnitFacts(package=Package(stem)))

    assert is_proxy(name)
    assert not reason(name)
    assert reason("thermald")


@pytest.mark.parametrize("name", [it for it in PARSED if server_of(it)])
def test_a_configuration_is_checked_alike_on_the_host_and_in_a_container(name):
    server, proxy = server_of(name), program_named(name)
    assert server.prefix_options == ((proxy.prefix_option,) if proxy.prefix_option else ())
    assert not server.reload_signal or server.reload_signal in signal.Signals.__members__
    for option in proxy.file_options:
        words = [name, option, "/etc/own"]
        assert check_arguments(server, words, "/") == (*server.check, option, "/etc/own")
        assert validation_command((), words) == (name, *server.check, option, "/etc/own")


def test_a_script_that_starts_a_proxy_is_not_taken_for_its_process(start):
    assert server_of("apache2ctl").name == "apache"
    assert not web_server_of([start("apache2ctl")])
    assert program_named("apache2ctl") is None
    assert validation_command((), ["apache2-foreground"]) == ("apache2ctl", "-t")
