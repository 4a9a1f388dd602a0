"""The store of investigations, the engine's queue, and the opinion on the web page."""

import asyncio
from pathlib import Path

import aiohttp
import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.llm.investigation.record import (
    Citation,
    Investigation,
    InvestigationReport,
    InvestigationStatus,
    InvestigationStep,
)
from engine.llm.settings import InvestigationConfig, LlmConfig, write_worker_config
from engine.reports.incidents.opinions import store as store_module
from engine.reports.incidents.opinions.store import InvestigationStore, investigation_to_show
from engine.reports.incidents.opinions.wording import opinion_of
from engine.server.views import investigation_queue
from engine.server.views.investigation_queue import InvestigationQueue
from engine.stream.state import ScreenState
from tests.unit.notify.test_web_interface import get, home, sign_in
from tests.unit.notify.web_harness import (
    BRIEF,
    INCIDENT,
    KEY,
    NOW_MS,
    login_token,
    outage,
    web_interface,
)
from tests.until import until

FINISHED = Investigation(
    *("0000000000001-00", KEY, 1, InvestigationStatus.FINISHED),
    model="little",
    steps=(InvestigationStep("little", "overview()", "overview-1"),),
    report=InvestigationReport(
        *("The <b>disk</b> is full.", "high", "db"),
        evidence=(Citation("No space is left.", "overview-1", "100% full"),),
        ruled_out=(Citation("Not the cache.", "overview-1", "cache is healthy"),),
        next_step="Free space.",
    ),
)


def instance(directory: Path, *, automatic: bool) -> tuple[DataPaths, InvestigationStore]:
    paths = DataPaths(directory)
    paths.engine.mkdir()
    config = LlmConfig(bedrock=True, investigation=InvestigationConfig(automatic=automatic))
    write_worker_config(paths, config)
    paths.llm_worker_socket.touch()
    return paths, InvestigationStore(paths.engine_ledger)


def state_with(**fields: object) -> ScreenState:
    return replace(outage(), incident=replace(INCIDENT, **{"cause_status": "unknown", **fields}))


def conclusion_in(queue: InvestigationQueue) -> str:
    row = queue.in_state(state_with()).incident
    return row.brief.opinion.conclusion if row and row.brief and row.brief.opinion else ""


@pytest.mark.parametrize(
    ("automatic", "fields", "count"),
    [
        (True, {}, 1),
        (False, {}, 0),
        (True, {"cause_status": "confirmed"}, 0),
        (True, {"opened_ms": NOW_MS - 5_000}, 0),
        (True, {"closed_ms": NOW_MS}, 0),
        (True, {"status": "claimed"}, 0),
    ],
)
async def test_an_unknown_cause_is_investigated_once_if_the_setting_is_on(
    tmp_path: Path, automatic: bool, fields: dict[str, object], count: int
) -> None:
    paths, store = instance(tmp_path, automatic=automatic)

    async def leave_no_result(*_: object) -> None:
        pass

    queue = InvestigationQueue(paths, SystemClock(), leave_no_result)
    for _ in range(4):
        queue.in_state(state_with(**fields))
        queue.refresh()
        if record := queue.next_to_run():
            await queue.run_queued(record)

    assert [it.status for it in store.read()] == [InvestigationStatus.INTERRUPTED] * count


async def test_the_state_follows_an_investigation_and_never_waits_for_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(investigation_queue, "POLL_INTERVAL_S", 0.01)
    (paths, store), may_finish = instance(tmp_path, automatic=True), asyncio.Event()

    async def run(_paths: DataPaths, investigation: str, _timeout_s: float) -> None:
        store.save(replace(store.read()[0], status=InvestigationStatus.RUNNING))
        await may_finish.wait()
        store.save(replace(FINISHED, id=investigation))

    queue = InvestigationQueue(paths, SystemClock(), run)
    task = asyncio.create_task(queue.run())
    try:
        await until(lambda: conclusion_in(queue) == "The model is investigating.")
        may_finish.set()
        await until(lambda: "is full" in conclusion_in(queue))
    finally:
        task.cancel()
        await asyncio.wait([task])

    row = queue.in_state(state_with()).incident
    assert row is not None
    assert row.brief == replace(BRIEF, opinion=opinion_of(FINISHED))


def test_a_later_failure_does_not_hide_a_report_and_a_killed_run_does_not_stay_active() -> None:
    killed = Investigation("0000000000002-00", KEY, 2, deadline_ms=100)

    assert investigation_to_show([FINISHED, killed], KEY, 50) is killed
    assert investigation_to_show([FINISHED, killed], KEY, 101) is FINISHED
    assert "interrupted" in opinion_of(killed, 101).conclusion


def test_the_store_and_its_queue_are_bounded_and_skip_damaged_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_module, "MAX_FILES", 10)
    store = InvestigationStore(tmp_path / "ledger.sqlite")
    for number in range(12):
        store.save(replace(FINISHED, id=f"{number:013}-00"))
    (tmp_path / "investigations" / f"{11:013}-00.json").write_text("[" * 10_000)

    assert [int(it.id[:13]) for it in store.read()] == list(range(2, 11))
    assert all(store.enqueue(f"shop#{it}", NOW_MS) for it in range(store_module.MAX_QUEUED))
    with pytest.raises(Malformed, match="waiting"):
        store.enqueue("shop#99", NOW_MS)


async def test_the_web_page_shows_the_labelled_opinion_with_its_steps(tmp_path: Path) -> None:
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        engine.state = state_with(brief=replace(BRIEF, opinion=opinion_of(FINISHED)))
        assert engine.hub is not None
        engine.hub.publish(engine.state)
        await sign_in(browser, url, login_token(engine.paths))

        _, html = await get(browser, f"{home(browser, url)}incident?id=1")

    for text in ("not verified by the agents", "&lt;b&gt;disk", "Not the cache.", "overview() →"):
        assert text in html
