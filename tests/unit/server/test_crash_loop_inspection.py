"""``inspect`` notices a crash loop, although the service runs at the moment of its one poll."""

import time

import pytest

from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.settings import ChecksConfig
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.platforms.observed_state import ObservedState
from engine.server import inspection
from engine.server.walks import inspected_walks


def returning(value):
    async def answer(*_):
        return value

    return answer


@pytest.mark.parametrize(
    ("restarts", "age_s", "last_exit", "is_looping"),
    [
        (8, 0, "code 1", True),
        (1, 0, "code 1", False),
        (8, 3_600, "code 1", False),
        (8, 0, "code 0", False),
    ],
)
async def test_only_repeated_recent_crashes_count(
    monkeypatch, restarts, age_s, last_exit, is_looping
):
    now_ms, walked = int(time.time() * 1_000), {}
    state = ObservedState(
        True, started_ms=now_ms - age_s * 1_000, restarts=restarts, last_exit=last_exit
    )
    service = DiscoveredService(name="books", location="systemd", resource={})
    monkeypatch.setattr(inspection, "local_platforms", returning(()))
    monkeypatch.setattr(inspection, "list_services", returning([service]))
    monkeypatch.setattr(inspection, "read_states", returning({"books": state}))
    monkeypatch.setattr(inspection, "_unmanaged_servers", lambda _: ())
    monkeypatch.setattr(inspection, "failed_managers", tuple)
    monkeypatch.setattr(inspected_walks, "stopped_proxies", lambda _: ())
    monkeypatch.setattr(inspection, "machine_collectors", lambda *_, **__: [])
    monkeypatch.setattr(inspection, "recent_host_changes", lambda _: ())
    monkeypatch.setattr(inspection.CheckScheduler, "run_once", returning(CheckReport(at_ms=now_ms)))
    monkeypatch.setattr(
        inspected_walks, "run_walks", lambda _, known, *__, **___: walked.update(known) or ()
    )

    found = await inspection.inspect_machine(ChecksConfig())

    critical = [it for it in found.report.findings if it.severity is FindingSeverity.CRITICAL]
    assert [it.service for it in critical] == ["books"] * is_looping
    assert walked["books"].is_running is not is_looping
