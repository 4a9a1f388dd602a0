"""The meter with real processes, its file and a proxy's log with several upstreams."""

import mmap
import os
import socket
import threading
from contextlib import ExitStack
from pathlib import Path

from engine.core.types import ChangeVerdict
from engine.observe.changes.meter import MeterInputs
from engine.observe.changes.model import Resource
from engine.observe.changes.store.readings import (
    FILE_NAME,
    SAVE_INTERVAL_MS,
    StoredMeter,
    read_usage,
)
from engine.observe.changes.verdicts.traffic import WHOLE, by_route
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.traffic.findings import ALL_ROUTES
from engine.observe.checks.traffic.statistics import TrafficSummary
from tests.unit.agents.checked_site import WEB
from tests.unit.agents.deployed_site import Traffic
from tests.unit.changes.test_verdict_rules import Machine
from tests.unit.checks.traffic.test_detection import Site as ProxiedSite
from tests.unit.checks.traffic.test_detection import Visit

THIS_PROCESS = ServiceTarget(name=WEB, pids=(os.getpid(),))


def meter_in(directory: Path, traffic: Traffic) -> StoredMeter:
    return StoredMeter(MeterInputs(lambda: CheckReport(at_ms=0), traffic.statistics, directory))


def test_the_baseline_survives_a_restart_of_the_meter(tmp_path: Path) -> None:
    machine = Machine(1)
    changes = [machine.change()]
    context = CheckContext(now_ms=machine.now_ms, services=(THIS_PROCESS,))
    (first,) = meter_in(tmp_path, machine.traffic).measure(changes, context)
    (second,) = meter_in(tmp_path, Traffic(1)).measure(changes, context)
    assert second.routes[0].before == first.routes[0].before
    assert first.routes[0].before.requests > 300


def test_a_restart_of_the_meter_does_not_bring_back_a_failure_that_has_ended(tmp_path):
    machine = Machine(1)
    machine.meter = meter_in(tmp_path, machine.traffic)
    machine.run(10)
    machine.deploy(lambda _, age_s: (500 if age_s < SAVE_INTERVAL_MS // 1_000 + 10 else 200, 40))
    assert machine.verdicts(SAVE_INTERVAL_MS // 1_000 + 10)[-1].verdict is ChangeVerdict.UNHEALTHY
    machine.run(100)

    machine.meter = meter_in(tmp_path, machine.traffic)

    assert ChangeVerdict.UNHEALTHY not in [it.verdict for it in machine.verdicts(10)]


def test_a_damaged_file_is_replaced(tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_bytes(b"\xc1 no readings")
    machine = Machine(1)
    context = CheckContext(now_ms=machine.now_ms, services=(THIS_PROCESS,))
    assert meter_in(tmp_path, machine.traffic).measure([machine.change()], context)


def test_the_memory_of_a_real_process_is_read() -> None:
    before = read_usage(THIS_PROCESS)[Resource.MEMORY]
    # A new mapping always needs new pages, whereas the allocator may reuse freed ones.
    with mmap.mmap(-1, 64 << 20, flags=mmap.MAP_PRIVATE) as filled:
        for offset in range(0, len(filled), mmap.PAGESIZE):
            filled[offset] = 1
        assert read_usage(THIS_PROCESS)[Resource.MEMORY] - before > len(filled) >> 11


def test_the_files_and_threads_of_a_real_process_are_read() -> None:
    before, done = read_usage(THIS_PROCESS), threading.Event()
    with ExitStack() as stack:
        stack.callback(done.set)
        for _ in range(40):
            stack.enter_context(socket.socket())
            threading.Thread(target=done.wait).start()
        after = read_usage(THIS_PROCESS)
    assert all(after[it] - before[it] > 20 for it in (Resource.FILES, Resource.TASKS))


def test_the_failing_route_of_another_upstream_is_left_out() -> None:
    rows = {
        ("route", ALL_ROUTES): TrafficSummary(requests=30, failed=10),
        ("route", "GET /shop"): TrafficSummary(requests=20),
        ("route", "GET /wiki"): TrafficSummary(requests=10, failed=10),
        ("upstream", "127.0.0.1:8000"): TrafficSummary(requests=20),
    }
    found = by_route({("log", CheckedObject(*key)): it for key, it in rows.items()})
    assert {route: it.failed for route, it in found.items()} == {WHOLE: 0, "GET /shop": 0}


def test_the_collector_counts_4xx_responses_only_on_routes_that_have_worked() -> None:
    def reject(visit: Visit) -> None:
        visit.status = 404
        visit.path = visit.path if visit.path == "/wiki" else "/wp-admin"

    site = ProxiedSite(per_s=5).stays_quiet(19)
    start_ms = site.now_ms + 1_000
    site.stays_quiet(10, reject)
    found = by_route(site.collector.statistics("web", start_ms, site.now_ms + 1))
    assert {route: (it.requests, it.rejected) for route, it in found.items()} == {
        WHOLE: (0, 10),
        "GET /wiki": (0, 10),
    }
