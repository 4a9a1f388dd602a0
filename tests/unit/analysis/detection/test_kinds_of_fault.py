"""Each kind of fault is detected and attributed to its service. A healthy fleet raises no alarm."""

import random
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.finding import find_root_cause
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import TelemetryRecording, known_at_s
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from lab.evaluation.method_types import ReplayAlarm
from lab.evaluation.own_detector import MultiServiceDetector
from tests.little_system import (
    CALLS,
    END_S,
    ONSET_S,
    SERVICES,
    STEP_S,
    Record,
    ServiceFailure,
    records,
)

Records = Iterable[Record]


def noticed(telemetry: Records) -> tuple[list[ReplayAlarm], str]:
    """Return the alarms, and the top suspect five minutes after the first alarm."""
    recording = TelemetryRecording(
        Path(), "made", STEP_S, 0.0, END_S, SERVICES, CALLS, page=None, changes=(), limits=()
    )
    system, history = MultiServiceDetector(recording), History(SERVICES, CALLS)
    alarms: list[ReplayAlarm] = []
    for record in telemetry:
        history.add(record)
        system.take(record)
        alarms += system.poll(known_at_s(record))
    if not alarms:
        return [], ""
    first = alarms[0]
    since_s = first.at_s if first.since_s is None else first.since_s
    found = find_root_cause(history, since_s, END_S, None, is_onset_known=True)
    return alarms, found.ranking.suspects[0].service if found.conclusive else ""


def crying(service: str, severity: str, lines: tuple[str, ...]) -> Iterator[Record]:
    """Yield telemetry in which half of a service's requests log ``lines`` after the onset.

    There is no other symptom.
    """
    rng = random.Random(3)
    for record in records():
        yield record
        is_hit = (
            isinstance(record, TraceSpan) and record.service == service and record.name == "serve"
        )
        if is_hit and record.t >= ONSET_S and rng.random() < 0.7:
            for line in lines:
                yield LogRecord(known_at_s(record), service, severity, line)


def killed(service: str) -> Iterator[Record]:
    """Yield telemetry in which a service dies: it emits nothing and calls to it fail."""
    below = {callee for caller, callee in CALLS if caller == service}
    for record in records():
        if record.t < ONSET_S:
            yield record
        elif isinstance(record, TraceSpan) and record.name == f"call {service}":
            yield replace(record, error=True)
        elif record.service != service and record.service not in below:
            yield record


def using_up(service: str, metric: str) -> Iterator[Record]:
    """Yield telemetry in which a service's use of a resource triples."""
    rng = random.Random(4)
    for record in records(spans=False, logs=False):
        yield record
        if isinstance(record, MetricPoint) and record.metric == "cpu_pct":
            more = 3.0 if record.service == service and record.t >= ONSET_S else 1.0
            value = 400.0 * more * rng.uniform(0.95, 1.05)
            yield replace(record, metric=metric, value=value)


JAVA = (
    "Servlet.service() threw exception [nested exception is java.lang.NullPointerException]",
    "java.lang.NullPointerException: order 8812",
    "\tat shop.pay.Ledger.book(Ledger.java:77)",
    "\tat shop.pay.Door.serve(Door.java:31)",
)
PYTHON = (
    "Traceback (most recent call last):",
    '  File "/app/ledger.py", line 77, in book',
    "KeyError: 'currency'",
)
GO = ("panic: runtime error: index out of range [5] with length 2", "goroutine 71 [running]:")
CRIES: tuple[tuple[str, tuple[str, ...]], ...] = (
    ("ERROR", JAVA),
    ("INFO", JAVA),
    ("", PYTHON),
    ("info", GO),
    ("17", ("cannot reach the ledger",)),
    ("Fehler", ("Verbindung zum Buch verloren",)),
    ("エラー", ("台帳に接続できません",)),
    ("INFO", ("[ERROR] ledger is closed",)),
    ("INFO", ('{"severity": "error", "message": "cannot reach the ledger", "order": 8812}',)),
    ("", (r'{"log": "{\"level\":\"fatal\",\"msg\":\"ledger is closed\"}\n", "stream": "stdout"}',)),
    ("", ('time="2026-11-30T03:00:00Z" level=error msg="cannot reach the ledger" order=8812',)),
)


@pytest.mark.parametrize(("severity", "lines"), CRIES)
@pytest.mark.parametrize("service", ["shop", "pay"])
def test_exceptions_that_appear_only_in_logs_are_detected(
    service: str, severity: str, lines: tuple[str, ...]
) -> None:
    alarms, suspect = noticed(crying(service, severity, lines))

    assert alarms
    assert ONSET_S < alarms[0].at_s < ONSET_S + 150.0
    assert suspect == service


KINDS: dict[str, tuple[str, Callable[[], Records]]] = {
    "network delay": ("store", lambda: records(ServiceFailure("store", "way"))),
    "cpu": ("pay", lambda: records(ServiceFailure("pay", "hot"))),
    "cpu, metrics only": (
        "pay",
        lambda: records(ServiceFailure("pay", "hot"), spans=False, logs=False),
    ),
    "wrong configuration": ("pay", lambda: records(ServiceFailure("pay", "failing"))),
    "calls that went missing": ("shop", lambda: records(ServiceFailure("shop", "mute"))),
    "killed": ("pay", lambda: killed("pay")),
    "memory": ("search", lambda: using_up("search", "memory_mib")),
    "disk": ("store", lambda: using_up("store", "disk_used_bytes")),
}


@pytest.mark.parametrize("kind", KINDS)
def test_a_fault_is_noticed_and_its_service_named(kind: str) -> None:
    service, make_records = KINDS[kind]

    alarms, suspect = noticed(make_records())

    assert alarms
    assert ONSET_S < alarms[0].at_s < ONSET_S + 180.0
    assert suspect == service


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_healthy_fleet_raises_no_alarm(seed: int) -> None:
    assert noticed(records(seed=seed)) == ([], "")


WRITTEN_BY_USERS = (
    'saved note="java.lang.OutOfMemoryError" comment=ERROR text "panic: FATAL"',
    r'{"level": "info", "msg": "saved", "note": "java.lang.OutOfMemoryError \", \"level\": \"error"}',
    'level=info msg=saved note=x level=error msg="panic: FATAL"',
)


@pytest.mark.parametrize("line", WRITTEN_BY_USERS)
def test_user_input_in_logs_raises_no_alarm(line: str) -> None:
    assert noticed(crying("pay", "INFO", (line,))) == ([], "")


def test_more_traffic_is_not_a_fault() -> None:
    def busier(record: Record) -> Record:
        if (
            isinstance(record, MetricPoint)
            and record.metric == "requests_total"
            and record.t >= ONSET_S
        ):
            return replace(record, value=4.0 * record.value)
        return record

    assert noticed(map(busier, records(spans=False, logs=False))) == ([], "")


def counters(reset_step: int, fault: bool) -> Iterator[Record]:
    """Yield cumulative request and error counters for every service. ``pay`` restarts once."""
    rng, counted = random.Random(5), dict.fromkeys(SERVICES, (0.0, 0.0))
    for step in range(80):
        at_s = step * STEP_S
        for service in SERVICES:
            requests, failed = counted[service]
            if service == "pay" and step == reset_step:
                requests = failed = 0.0
            is_bad = fault and service == "pay" and at_s >= ONSET_S
            requests += 300.0 * rng.uniform(0.95, 1.05)
            failed += (90.0 if is_bad else 3.0) * rng.uniform(0.9, 1.1)
            counted[service] = requests, failed
            yield MetricPoint(at_s, service, "requests_total", requests)
            yield MetricPoint(at_s, service, "errors_total", failed)


def test_a_counter_reset_is_not_a_fault_but_a_runaway_counter_is() -> None:
    assert noticed(counters(60, fault=False))[0] == []
    alarms, _ = noticed(counters(45, fault=True))
    assert [alarm.service for alarm in alarms] == ["pay"]
    assert alarms[0].at_s > ONSET_S
