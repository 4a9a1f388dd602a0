"""The web pages with processes and sessions, over real HTTP and a real stream."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import aiohttp
import pytest

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import feed, loader
from engine.outputs.web.exchange import Session, WebRequest
from engine.outputs.web.hosting import engine_web_server
from engine.stream.queries import Diagnostics, QueryFailed, SessionsQuery, SnapshotQuery
from tests.unit.notify.test_web import Tags
from tests.unit.notify.web_harness import ExampleEngine, running_engine, serving

DEVICE = Session("ana", "ana-phone")


class Visit(NamedTuple):
    engine: ExampleEngine
    url: str
    browser: aiohttp.ClientSession

    async def open(self, method: str, path: str) -> tuple[int, str]:
        async with self.browser.request(method, self.url + path) as response:
            return response.status, await response.text()


@pytest.fixture(autouse=True)
def _patient_server(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feed, "FIRST_ANSWER_TIMEOUT_S", 12.0)


@asynccontextmanager
async def visiting(directory: Path, session: Session) -> AsyncGenerator[Visit]:
    paths, clock = DataPaths(directory), SystemClock()
    server = engine_web_server(paths, NotifyConfig(listen="127.0.0.1:0"), clock)
    server.app.accepts_session = lambda _: True  # There is no ledger in which to enrol a device.
    async with running_engine(paths) as engine, serving(server) as url:
        opened = server.app.open_session(WebRequest("POST", "", now_ms=clock.unix_ms()), session)
        headers = {"Cookie": opened[1]["Set-Cookie"].partition(";")[0], "Origin": url.rstrip("/")}
        async with aiohttp.ClientSession(headers=headers) as browser:
            yield Visit(engine, url, browser)


async def test_only_a_button_reads_processes_and_sessions(tmp_path: Path) -> None:
    async with visiting(tmp_path, DEVICE) as visit:
        visit.engine.diagnostics = Diagnostics(("  pid 41",), ("2 more are not shown.",))
        assert "Show sessions" in (await visit.open("GET", "service?name=postgresql"))[1]
        html = (await visit.open("GET", "service?name=api"))[1]
        assert ("Show processes" in html, "Show sessions" in html) == (True, False)
        assert "Show processes" in (await visit.open("GET", "processes?name=api"))[1]
        assert (await visit.open("POST", "processes?name="))[0] == 404
        assert not visit.engine.diagnosed

        for path in ("processes?name=api", "sessions?name=postgresql"):
            status, html = await visit.open("POST", path)
            assert (status, "pid 41" in html, "2 more are not shown." in html) == (200, True, True)
            assert "data-live" not in html
        assert visit.engine.diagnosed == [SnapshotQuery("api"), SessionsQuery("postgresql")]


async def test_a_login_link_does_not_permit_reading_them(tmp_path: Path) -> None:
    async with visiting(tmp_path, Session()) as visit:
        html = (await visit.open("GET", "service?name=api"))[1]
        assert ("Only an operator" in html, "Show processes" in html) == (True, False)
        for path in ("processes?name=api", "sessions?name=postgresql"):
            status, html = await visit.open("POST", path)
            assert (status, "access add-device" in html) == (403, True)
        assert not visit.engine.diagnosed


async def test_an_answer_and_a_failure_stay_text(tmp_path: Path) -> None:
    bad = "</p><marquee onstart=x>"
    async with visiting(tmp_path, DEVICE) as visit:
        for answer, count in ((Diagnostics((bad,), (bad,)), 2), (QueryFailed(bad), 1)):
            visit.engine.diagnostics = answer
            html = (await visit.open("POST", "processes?name=api"))[1]
            assert "<marquee" not in html
            assert Tags(html).text.count(bad) == count


async def test_a_missing_answer_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def never(*_: object) -> None:
        await asyncio.Event().wait()

    monkeypatch.setattr(ExampleEngine, "diagnose", never)
    monkeypatch.setattr(loader, "DIAGNOSTICS_TIMEOUT_S", 0.0)
    async with visiting(tmp_path, DEVICE) as visit:
        assert "no answer arrived" in (await visit.open("POST", "processes?name=api"))[1]
