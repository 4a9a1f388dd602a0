from dataclasses import replace

import numpy as np
import pytest

from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql.model import (
    CLIENT_LATENCY,
    LATENCY,
    MEMORY,
    REQUESTS,
    PastFinding,
)
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.fleet_history import NODE_LOST, merge_starts
from engine.reports.backtest.incidents import find_incidents
from engine.reports.backtest.proposals import propose_fix
from engine.reports.backtest.query_plan import TRANSACTION_AGE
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
    assert fix(shop, found) == "roll back checkout from v9 to 1.1.0"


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


def lose_node(shop, services, first, severity=FindingSeverity.CRITICAL):
    found = CheckFinding(
        check=NODE_LOST,
        severity=severity,
        object=CheckedObject("node", "worker-2"),
        summary="The node worker-2 was not Ready.",
        affected=services,
    )
    shop.findings.append(PastFinding(found, at_s(first), at_s(first + 29)))


def only_page(history, anomalies=()):
    (found,) = [it for it in find_incidents(history, anomalies).incidents if it.is_call]
    return found


@pytest.mark.parametrize("severity", [FindingSeverity.CRITICAL, FindingSeverity.WARNING])
def test_a_lost_node_is_blamed_and_a_rescheduling_is_no_restart(shop, severity):
    shop.failing["payments"][FAULT], shop.scraped["payments"][FAULT] = 1.0, False
    shop.finding("service.down", "payments", START + 1, START + 29)
    lose_node(shop, ("catalog", "payments"), START, severity)
    shop.restart("payments", START + 29)
    (found,) = pages(shop)
    assert (suspect(found), fix(shop, found)) == ("worker-2", "nothing")
    assert "the node worker-2 was not Ready" in found.summary
    assert shop.history().restarts == ()


@pytest.mark.parametrize(
    ("first", "severity"),
    [
        (START - 25, FindingSeverity.CRITICAL),
        (START + 6, FindingSeverity.CRITICAL),
        (START, FindingSeverity.WARNING),
    ],
)
def test_a_node_lost_at_another_time_or_a_stopped_exporter_is_not_blamed(shop, first, severity):
    shop.failing["payments"][FAULT] = 0.4
    lose_node(shop, ("payments",), first, severity)
    assert [suspect(it) for it in pages(shop)] == ["payments"]


def test_a_new_replica_is_no_restart(shop):
    shop.failing["payments"][FAULT] = 0.4
    shop.restart("payments", START + 29)
    scaled = ChangeEvent(at_s(START + 28), "scaled", "", "payments")
    assert not only_page(replace(shop.history(), scale_outs=(scaled,))).restart_evidence


def test_a_restart_counter_adds_only_the_restarts_that_start_times_do_not_show():
    known, again, new = (
        ChangeEvent(at, "start", "", name) for at, name in ((607, "a"), (660, "a"), (660, "redis"))
    )
    assert merge_starts([known], [again, new], 60) == [known, new]


def test_a_crash_loop_is_counted_to_its_end_and_its_leak_is_in_the_summary(shop):
    shop.failing["payments"][FAULT] = 0.4
    shop.finding("memory.oom_kill", "payments", START, START + 29)
    for minute in range(2, 30, 6):
        shop.restart("payments", START + minute)
    memory = np.full(shop.steps, 200 << 20, dtype=np.float32)
    history = shop.history()
    history.series["payments", MEMORY] = memory
    memory[START - 300 : START] = 1 << 30
    assert "leak" not in only_page(history).summary
    memory[START - 300 : START] = np.linspace(200 << 20, 1 << 30, 300)
    found = only_page(history)
    assert "which suggests a leak" in found.summary
    assert "payments restarted 5 times without a release" in found.suspects[0].evidence
    assert propose_fix(found).why.startswith("payments restarted 5 times")


def test_no_restart_is_discussed_for_a_machine(shop):
    shop.failing["payments"][FAULT] = shop.failing["catalog"][FAULT] = 0.4
    shop.finding("disk.full", "", START - 1, START + 29)
    (found,) = pages(shop)
    assert propose_fix(found).why.startswith("db-1 is not one of the monitored services")


def test_the_summary_has_the_suspects_error_rate_and_a_surge_of_traffic(shop):
    shop.failing["payments"][FAULT] = 0.4
    (found,) = pages(shop)
    assert found.summary.startswith("40 % of requests to payments failed")
    assert "% of those to front" in found.summary
    assert "traffic" not in found.summary
    shop.demand[FAULT] *= 4
    assert "traffic to payments rose to " in pages(shop)[0].summary


@pytest.mark.parametrize(("delay", "is_named"), [(0, True), (10, False)])
def test_a_transaction_is_named_if_it_was_open_when_the_incident_began(shop, delay, is_named):
    shop.failing["orders"][FAULT] = 0.4
    shop.finding("datastore.connections", "postgres", START, START + 29)
    history, ages = shop.history(), np.zeros(shop.steps, dtype=np.float32)
    ages[START + delay : START + 30] = 60 * np.arange(1, 31 - delay)
    history.series["postgres", TRANSACTION_AGE] = ages
    assert ("a transaction of postgres stayed open" in only_page(history).summary) is is_named


def test_the_stages_of_a_filling_disk_are_reduced_and_dated(shop):
    shop.failing["orders"][FAULT] = 0.4
    shop.finding("disk.filling", "postgres", START - 420, START - 6, FindingSeverity.WARNING)
    shop.finding("disk.filling", "postgres", START - 5, START - 1)
    shop.finding("disk.full", "postgres", START, START + 29)
    assert pages(shop)[0].suspects[0].evidence == (
        "disk.full at postgres",
        "disk.filling at postgres (measured 6 h 59 min before the incident began)",
    )


def test_nightly_anomalies_are_one_routine_and_others_have_their_values():
    history, cores = Shop(5).history(), np.full(5 * DAY, 0.2, dtype=np.float32)
    history.series["postgres", "cpu_cores"], anomalies = cores, []
    for first, value in (*((day * DAY + 120, 0.8) for day in range(5)), (START, 1.0)):
        cores[first : first + 40] = value
        times = (at_s(first + 3), at_s(first), at_s(first + 39))
        anomalies.append(BacktestIncident(*times, "postgres", "cpu_cores", is_call=False))
    incidents, routines = find_incidents(history, anomalies)
    assert [len(it) for it in routines] == [5]
    assert [it.summary for it in incidents] == [
        "The CPU use of postgres reached 1 core (usually 0.2 cores)."
    ]
