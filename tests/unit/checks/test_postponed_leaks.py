"""A leak is followed from the process that was running out into its successor."""

import os
from collections.abc import Callable

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.host.leaks import LeakTracker, LimitUsage
from engine.observe.checks.host.postponed import PostponedLeaks
from engine.observe.checks.host.read import tables

LIMIT = 2_000
Curve = Callable[[int], float]


def reported(first: Curve, first_s: int, second: Curve, second_s: int) -> list[bool]:
    """Return for each reading of the second process whether the leak is reported as postponed."""
    leaks, postponed, found = LeakTracker(), PostponedLeaks(), list[bool]()
    for at_s in range(0, first_s + second_s, 5):
        pid, used = (1, first(at_s)) if at_s < first_s else (2, second(at_s - first_s))
        usages = [LimitUsage("api", pid, "files", "ulimit -n", min(LIMIT, round(used)), LIMIT)]
        findings = postponed.evaluate(usages, leaks.evaluate(usages, 1_000 * at_s), 1_000 * at_s)
        assert pid == 2 or not findings
        found += [bool(findings)] * (pid == 2)
    return found


@pytest.mark.parametrize(
    ("curve", "first_s", "second_s"),
    [
        (lambda age_s: 20 + 5 * age_s, 340, 300),
        (lambda age_s: 20 + 100 * (age_s // 20), 360, 300),
        (lambda age_s: 20 + 25 * age_s, 85, 70),
        (lambda age_s: 20 + age_s / 10, 18_000, 9_000),
    ],
    ids=["steady", "in batches", "too fast for a forecast", "over hours"],
)
def test_a_leak_that_goes_on_stays_reported(curve: Curve, first_s: int, second_s: int) -> None:
    assert all(reported(curve, first_s, curve, second_s))


def test_the_report_ends_once_the_new_process_has_warmed_up() -> None:
    found = reported(lambda age_s: 20 + 5 * age_s, 340, lambda age_s: min(120, 4 * age_s), 150)
    assert (found[0], found[-1]) == (True, False)


@pytest.mark.parametrize(
    "curve",
    [lambda _: 1_900, lambda age_s: 1_950 if age_s > 300 else 300, lambda age_s: 300 + age_s],
    ids=["always full", "one jump", "far from the limit"],
)
def test_the_restart_of_a_process_that_was_not_leaking_is_not_reported(curve: Curve) -> None:
    assert not any(reported(curve, 400, lambda age_s: 5 * age_s, 100))


@pytest.mark.parametrize(("per_reading", "is_reported"), [(5, True), (0, False)])
def test_a_leak_of_threads_is_followed_in_the_services_cgroup(
    per_reading, is_reported, tmp_path, monkeypatch
):
    monkeypatch.setattr(tables, "own_cgroups", lambda *_: {str(tmp_path): "api"})
    monkeypatch.setattr(tables, "with_parents", lambda own: [own])
    (tmp_path / "pids.max").write_text("100")
    first = [(os.getppid(), used) for used in range(5, 101, 5)]
    second = [(os.getpid(), 5 + per_reading * step) for step in range(12)]
    collector = tables.TableCollector()

    for step, (pid, used) in enumerate([*first, *second]):
        (tmp_path / "pids.current").write_text(str(used))
        services = (ServiceTarget(name="api", pids=(pid,)),)
        result = collector.collect(CheckContext(now_ms=15_000 * step, services=services))

    postponed = [it.summary for it in result.findings if it.check == "process.leak_postponed"]
    assert ["running out of threads" in it for it in postponed] == [True] * is_reported


def postponed_connections(counts, *, is_active=False):
    """Return for each reading the clients of which a postponed leak of connections is reported."""
    history, store, found = ConnectionHistory(), Store("cache", StoreType.REDIS), []
    for at, used in enumerate(counts):
        sessions = [Session(id=it, service="web", is_active=is_active) for it in range(used)]
        findings = history.findings(store, ConnectionUsage(used, 100), sessions, 5_000 * at)
        found.append([it.affected for it in findings if it.check == "datastore.leak_postponed"])
    return found


@pytest.mark.parametrize(
    "leak", [range(20, 85), range(10, 101, 6)], ids=["forecast", "too fast for a forecast"]
)
def test_freed_connections_stay_reported_while_their_leak_goes_on(leak):
    found = postponed_connections([*leak, *leak])
    assert found == [[]] * len(leak) + [[("web",)]] * len(leak)


@pytest.mark.parametrize(
    "before",
    [[*range(20, 85), 64, 65, 44, 45], [*range(10, 101, 6), *[100] * 200]],
    ids=["rolling restart", "full for long"],
)
def test_a_leak_is_remembered_until_its_connections_are_freed(before):
    assert postponed_connections([*before, *range(20, 80, 3)])[-1] == [("web",)]


def test_the_report_ends_once_the_connections_have_levelled_off():
    found = postponed_connections([*range(20, 85), *[20] * 20])
    assert (found[65], found[-1]) == ([("web",)], [])


def test_a_burst_of_busy_connections_is_no_leak():
    assert not any(postponed_connections([*range(10, 101, 6), *[10] * 5], is_active=True))


def test_one_jump_of_idle_connections_is_no_leak():
    assert not any(postponed_connections([*[10] * 30, *[100] * 5, *[10] * 5]))
