"""The probes of several machines tell a dead host from a broken path."""

import pytest

from engine.observe.checks.model import CheckReport
from engine.observe.checks.network.verdicts import Machine, network_findings
from engine.observe.checks.reachability import PathProbe, ProbeOutcome
from engine.observe.checks.traffic_readings import ServiceSockets

NOW_MS = 1_000_000
OK, REFUSED, LOST = ProbeOutcome


def probe(outcome, node="db", failing_ms=6_000, callers=("shop",)):
    failing_ms *= outcome is not OK
    return PathProbe(
        node=node,
        service="pg",
        address=f"{node}:5432",
        outcome=outcome,
        failing_ms=failing_ms,
        callers=callers,
    )


def machine(name, *paths, age_ms=0, is_accepting=True):
    sockets = (ServiceSockets(service="pg", is_accepting=is_accepting),)
    return Machine(
        name, ("pg",), CheckReport(at_ms=0, paths=paths, sockets=sockets), NOW_MS - age_ms
    )


def findings(*machines):
    return list(network_findings({it.name: it for it in machines}, NOW_MS))


def verdicts(*machines):
    return [(node, it.check) for node, it in findings(*machines)]


def test_a_silent_host_that_nobody_reaches_is_down():
    ((node, found),) = findings(
        machine("a", probe(LOST)), machine("b", probe(LOST)), machine("db", age_ms=7_000)
    )
    assert (node, found.check, found.affected) == ("db", "host.down", ("pg",))
    assert found.details == ("From a: db:5432 (no answer)", "From b: db:5432 (no answer)")


@pytest.mark.parametrize("answer", [OK, REFUSED])
def test_a_silent_host_that_answers_anybody_is_not_down(answer):
    hosts = machine("a", probe(LOST)), machine("b", probe(answer)), machine("db", age_ms=60_000)
    assert verdicts(*hosts) == []


def test_silence_alone_or_a_short_failure_shows_nothing():
    assert verdicts(machine("a"), machine("db", age_ms=60_000)) == []
    assert verdicts(machine("a", probe(LOST, failing_ms=2_000)), machine("db", age_ms=7_000)) == []


@pytest.mark.parametrize("outcome", [LOST, REFUSED])
def test_a_port_that_only_one_host_cannot_reach_is_a_broken_path(outcome):
    ((node, found),) = findings(
        machine("a", probe(outcome)), machine("b", probe(OK)), machine("db")
    )
    assert (node, found.check, found.service) == ("a", "network.path", "pg")
    assert "but b can" in found.summary


def test_a_service_that_is_down_or_stuck_is_no_broken_path():
    assert verdicts(machine("a", probe(REFUSED)), machine("db")) == []
    assert verdicts(machine("a", probe(LOST)), machine("db", is_accepting=False)) == []
    assert verdicts(machine("a", probe(LOST)), machine("db")) == [("a", "network.path")]


def test_a_host_that_has_just_died_is_no_broken_path():
    assert verdicts(machine("a", probe(LOST)), machine("db", age_ms=4_900)) == []


def test_a_machine_that_reaches_nobody_blames_no_single_host():
    alone = machine("a", probe(LOST), probe(LOST, "db2"))
    others = machine("db", probe(OK, "db2"), age_ms=7_000), machine("db2", age_ms=7_000)
    assert verdicts(alone, *others) == [("a", "host.isolated")]
