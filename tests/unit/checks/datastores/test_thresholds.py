"""When the checks of data stores report, and when routine work stays quiet."""

import msgspec
import pytest

from engine.integrations.postgres.retention import wraparound_findings
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, ServiceTarget
from engine.observe.checks.datastores.collectors import datastore_collectors
from engine.observe.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.observe.checks.datastores.latency import NETWORK_THRESHOLDS, LatencyHistory
from engine.observe.checks.datastores.locks import LockHistory
from engine.observe.checks.datastores.queue_history import QueueHistory
from engine.observe.checks.datastores.queue_reading import QueueReading
from engine.observe.checks.datastores.read_only import ReadOnlySetting, WriteHistory, WriteState
from engine.observe.checks.datastores.sessions import LockKind, Session, long_transaction_findings
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import FindingSeverity

STORE = Store("db", StoreType.POSTGRES, ("psql",))
INFO, WARNING, CRITICAL = FindingSeverity


def worst(findings):
    return max((it.severity for it in findings), default=INFO)


def waiter(number, seconds, statement="SELECT a FROM issues", kind=LockKind.TABLE, blocker=1):
    return Session(
        id=number,
        service="web",
        is_active=True,
        statement=statement,
        waits_for=kind,
        waiting_ms=seconds * 1000,
        blocked_by=(blocker,),
    )


HOLDER = Session(
    id=1, application="psql", statement="ALTER TABLE issues", state_ms=48_000, transaction_ms=48_000
)


def test_the_summary_names_the_blocker_and_its_victims():
    (finding,) = LockHistory().findings(STORE, [HOLDER, *(waiter(n, 9) for n in range(2, 14))], 0)
    assert finding.summary == (
        "Session 1 (psql, ALTER TABLE issues, idle in transaction for 48 s) blocks 12 queries of web."
    )


@pytest.mark.parametrize(
    ("waiters", "severity"),
    [
        pytest.param([waiter(2, 5), waiter(3, 5)], INFO, id="short migration"),
        pytest.param([waiter(2, 9), waiter(3, 1)], CRITICAL, id="pile-up"),
        pytest.param([waiter(2, 25)], CRITICAL, id="the only worker"),
        pytest.param([waiter(2, 40, kind=LockKind.ROW)], INFO, id="one batch job"),
        pytest.param([waiter(2, 300, "CREATE INDEX CONCURRENTLY a")], INFO, id="schema change"),
        pytest.param([waiter(n, 900, kind=LockKind.ADVISORY) for n in (2, 3)], INFO, id="election"),
        pytest.param([waiter(2, 30, blocker=3), waiter(3, 30, blocker=2)], INFO, id="deadlock"),
    ],
)
def test_only_lasting_waits_of_ordinary_queries_are_critical(waiters, severity):
    assert worst(LockHistory().findings(STORE, [HOLDER, *waiters], 0)) is severity


@pytest.mark.parametrize(("held_ms", "severity"), [(48_000, CRITICAL), (1_000, INFO)])
def test_short_waits_add_up_only_behind_one_transaction(held_ms, severity):
    history = LockHistory()
    holder = msgspec.structs.replace(HOLDER, state_ms=held_ms, transaction_ms=held_ms)
    runs = [
        history.findings(STORE, [holder, waiter(2, 1), waiter(3, 1)], n * 5000) for n in range(3)
    ]
    assert worst(runs[-1]) is severity


def test_a_pile_up_behind_a_schema_change_outlasts_a_gap_between_retries():
    history, change = LockHistory(), waiter(2, 9, "ALTER TABLE issues ADD note text")
    history.findings(STORE, [HOLDER, change, waiter(3, 9, blocker=2), waiter(4, 9, blocker=2)], 0)

    assert worst(history.findings(STORE, [HOLDER, change], 2_000)) is CRITICAL
    assert worst(history.findings(STORE, [HOLDER, change], 12_000)) is INFO


@pytest.mark.parametrize(("application", "severity"), [("psql", WARNING), ("pg_dump", INFO)])
def test_an_idle_transaction_is_a_warning_unless_it_is_a_backup(application, severity):
    session = Session(id=1, application=application, state_ms=700_000, transaction_ms=700_000)
    assert worst(long_transaction_findings(STORE, [session])) is severity


@pytest.mark.parametrize(
    ("counts", "severity"),
    [
        pytest.param(range(50, 70, 2), WARNING, id="leak"),
        pytest.param([40] * 5 + [80] * 5, INFO, id="new pool"),
        pytest.param([50, 80] * 10, INFO, id="bursts"),
        pytest.param([50, 95], INFO, id="brief peak"),
        pytest.param([95] * 3, WARNING, id="nearly full"),
        pytest.param([100, 97], CRITICAL, id="full"),
    ],
)
def test_connections_are_reported_if_they_are_scarce_or_grow_steadily(counts, severity):
    history = ConnectionHistory()
    runs = [
        history.findings(STORE, ConnectionUsage(used, 100), (), n * 15_000)
        for n, used in enumerate(counts)
    ]
    assert worst(runs[-1]) is severity


def test_a_replica_that_always_was_one_is_not_reported():
    state = WriteState(is_replica=True, settings=(ReadOnlySetting("read_only"),))
    assert WriteHistory().findings(STORE, state, (), 0) == []


def test_making_a_reporting_role_read_only_is_only_information():
    history, sessions = WriteHistory(), [Session(id=1, user="analyst", statement="SELECT ?")]
    history.findings(STORE, WriteState(), sessions, 0)
    state = WriteState(settings=(ReadOnlySetting("read_only", role="analyst"),))
    assert worst(history.findings(STORE, state, sessions, 5_000)) is INFO


@pytest.mark.parametrize(
    ("age", "severity"), [(200_000_000, INFO), (1_600_000_000, WARNING), (2_144_000_000, CRITICAL)]
)
def test_wraparound_becomes_critical_before_writes_stop(age, severity):
    assert worst(wraparound_findings(STORE, "shop", age)) is severity


@pytest.mark.parametrize(
    ("readings", "severity"),
    [([1] * 5 + [300] * 5, CRITICAL), ([1] * 5 + [300, 1, 1] * 3, None), ([300] * 10, None)],
)
def test_only_a_lasting_change_of_latency_is_reported(readings, severity):
    history = LatencyHistory(NETWORK_THRESHOLDS)
    assert [history.observe(it, n * 5_000) for n, it in enumerate(readings)][-1] is severity


def test_a_slow_store_becomes_normal_only_when_a_person_accepts_it():
    history = LatencyHistory(NETWORK_THRESHOLDS)
    for minute in range(2_000):
        severity = history.observe(300 if minute > 5 else 1, minute * 60_000)
    assert severity is CRITICAL
    history.accept()
    assert not any(history.observe(300, minute * 60_000) for minute in range(2_000, 2_020))


def follow_queue(lengths, consumers=("worker",)):
    history = QueueHistory()
    return [
        history.findings(
            STORE,
            [QueueReading(name="mail", system="RQ", length=length, consumers=consumers)],
            n * 5_000,
        )
        for n, length in enumerate(lengths)
    ][-1]


@pytest.mark.parametrize(
    ("lengths", "severity"),
    [
        pytest.param(range(14), CRITICAL, id="stuck"),
        pytest.param([0] + [50] * 30, INFO, id="batch of long jobs"),
        pytest.param(range(5, 30), INFO, id="never consumed"),
        pytest.param([*range(10), *range(14)], INFO, id="usual pause"),
        pytest.param([*range(20), *range(14)], CRITICAL, id="after an incident"),
    ],
)
def test_a_queue_is_critical_only_if_it_stops_unusually_while_jobs_arrive(lengths, severity):
    assert worst(follow_queue(lengths)) is severity


@pytest.mark.parametrize("consumers", [("mailer", "worker"), ("", "worker"), ("",)])
def test_no_service_is_blamed_for_a_queue_with_an_uncertain_consumer(consumers):
    (finding,) = follow_queue(range(14), consumers)
    assert (finding.check, finding.service) == ("queue.unconsumed", "db")


def test_the_other_replicas_of_a_store_are_reported_as_not_checked():
    settings = {"db": DatastoreConfig(type=StoreType.POSTGRES)}
    single, pair = (ServiceTarget(name="db", pids=pids) for pids in ((1,), (1, 2)))
    assert len(datastore_collectors([single], settings, None)) == 1
    _, others = datastore_collectors([pair], settings, None)
    with pytest.raises(CheckUnavailableError, match="2 replicas"):
        others.collect(CheckContext(now_ms=1, services=(pair,)))
    assert not others.collect(CheckContext(now_ms=1, services=(single,))).unavailable


def test_a_running_service_that_only_uses_a_database_image_gets_no_collector():
    stopped = ServiceTarget(name="db", kind="postgres")
    backup = ServiceTarget(name="backup", kind="postgres", pids=(2**22 + 1,))
    assert [it.service for it in datastore_collectors([stopped, backup], {}, None)] == ["db"]


@pytest.mark.parametrize(
    "table",
    [
        {"address": "postgres://app:secret@db/shop"},
        {"address": "db:port"},
        {"password_file": "/a", "password_env": "A"},
        {"ca_file": "/ca.crt"},
    ],
)
def test_invalid_settings_are_rejected_without_repeating_a_password(table):
    with pytest.raises(msgspec.ValidationError) as raised:
        msgspec.convert(table, DatastoreConfig)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("waits_s", "severity"), [((3, 6, 6), CRITICAL), ((6, 0, 6), INFO)], ids=["unbroken", "broken"]
)
def test_short_waits_for_an_unknown_holder_add_up_while_they_do_not_stop(waits_s, severity):
    history = LockHistory()
    for number, wait_s in enumerate(waits_s):
        sessions = [msgspec.structs.replace(waiter(n, wait_s), blocked_by=()) for n in (2, 3)]
        found = history.findings(STORE, sessions, number * 5000)
    assert worst(found) is severity


def test_one_step_in_the_connections_is_not_extrapolated():
    history = ConnectionHistory()
    for minute, used in enumerate((35, 36, 37, 39, 40, 41, 150, 159)):
        assert not history.findings(STORE, ConnectionUsage(used, 300), (), minute * 60_000)


def test_jobs_that_a_stopped_worker_puts_back_do_not_end_a_stall():
    history = QueueHistory()

    def read(at_s, length, position):
        queue = QueueReading(
            name="mail", system="Celery", length=length, position=position, consumers=("worker",)
        )
        return worst(history.findings(STORE, [queue], 1_000 * at_s))

    read(0, 0, 0)
    assert [read(5 * it, it, 1) for it in range(1, 14)][-1] is CRITICAL

    assert read(70, 17, 2) is CRITICAL
    assert read(75, 18, 3) is INFO
