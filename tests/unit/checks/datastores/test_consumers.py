"""A stalled queue is followed to its worker, and no job's arguments are shown."""

import sys

import pytest
from msgspec.structs import replace

from engine.agents.recording.host_redaction import HostRedactor
from engine.core.redaction import redact_example
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.datastores.consumers import Consumer, parse_task_log, worker_command
from engine.observe.checks.datastores.queue_history import QueueHistory
from engine.observe.checks.datastores.queue_reading import QueueReading
from engine.observe.checks.datastores.queues import stalled_worker
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckReport, CollectorStatus, FindingSeverity
from engine.observe.work.read.consumers import ConsumerReader
from tests.unit.checks.datastores.servers import running, until

INFO, WARNING, CRITICAL = FindingSeverity
STORE = Store("db", StoreType.REDIS)
MAIL = QueueReading(name="mail", system="Celery", length=0, consumers=("worker",))
IDLE = Consumer(name="worker", jobs=())
BUSY = replace(IDLE, jobs=("app.export",))
BLOCKED = replace(BUSY, wait="waits for a response from api")
DEAD = replace(IDLE, absence="is not running (exit 0)")


def stall(history, worker, seconds, start_s=100):
    return [
        history.findings(
            STORE, [replace(MAIL, length=it, workers=(worker,))], 1_000 * (start_s + it)
        )
        for it in range(0, seconds + 1, 5)
    ][-1][0]


@pytest.mark.parametrize(
    ("worker", "seconds", "severity", "words"),
    [
        (IDLE, 60, CRITICAL, "holds no job"),
        (DEAD, 60, CRITICAL, "exit 0"),
        (BUSY, 800, WARNING, "app.export"),
        (BUSY, 950, CRITICAL, "app.export"),
        (BLOCKED, 150, WARNING, "from api"),
        (BLOCKED, 200, CRITICAL, "from api"),
        (replace(BLOCKED, waits_for_store=True), 800, WARNING, "from api"),
    ],
)
def test_a_stall_has_its_cause_and_a_long_job_does_not_page(worker, seconds, severity, words):
    found = stall(QueueHistory(), worker, seconds)
    assert (found.service, found.severity) == ("worker", severity)
    assert words in found.summary


def test_a_long_job_does_not_delay_the_next_finding():
    stall(history := QueueHistory(), BUSY, 120)
    assert stall(history, IDLE, 60, start_s=225).severity is CRITICAL


@pytest.mark.parametrize(
    ("worker", "severity"),
    [(IDLE, CRITICAL), (DEAD, CRITICAL), (BUSY, INFO), (replace(IDLE, started_ms=99_000), INFO)],
)
def test_two_readings_are_enough_for_a_visible_cause(worker, severity):
    history, queues = QueueHistory(), [replace(MAIL, length=4, workers=(worker,))]
    history.findings(STORE, queues, 100_000)
    found = history.findings(STORE, queues, 103_000, once=True)
    (row,) = history.health(STORE, found)
    assert (found[0].severity, row.backlog, row.state == "down") == (severity, 4, bool(severity))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("python -m celery -A app worker -Q a,b", ("Celery", ("a", "b"), False)),
        (
            "[celeryd: celery@vm:MainProcess] -active- (worker --queues=a)",
            ("Celery", ("a",), False),
        ),
        ("/v/bin/celery -A app beat", ("Celery", (), True)),
        ("/v/bin/celery -A worker beat", ("Celery", (), True)),
        ("/v/bin/rq worker -u redis://db --with-scheduler a b", ("RQ", ("a", "b"), False)),
        ("bundle exec sidekiq -q a,2 -q b", ("Sidekiq", ("a", "b"), False)),
        ("/v/bin/dramatiq app -Q a b --processes 2", ("Dramatiq", ("a", "b"), False)),
        ("python manage.py rundramatiq", ("Dramatiq", (), False)),
        ("python /v/bin/huey_consumer.py app.huey -w 2", ("Huey", (), False)),
        ("/v/bin/celery -A app flower", None),
        ("/opt/dramatiq/bin/python producer.py", None),
    ],
)
def test_a_command_names_its_queues(line, expected):
    found = worker_command(line.split())
    assert (found and found[:3]) == expected


def test_a_pool_process_is_busy_unless_it_waits_for_its_next_job():
    code = "import os\nr, w = os.pipe()\nfor n in 4, 4, 99:\n if not os.fork(): os.close(w); os.read(r, n); os._exit(0)\nos.wait()"
    reader = ConsumerReader("db")
    with running([sys.executable, "-c", code, "celery", "worker"]) as pool:
        reader.recognise(
            CheckContext(now_ms=0, services=(ServiceTarget(name="worker", pids=(pool.pid,)),))
        )
        until(lambda: reader.with_workers([MAIL])[0].held == ("an unnamed job",))


@pytest.mark.parametrize(
    ("end", "now_ms", "name"),
    [
        ("Task handler raised error: WorkerLostError('signal 9')", 0, "app.resize"),
        ("Task handler raised error: WorkerLostError('signal 9')", 60_000, None),
        ("Task app.resize[1] retry: Retry in 1s", 0, None),
    ],
)
def test_a_task_is_poison_while_it_keeps_crashing(end, now_ms, name):
    lines = ["Task app.export[2] received", *["Task app.resize[1] received", end] * 6]
    found = parse_task_log([(0, it) for it in lines], 0, now_ms).poison
    assert (found and found.name) == name


@pytest.mark.parametrize(
    "line",
    [
        "02:53:39 high: app.send('Orchid') (5362af01-1f0a-4ff4-8938-24fd739e0409)",
        'WARN: {"job":{"class":"app.send","args":["Orchid"],"jid":"1"}}',
        "{'task': 'app.send', 'argsrepr': \"('Orchid',)\"}",
        "Successfully completed app.send('Orchid') job in 0:00:00.1s on worker a",
        "Performing app.send (Job ID: 1) from Sidekiq(a) with arguments: Orchid",
        "Unregistered app.send\nb'[[\"Orchid\"], {}]' (81b)",
    ],
)
def test_quotes_and_recordings_keep_the_task_without_its_arguments(line):
    for shown in (redact_example(line), str(HostRedactor().value({"MESSAGE": line}))):
        assert "app.send" in shown
        assert "Orchid" not in shown


def test_a_growing_queue_is_critical_if_its_likely_worker_was_down_from_the_start():
    history = QueueHistory()
    queue = replace(MAIL, is_guess=True, workers=(replace(DEAD, system="Celery"),))
    found = [
        history.findings(STORE, [replace(queue, length=it)], 5_000 * it) for it in range(9, 25)
    ]
    assert found[-1][0].severity is CRITICAL


def test_the_leftover_job_of_a_dead_remote_worker_is_no_excuse():
    history = QueueHistory()
    history.findings(STORE, [MAIL], 0)
    for it in range(5, 70, 5):
        left = replace(MAIL, length=it, consumers=(), jobs=("app.export",))
        found = history.findings(STORE, [left], 1_000 * it)
    assert (found[0].check, found[0].severity) == ("queue.unconsumed", CRITICAL)


@pytest.mark.parametrize(
    ("line", "kept"),
    [
        ("query failed args=[Alice] err=connection refused", "connection refused"),
        ("default: app.send('Alice') (job:42)", "app.send"),
        ("12:00:01 default: send('Alice') (abc-1)", "send"),
    ],
)
def test_only_the_arguments_are_masked(line, kept):
    assert ("Alice" in redact_example(line), kept in redact_example(line)) == (False, True)


@pytest.mark.parametrize(("ran_ms", "is_cleared"), [(0, True), (1, False)])
def test_a_broker_that_was_never_readable_does_not_hold_up_the_others(ran_ms, is_cleared):
    working = CollectorStatus(name="a", checks=("queue.stuck_consumer",), ran_ms=1)
    report = CheckReport(at_ms=1, collectors=(working, replace(working, ran_ms=ran_ms, error="no")))
    assert report.has_cleared("queue.stuck_consumer", "worker") is is_cleared


@pytest.mark.parametrize(
    ("worker", "restarted"),
    [(replace(BLOCKED, address="192.0.2.1"), ""), (replace(BUSY, wait="is deadlocked"), "worker")],
)
def test_no_restart_is_offered_for_a_job_that_waits_for_a_server(worker, restarted):
    found = stall(QueueHistory(), worker, 200)
    assert found.severity is CRITICAL
    assert stalled_worker(found.check, found.service, found.affected) == restarted


@pytest.mark.parametrize(
    ("end", "unfinished"),
    [
        ("Scheduler:Checking periodic tasks", ("app.export",)),
        ("app.export: {} 2 retries executed in 0.1s", ()),
        ("Unhandled exception in task {}.", ()),
    ],
)
def test_the_log_of_huey_shows_its_running_job(end, unfinished):
    job = "5362af01-1f0a-4ff4-8938-24fd739e0409"
    lines = [f"INFO:huey:Worker-1:Executing app.export: {job} 2 retries", end.format(job)]
    assert parse_task_log([(1, it) for it in lines], 0, 2).unfinished == unfinished


@pytest.mark.parametrize(
    ("queue", "words"),
    [
        (replace(MAIL, workers=(BUSY,)), "no job was seen to finish"),
        (replace(MAIL, length=9, has_counter=False), "not checked"),
    ],
)
def test_a_queue_whose_progress_is_not_seen_is_not_up(queue, words):
    history = QueueHistory()
    for at_ms in range(10_000, 1_000_000, 10_000):
        moved = replace(queue, position=at_ms * (not queue.has_counter))
        found = history.findings(STORE, [moved], at_ms)
    (row,) = history.health(STORE, found)
    assert (found, row.state, row.succeeded_ms, words in row.detail) == ([], "unknown", 0, True)


def test_a_job_that_came_and_went_between_two_readings_is_the_last_success():
    history = QueueHistory()
    for at_ms, finished in ((5_000, 7), (10_000, 8), (15_000, 8)):
        history.findings(STORE, [replace(MAIL, finished=finished)], at_ms)
    assert history.health(STORE, [])[0].succeeded_ms == 10_000
