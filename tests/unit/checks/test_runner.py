import asyncio
import threading

import msgspec
import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.redaction import redact_example
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.host.read import dns
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    FindingSeverity,
)
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.telemetry.source_register import SourceRegister
from engine.server.delivery.check_socket import follow_checks, serve_check_socket


def finding(name="/", severity=FindingSeverity.CRITICAL, **more):
    fields = {"summary": f"{name} is full", **more}
    return CheckFinding(
        check="disk.space", severity=severity, object=CheckedObject("mount", name), **fields
    )


class Scripted(Collector):
    checks = ("disk.space",)

    def __init__(self, name="disks", action=CollectorResult):
        self.name, self.action, self.contexts = name, action, []

    def collect(self, context):
        self.contexts.append(context)
        return self.action()


def scheduler_of(*collectors):
    return CheckScheduler(lambda _: collectors, tuple, SystemClock(), redact_example)


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def test_a_collector_that_outlives_the_scheduler_is_closed_once_after_its_run():
    release, closed = threading.Event(), []
    slow = Scripted(action=lambda: release.wait(60) and CollectorResult())
    slow.close = lambda: closed.append(release.is_set())
    running = asyncio.create_task(scheduler_of(slow).run())
    await until(lambda: slow.contexts)
    running.cancel()
    await asyncio.wait([running])

    release.set()

    await until(lambda: closed)
    assert closed == [True]


def builder_with(collector):
    builder = ReportBuilder(redact_example, lambda it: it.object.name == "/ignored")
    builder.add(collector)
    return builder


def test_a_finding_keeps_its_onset_until_its_severity_changes():
    builder = builder_with(disks := Scripted())
    warning = finding(severity=FindingSeverity.WARNING)
    builder.record(disks, CollectorResult((warning,)), 1_000)
    builder.record_failure(disks, "busy")
    builder.record(disks, CollectorResult((warning, finding("/new"))), 2_000)
    onsets = [(it.object.name, it.since_ms, it.preexisting) for it in builder.report(0).findings]
    assert onsets == [("/new", 2_000, False), ("/", 1_000, True)]
    builder.record(disks, CollectorResult((finding(), finding("/ignored"))), 3_000)
    assert [(it.since_ms, it.preexisting) for it in builder.report(0).findings] == [(3_000, False)]


def test_a_quotation_in_a_finding_is_redacted_and_stays_recognisable():
    builder = builder_with(disks := Scripted())
    summary = "The job reported “cannot bill Jane Doe, password=hunter22”."
    builder.record(disks, CollectorResult((replace(finding(), summary=summary),)), 1_000)
    (shown,) = builder.report(0).findings
    assert shown.summary == summary.replace("hunter22", "<secret>")


def test_a_check_is_healthy_only_after_a_successful_run():
    builder = builder_with(disks := Scripted())
    assert not builder.report(0).has_cleared("disk.space", "db")
    builder.record(disks, CollectorResult(), 1_000)
    assert builder.report(0).has_cleared("disk.space", "db")
    builder.record_failure(disks, "")
    assert not builder.report(0).has_cleared("disk.space", "db")


def test_texts_are_redacted_and_an_unsafe_command_is_omitted():
    builder = builder_with(disks := Scripted())
    raw = finding(summary="a\x1b[2J\npassword=hunter2 " + "x " * 900, next_command="ls\nreboot")
    builder.record(disks, CollectorResult((raw,)), 1)
    (shown,) = builder.report(0).findings
    assert shown.summary.isprintable()
    assert "hunter2" not in shown.summary
    assert (len(shown.summary), shown.next_command) == (400, "")


@pytest.mark.parametrize(
    ("error", "reason", "permission"),
    [
        (CheckUnavailableError("no account", "pg_monitor"), "no account", "pg_monitor"),
        (PermissionError("denied"), "denied", "root"),
        (KeyError(3), "KeyError: 3", ""),
    ],
)
def test_a_failing_collector_is_reported_and_does_not_affect_others(error, reason, permission):
    def fail():
        raise error

    good = Scripted("good", lambda: CollectorResult((finding(),)))
    report = asyncio.run(scheduler_of(Scripted("bad", fail), good).run_once())
    assert [(it.error, it.permission) for it in report.collectors] == [
        (reason, permission),
        ("", ""),
    ]
    assert len(report.findings) == 1


def test_a_hanging_collector_is_reported_and_not_started_again_until_it_returns():
    release = threading.Event()
    hanging = Scripted(action=lambda: release.wait(60) and CollectorResult())
    hanging.timeout_s = hanging.interval_s = 0.01
    quick = Scripted("quick")
    quick.interval_s = 0.01

    async def scenario():
        scheduler = scheduler_of(hanging, quick)
        task = asyncio.create_task(scheduler.run())
        await until(lambda: len(quick.contexts) > 5 and scheduler.report.collectors[0].error)
        assert len(hanging.contexts) == 1
        hanging.timeout_s = 60
        release.set()
        await until(lambda: not scheduler.report.collectors[0].error)
        task.cancel()

    asyncio.run(scenario())


def test_a_client_with_a_suspect_triggers_deep_collection_and_receives_the_finding(tmp_path):
    disks = Scripted()
    disks.action = lambda: CollectorResult((finding(),) if disks.contexts[-1].deep else ())
    disks.interval_s, disks.deep_interval_s = 3_600, 0.01
    seen, suspects = [], set()

    async def scenario():
        scheduler, path = scheduler_of(disks), tmp_path / "checks.sock"
        async with serve_check_socket(path, scheduler):
            client = follow_checks(
                path, seen.append, SystemClock(), SourceRegister(), suspects.copy
            )
            tasks = [asyncio.create_task(it) for it in (scheduler.run(), client)]
            await until(lambda: seen and seen[-1].report.has_cleared("disk.space", ""))
            assert len(disks.contexts) == 1
            suspects.add("db")
            await until(lambda: seen[-1].report.findings)
            for task in tasks:
                task.cancel()

    asyncio.run(scenario())
    assert seen[-1].report.findings[0].summary == "/ is full"


async def test_a_further_suspect_changes_the_inputs_of_a_walk(tmp_path):
    disks, seen, suspects = Scripted(), [], {"db"}
    disks.deep_interval_s = 0.01
    scheduler, path = scheduler_of(disks), tmp_path / "checks.sock"
    async with serve_check_socket(path, scheduler):
        client = follow_checks(path, seen.append, SystemClock(), SourceRegister(), suspects.copy)
        tasks = [asyncio.create_task(it) for it in (scheduler.run(), client)]
        await until(lambda: len(seen) > 1 and disks.contexts and disks.contexts[-1].deep)
        marker = disks.contexts[-1].event_marker
        suspects.add("shop")
        await until(lambda: disks.contexts[-1].event_marker != marker)
        assert disks.contexts[-1].deep
        for task in tasks:
            task.cancel()


def test_a_process_without_host_names_is_not_read_at_each_interval(monkeypatch):
    queried_pids = []
    monkeypatch.setattr(dns, "hosts_of", lambda pid: queried_pids.append(pid) or {})
    collector = dns.DnsCollector()
    for now_ms, pid in ((0, 7), (3_000, 7), (6_000, 8), (6_000 + dns.RETRY_NAMELESS_MS, 8)):
        collector.collect(
            CheckContext(now_ms=now_ms, services=(ServiceTarget(name="db", pids=(pid,)),))
        )
    assert queried_pids == [7, 8, 8]


def test_a_failing_lookup_of_the_services_does_not_end_the_process():
    disks = Scripted()
    disks.interval_s = 0.01

    def services():
        raise OSError("too many open files")

    async def scenario():
        scheduler = CheckScheduler(lambda _: [disks], services, SystemClock(), redact_example)
        task = asyncio.create_task(scheduler.run())
        await until(lambda: task.done() or len(disks.contexts) > 1)
        assert not task.done()
        task.cancel()

    asyncio.run(scenario())


def test_a_huge_number_from_a_monitored_system_can_be_forwarded():
    builder = builder_with(disks := Scripted())
    builder.record(disks, CollectorResult((finding(value=10**30, limit=-(10**30)),)), 1)
    assert msgspec.msgpack.encode(builder.report(0))


def test_a_full_stop_in_an_error_does_not_begin_its_remedy():
    builder = builder_with(disks := Scripted())
    builder.record_failure(disks, "It printed: No such device. Exiting")
    (status,) = builder.report(0).collectors
    assert (status.problem, status.remedy) == ("It printed: No such device. Exiting", "")

    builder.record_failure(disks, "St. Gallen is away", remedy="Set password=hunter22 there.")
    (status,) = builder.report(0).collectors
    assert (status.problem, status.remedy[:4]) == ("St. Gallen is away", "Set ")
    assert status.error.startswith("St. Gallen is away. Set ")
    assert b"hunter22" not in msgspec.json.encode(status)

    builder.record(disks, CollectorResult(), 1_000)
    assert builder.report(0).collectors[0].problem == ""
