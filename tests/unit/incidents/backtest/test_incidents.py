from dataclasses import replace

import numpy as np
import pytest

from engine.checks.model import FindingSeverity
from engine.incidents.backtest.analysis import BacktestIncident
from engine.incidents.backtest.incidents import find_incidents
from engine.incidents.backtest.proposals import propose_fix
from engine.telemetry.promql.model import CLIENT_LATENCY, LATENCY, REQUESTS
from tests.unit.incidents.backtest.simulated_shop import DAY, Shop, at_s

START = 3 * DAY + 840
FAULT = slice(START, START + 30)
with_and_without_graph = pytest.mark.parametrize("has_graph", [True, False])


@pytest.fixture
def shop():
    shop = Shop(5)
    shop.add_routine()
    return shop


def pages(shop, anomalies=(), *, has_graph=True):
    found = find_incidents(shop.history(has_graph=has_graph), anomalies)
    return [it for it in found.incidents if it.is_call]


def suspect(incident):
    return next((it.service for it in incident.suspects), "unknown")


def fix(shop, incident):
    return propose_fix(incident, tuple(shop.releases)).words


@with_and_without_graph
@pytest.mark.parametrize("seed", range(3))
def test_two_weeks_of_normal_operation_page_nobody(seed, has_graph):
    shop = Shop(14, seed)
    shop.add_routine()
    assert pages(shop, has_graph=has_graph) == []


def test_a_nightly_job_is_listed_as_a_routine(shop):
    routines = find_incidents(shop.history(), ()).routines
    assert ("orders", 5) in {(it[0].service, len(it)) for it in routines}


def test_a_much_worse_night_is_an_incident(shop):
    shop.seconds["orders"][3 * DAY + 120 : 3 * DAY + 160] *= 8
    assert [suspect(it) for it in pages(shop)] == ["orders"]


def test_failures_that_recur_every_day_page_once(shop):
    for day in range(5):
        shop.failing["search"][day * DAY + 1_000 : day * DAY + 1_020] = 0.2
    assert [it.since_s // 60 for it in pages(shop)] == [at_s(999) // 60]


@with_and_without_graph
@pytest.mark.parametrize(("signal", "value"), [("failing", 0.4), ("seconds", 2.0)])
def test_the_dependency_is_blamed_and_not_restarted(shop, signal, value, has_graph):
    getattr(shop, signal)["payments"][FAULT] = value
    (found,) = pages(shop, has_graph=has_graph)
    assert (suspect(found), fix(shop, found)) == ("payments", "nothing")
    assert (found.since_s, found.until_s) == (at_s(START - 1), at_s(START + 29))
    assert found.at_s == at_s(START + 2)


def test_a_long_incident_does_not_become_the_baseline(shop):
    shop.failing["catalog"][START : START + 600] = 0.03
    (found,) = pages(shop)
    assert found.until_s == pytest.approx(at_s(START + 600), abs=300)


def test_a_gradual_slowdown_is_one_incident(shop):
    shop.seconds["payments"][START : START + 300] += np.linspace(0, 3, 300)
    assert [suspect(it) for it in pages(shop)] == ["payments"]


@with_and_without_graph
def test_a_bad_release_is_rolled_back(shop, has_graph):
    shop.release("checkout", START, "v9")
    shop.failing["checkout"][FAULT] = 0.3
    (found,) = pages(shop, has_graph=has_graph)
    assert fix(shop, found) == "roll back checkout from v9"


@pytest.mark.parametrize("released", ["front", "search"])
def test_a_release_of_a_victim_or_a_bystander_is_not_blamed(shop, released):
    shop.release(released, START - 12)
    shop.failing["payments"][FAULT] = 0.4
    (found,) = pages(shop)
    assert (suspect(found), found.change) == ("payments", "")


@with_and_without_graph
@pytest.mark.parametrize(("service", "named"), [("postgres", "postgres"), ("", "db-1")])
def test_a_finding_outweighs_the_symptoms_of_its_clients(shop, service, named, has_graph):
    shop.finding("disk.full", service, START, START + 30)
    shop.failing["orders"][FAULT] = 0.6
    (found,) = pages(shop, has_graph=has_graph)
    assert (suspect(found), fix(shop, found)) == (named, "nothing")
    assert "disk.full" in found.summary


def test_a_finding_that_was_there_while_all_was_well_is_not_the_cause(shop):
    shop.finding("datastore.connections", "postgres", DAY, 5 * DAY)
    shop.failing["payments"][FAULT] = 0.4
    assert suspect(pages(shop)[-1]) == "payments"


def test_a_warning_alone_is_a_minor_issue(shop):
    shop.finding("disk.filling", "postgres", START, START + 300, FindingSeverity.WARNING)
    found = find_incidents(shop.history(), ()).incidents
    assert [it.is_call for it in found if it.signal == "disk.filling"] == [False]


@with_and_without_graph
def test_a_service_that_stops_reporting_is_blamed_for_its_callers_failures(shop, has_graph):
    shop.failing["payments"][FAULT], shop.scraped["payments"][FAULT] = 1.0, False
    assert [suspect(it) for it in pages(shop, has_graph=has_graph)] == ["payments"]


@with_and_without_graph
def test_a_collapse_of_traffic_is_an_incident_of_unknown_cause(shop, has_graph):
    shop.demand[FAULT] *= 0.2
    (found,) = pages(shop, has_graph=has_graph)
    assert (suspect(found), fix(shop, found)) == ("unknown", "nothing")
    assert found.until_s == at_s(START + 29)


def test_an_expired_certificate_explains_a_collapse_of_traffic(shop):
    shop.demand[FAULT] *= 0.05
    shop.finding("certificate.expired", "front", START, START + 30)
    assert [it.checks for it in pages(shop)] == [("certificate.expired",)]


def test_services_that_fail_alike_without_other_evidence_have_an_unknown_cause(shop):
    shop.failing["payments"][FAULT] = shop.failing["catalog"][FAULT] = 0.3
    assert [suspect(it) for it in pages(shop)] == ["unknown"]


def test_a_second_fault_during_a_long_one_is_its_own_incident(shop):
    shop.failing["search"][START : START + 300] = 0.2
    shop.failing["payments"][START + 120 : START + 150] = 0.5
    assert [suspect(it) for it in pages(shop)] == ["search", "payments"]


@pytest.mark.parametrize(
    ("restarts", "words"), [((29,), "restart payments"), ((10, 29), "nothing")]
)
def test_a_restart_is_proposed_if_one_ended_the_incident_and_none_failed_to(shop, restarts, words):
    shop.failing["payments"][FAULT] = 0.4
    for it in restarts:
        shop.restart("payments", START + it)
    assert [fix(shop, it) for it in pages(shop)] == [words]


@pytest.mark.parametrize(("signal", "count"), [("charges_failed", 1), ("cpu_throttled", 0)])
def test_an_anomaly_pages_only_if_it_counts_failures(shop, signal, count):
    anomaly = BacktestIncident(at_s(START + 3), at_s(START), at_s(START + 20), "payments", signal)
    assert len(pages(shop, [anomaly])) == count


def test_a_dependency_that_deviates_only_later_is_not_blamed(shop):
    shop.failing["checkout"][FAULT] = 0.3
    shop.seconds["orders"][START + 5 : START + 30] = 1.0
    assert [suspect(it) for it in pages(shop)] == ["checkout"]


def test_a_warning_of_a_data_store_explains_services_that_fail_together(shop):
    shop.failing["payments"][FAULT], shop.failing["catalog"][FAULT] = 0.5, 0.2
    shop.finding("datastore.connections", "postgres", START, START + 30, FindingSeverity.WARNING)
    assert [suspect(it) for it in pages(shop)] == ["postgres"]


def test_a_release_of_a_service_that_only_lost_its_callers_is_not_blamed(shop):
    shop.release("orders", START - 10)
    shop.demand[FAULT] *= 0.2
    assert [suspect(it) for it in pages(shop)] == ["unknown"]


def test_an_external_dependency_is_named_from_its_callers_metrics(shop):
    shop.seconds["payments"][FAULT] = 2.0
    history = shop.history()
    calls = {("payments", f"{CLIENT_LATENCY}.to.psp.example"): history.series["payments", LATENCY]}
    found = find_incidents(replace(history, series={**history.series, **calls}), ()).incidents
    assert [suspect(it) for it in found if it.is_call] == ["psp.example"]


def test_a_service_that_crashes_because_its_data_store_is_down_is_a_victim(shop):
    shop.finding("service.down", "postgres", START, START + 30)
    shop.finding("service.down", "orders", START + 1, START + 30)
    shop.restart("orders", START + 2)
    shop.failing["orders"][FAULT], shop.scraped["orders"][FAULT] = 1.0, False
    assert [suspect(it) for it in pages(shop)] == ["postgres"]


def test_a_probe_that_fails_for_days_does_not_absorb_later_incidents(shop):
    shop.finding("service.down", "front", DAY + 30, 5 * DAY)
    shop.failing["front"][FAULT] = 0.4
    assert len(pages(shop)) == 2


def test_a_replica_that_is_not_scraped_is_not_a_collapse_of_traffic(shop):
    history = shop.history()
    history.series["catalog", REQUESTS][FAULT] *= 0.45
    assert not any(it.is_call for it in find_incidents(history, ()).incidents)


def test_a_daily_job_that_ends_early_is_not_a_collapse_of_traffic(shop):
    for day in range(5):
        shop.demand[day * DAY + 200 : day * DAY + (275 if day == 3 else 290)] += 200
    assert pages(shop) == []


@pytest.mark.parametrize(("signal", "value"), [("failing", 0.4), ("seconds", 2.0)])
def test_a_dependency_behind_unmeasured_calls_is_blamed(signal, value):
    shop = Shop(4, calls={"front": {"payments": 0.5}, "payments": {"fraud": 1.0}, "fraud": {}})
    getattr(shop, signal)["fraud"][FAULT] = value
    found = find_incidents(replace(shop.history(), calls=(("front", "payments"),)), ()).incidents
    assert [suspect(it) for it in found if it.is_call] == ["fraud"]
