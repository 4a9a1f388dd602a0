"""A finding about a dependency needs proof, and its tests keep their rate."""

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from engine.cli.connect.managed_databases import managed_database_lines
from engine.config.loader import read_settings
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.mapping.externals import (
    Call,
    CallHistory,
    FreshTest,
    Outcome,
    Proof,
    judge,
    may_test,
    resolver_verdicts,
    untested_verdict,
)
from engine.observe.checks.mapping.read import dependencies
from engine.observe.checks.traffic.sockets import TcpSocket
from engine.observe.topology.externals import server_settings, setting_at
from engine.observe.topology.mentions import mentioned_addresses
from engine.observe.topology.model import Connection, ExternalDependency, SystemMap
from engine.observe.topology.proxy.model import Address

OLD, NEW = "192.0.2.1", "192.0.2.2"
REFUSED = FreshTest(Outcome.NO_CONNECTION, "connection refused", (OLD,))
UNTRUSTED = FreshTest(Outcome.UNTRUSTED, "expired", (OLD,))


def works(address=OLD):
    return FreshTest(Outcome.GREETED, addresses=(address,))


def call(port=5432, **more):
    address = Address("x.test", port)
    return Call(caller="app", name=str(address), setting=setting_at(address), **more)


def history(*tests):
    found = CallHistory()
    for number, test in enumerate(tests):
        found.add(test, number)
    return found


@pytest.mark.parametrize(
    ("port", "tests", "state", "severity", "is_needed"),
    [
        (5432, [REFUSED], "unknown", "INFO", False),
        (5432, [works(), REFUSED], "down", "CRITICAL", True),
        (443, [works(), REFUSED], "down", "CRITICAL", False),
        (443, [UNTRUSTED], "unknown", "INFO", False),
        (443, [works(), UNTRUSTED], "down", "CRITICAL", False),
        (6379, [FreshTest(Outcome.NO_GREETING)], "unknown", "INFO", False),
    ],
)
def test_a_failure_counts_only_if_the_test_has_passed_before(
    port, tests, state, severity, is_needed
):
    health, finding, _ = judge(call(port), history(*tests), 9, once=False)
    found = (health.state, finding.severity.name, bool(finding.value & Proof.IS_NEEDED))
    assert found == (state, severity, is_needed)


@pytest.mark.parametrize(
    ("port", "answers", "is_stale"),
    [
        (5432, [OLD, NEW, NEW, NEW], True),
        (5432, [OLD, NEW, OLD, NEW, NEW, NEW], False),
        (443, [OLD, NEW, NEW, NEW], False),
        (5432, [OLD, *[NEW] * 20, *[OLD] * 20, NEW, NEW, NEW], True),
    ],
)
def test_a_name_with_rotating_addresses_leaves_no_stale_pool(port, answers, is_stale):
    connected = call(port, sockets=(TcpSocket(1, 40_000, f"{OLD}:{port}"),))
    verdict = judge(connected, history(*map(works, answers)), 9, once=False)
    assert (verdict.finding is not None) == is_stale


def test_a_moved_name_alone_does_not_show_that_the_caller_is_affected():
    connected = call(sockets=(TcpSocket(1, 40_000, f"{OLD}:5432"),))
    finding = judge(connected, history(*map(works, (OLD, NEW, NEW, NEW))), 9, once=False).finding
    assert not finding.value & Proof.IS_NEEDED


@pytest.mark.parametrize(
    ("calm_s", "deep", "expected"),
    [(0, True, ("down", True)), (120, True, ("unknown", False)), (120, False, ("unknown", None))],
)
def test_a_wait_that_is_usual_without_an_incident_proves_nothing(calm_s, deep, expected):
    waiting, known = call(443, is_awaited=True), CallHistory()
    for second in range(30, calm_s + 91, 30):
        known.is_due(waiting, 1_000 * second, deep=deep and second > calm_s)
        known.add(works(), 1_000 * second)
    health, finding, _ = judge(waiting, known, 1_000 * second, once=False)
    assert (health.state, finding and bool(finding.value & Proof.IS_NEEDED)) == expected


def test_a_lasting_wait_for_a_database_does_not_become_usual():
    waiting, known = call(is_awaited=True), CallHistory()
    for second in range(30, 301, 30):
        known.is_due(waiting, 1_000 * second, deep=False)
        known.add(works(), 1_000 * second)
    assert judge(waiting, known, 1_000 * second, once=False).health.state == "down"


def test_a_rejected_certificate_of_a_database_counts_if_its_caller_verifies_it():
    verified = replace(call(), setting=replace(call().setting, verifies="full"))
    assert judge(verified, history(works(), UNTRUSTED), 9, once=False).health.state == "down"


@pytest.mark.parametrize(
    ("others", "is_awaited", "check"),
    [
        ([{"received_last": True, "quiet_ms": 60_000}] * 9, False, "external.stale_pool"),
        ([{"received_last": True, "quiet_ms": 20}], False, "external.stale_pool"),
        ([{"received_last": True, "quiet_ms": 20}] * 9, False, None),
        ([{"sent_last": True, "quiet_ms": 9_000}] * 9, True, "external.busy"),
    ],
)
def test_one_dead_connection_among_many_in_use_is_no_stale_pool(others, is_awaited, check):
    states = ({"is_lost": True}, *others)
    pool = tuple(TcpSocket(n, 40_000 + n, f"{OLD}:5432", **it) for n, it in enumerate(states))
    finding = judge(call(sockets=pool, is_awaited=is_awaited), history(works()), 9, once=True)[1]
    assert (finding and finding.check) == check


def test_a_test_from_before_the_loss_proves_no_stale_pool():
    lost, known = (
        call(sockets=(TcpSocket(1, 40_000, f"{OLD}:5432", is_lost=True),)),
        history(works()),
    )
    known.is_due(lost, 2_000, deep=True)
    assert judge(lost, known, 20_000, once=False)[1:] == (None, True)


@pytest.mark.parametrize(
    ("result", "deep", "expected"), [(works(), False, 20), (works(), True, 90), (REFUSED, True, 2)]
)
def test_the_number_of_tests_in_twenty_minutes(result, deep, expected):
    known, count = CallHistory(), 0
    for now_ms in range(1_000, 1_201_000, 1_000):
        if known.is_due(call(), now_ms, deep=deep):
            known.add(result, now_ms)
            count += 1
    assert count == expected


def test_a_peer_that_no_setting_names_gets_no_connection_and_is_not_up():
    webhook = call(443, is_observed=True, sockets=(TcpSocket(1, 40_000, f"{OLD}:443"),))
    assert not may_test(webhook, is_proxy=False)
    assert untested_verdict(webhook).health.state == "unknown"


def test_a_second_name_server_makes_the_first_one_a_warning():
    silent = history(works(), FreshTest(Outcome.NO_LOOKUP, "does not answer"))

    def severities(other):
        found = resolver_verdicts(
            [(call(53), silent), (call(53), other)], is_needed=True, once=False
        )
        return [it.finding.severity.name for it in found if it.finding]

    assert (severities(history(works())), severities(silent)) == (["WARNING"], ["CRITICAL"])


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["DB=postgresql://u:p@d.test:25060/a"], [("postgres", False, "", "")]),
        (["R=rediss://r.test:6380", "PGSSLMODE=verify-ca"], [("redis", True, "", "")]),
        (
            ["DB_HOST=d.test", "DB_PORT=5432", "PGSSLMODE=verify-ca", "PGSSLROOTCERT=/etc/a.pem"],
            [("postgres", False, "ca", "/etc/a.pem")],
        ),
        (["API=https://a.test", "HTTPS_PROXY=http://p.test:3128"], [("http", False, "", "")]),
    ],
)
def test_the_settings_give_the_protocol_and_the_authorities(lines, expected):
    found = server_settings(lines, mentioned_addresses(lines))
    assert [(it.kind, it.is_tls, it.verifies, it.own_authority) for it in found] == expected


def test_connect_gives_the_steps_for_a_managed_database_until_it_has_an_account():
    externals = (ExternalDependency("d.test:3306", kind="mysql"), ExternalDependency("a.test:443"))
    found = SystemMap(externals=externals, connections=(Connection("app", "d.test:3306", ()),))
    text = "\n".join(managed_database_lines(found, {}))
    assert 'address = "d.test:3306"' in text
    assert "localhost" not in text
    assert not list(managed_database_lines(found, {"db": DatastoreConfig(address="d.test")}))


@pytest.mark.parametrize("kind", ["mysql", "postgres"])
def test_the_settings_that_connect_prints_are_valid(kind, tmp_path):
    found = SystemMap(externals=(ExternalDependency("d.test:3306", kind=kind),))
    text = "\n".join(managed_database_lines(found, {}))
    (file := tmp_path / "settings.toml").write_text(text[text.index("[[service]]") :])
    assert not list(managed_database_lines(found, read_settings(file)[0].checks.datastore))


def test_connect_says_what_is_off_for_each_store_also_without_the_steps():
    stores = (
        ExternalDependency("d.test:5432", kind="postgres"),
        ExternalDependency("r.test:6379", kind="redis"),
    )
    lines = managed_database_lines(SystemMap(externals=stores), {}, with_steps=False)
    assert [it.split()[0] for it in lines] == [it.name for it in stores]


@pytest.mark.parametrize(
    ("earlier", "check"),
    [([], "external.unresponsive"), ([OLD], "external.unresponsive"), ([NEW], "external.cut_off")],
)
def test_an_entry_of_the_hosts_file_is_the_cause_if_another_address_has_worked(earlier, check):
    known = history(*map(works, earlier), replace(REFUSED, is_listed=True))
    finding = judge(call(), known, 9, once=False).finding
    assert (finding.check, finding.next_command) == (check, "grep -nw x.test /etc/hosts")


def test_a_rule_of_this_machine_is_not_the_fault_of_the_provider():
    blocked = replace(REFUSED, rule=("tcp dport 5432 drop", "nsenter -n -t 7 nft list ruleset"))
    finding = judge(call(container="app-1"), history(works(), blocked), 9, once=False).finding
    assert (finding.check, finding.next_command) == ("external.cut_off", blocked.rule[1])
    assert "tcp dport 5432 drop" in finding.summary


@pytest.mark.parametrize(("blocked", "has_rule"), [({OLD}, False), ({OLD, NEW}, True)])
def test_a_rule_is_the_cause_only_if_no_tested_address_gets_past_it(monkeypatch, blocked, has_rule):
    def firewall(_pid, address, _port):
        return ("drop", "nft list ruleset") if address in blocked else None

    monkeypatch.setattr(
        dependencies, "fresh_test", lambda *_: replace(REFUSED, addresses=(OLD, NEW))
    )
    collector = dependencies.DependencyCollector(lambda: None, tuple, firewall)
    assert bool(collector._test(Mock(pid=1), call()).rule) is has_rule
