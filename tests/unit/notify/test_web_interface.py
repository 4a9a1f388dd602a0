"""The web interface over real HTTP and a real stream: access, content and live updates."""

import asyncio
import errno
import json
import re
import socket
from argparse import Namespace
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from datetime import UTC
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from msgspec.structs import replace
from yarl import URL

from engine.cli import CommandError
from engine.cli import web as web_command
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import feed, hosting, server, sessions
from engine.outputs.web.address import read_web_address
from engine.outputs.web.chart import error_series, render_chart
from engine.outputs.web.exchange import Session
from engine.outputs.web.layout import code
from engine.outputs.web.origins import OriginPolicy
from engine.stream.briefs import FixStep, IncidentBrief, IncidentNote
from engine.stream.queries import LogEntry
from engine.stream.state import NO_DATA, GapRow
from engine.stream.wire import SignedCommand
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_web import LINES, PUBLIC, Tags
from tests.unit.notify.web_harness import (
    BRIEF,
    CHANGE,
    INCIDENT,
    ExampleEngine,
    login_token,
    outage,
    running_engine,
    serving,
    trend,
    web_interface,
)
from tests.until import until

PAGES = ("", "incident?id=1", "service?name=api", "history")
STREAM = {"Accept": "text/event-stream"}


@pytest.fixture(autouse=True)
def _patient_server(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "UPDATE_INTERVAL_S", 0.05)
    monkeypatch.setattr(feed, "FIRST_ANSWER_TIMEOUT_S", 12.0)


async def sign_in(browser: aiohttp.ClientSession, url: str, token: str) -> int:
    headers = {"Origin": url.rstrip("/")}
    async with browser.post(f"{url}login", data={"token": token}, headers=headers) as response:
        return response.status


def home(browser: aiohttp.ClientSession, url: str) -> str:
    (cookie,) = browser.cookie_jar
    return url + cookie["path"][1:]


@asynccontextmanager
async def signed_in(
    directory: Path,
) -> AsyncGenerator[tuple[ExampleEngine, str, aiohttp.ClientSession]]:
    async with web_interface(directory) as (engine, url), aiohttp.ClientSession() as browser:
        assert await sign_in(browser, url, login_token(engine.paths)) == 200
        yield engine, home(browser, url), browser


async def get(browser: aiohttp.ClientSession, url: str, **headers: str) -> tuple[int, str]:
    async with browser.get(url, headers=headers) as response:
        return response.status, await response.text()


async def update_where(
    response: aiohttp.ClientResponse, matches: Callable[[dict[str, str]], bool]
) -> dict[str, Any]:
    """Return the next live update whose changed parts match."""
    async with asyncio.timeout(60):
        async for line in response.content:
            if line.startswith(b"data: ") and matches((it := json.loads(line[6:]))["parts"]):
                return dict(it)
    raise AssertionError("the stream ended")


async def test_nothing_is_readable_without_a_session_and_no_stream_is_opened(
    tmp_path: Path,
) -> None:
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        for path in PAGES:
            for headers in ({}, STREAM):
                status, html = await get(browser, url + path, **headers)
                assert (status, "postgresql" in html) == (401, False)
        assert engine.hub is not None
        assert not engine.hub.connections


async def test_a_page_whose_answer_is_slow_shows_a_notice_and_then_loads_by_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer, may_answer = ExampleEngine.incident, asyncio.Event()

    async def slowly(engine: ExampleEngine, query: Any) -> Any:
        await may_answer.wait()
        return await answer(engine, query)

    monkeypatch.setattr(ExampleEngine, "incident", slowly)
    async with signed_in(tmp_path) as (_, url, browser):
        await get(browser, url)
        monkeypatch.setattr(feed, "FIRST_ANSWER_TIMEOUT_S", 0.0)
        status, html = await get(browser, f"{url}incident?id=0")
        assert (status, "Loading incident #0" in html) == (202, True)
        assert '<meta http-equiv="refresh" content="2">' in html

        async with browser.get(f"{url}incident?id=0", headers=STREAM) as updates:
            await update_where(updates, lambda it: "Loading" in it.get("heading", ""))
            may_answer.set()
            await update_where(updates, lambda it: "Redis was full" in it.get("heading", ""))


async def test_a_login_link_works_once_and_survives_a_preview(tmp_path: Path) -> None:
    async with web_interface(tmp_path) as (engine, url):
        token = login_token(engine.paths)
        async with aiohttp.ClientSession() as preview:
            assert (await get(preview, f"{url}login?token={token}"))[0] == 200
            assert (await get(preview, url))[0] == 401
        for used, status in ((login_token(engine.paths, -1), 403), (token, 200), (token, 403)):
            async with aiohttp.ClientSession() as browser:
                assert await sign_in(browser, url, used) == status


async def test_guessing_is_limited_and_locks_nobody_out(tmp_path: Path) -> None:
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        statuses = list[int]()
        while 429 not in statuses and len(statuses) < 1_000:
            statuses += await asyncio.gather(*(sign_in(browser, url, "0" * 64) for _ in range(25)))
        assert set(statuses) == {403, 429}
        assert await sign_in(browser, url, login_token(engine.paths)) == 200


async def test_other_sites_can_neither_read_nor_post_nor_frame(tmp_path: Path) -> None:
    async with signed_in(tmp_path) as (_, url, browser):
        assert (await get(browser, url, Host="rebound.example"))[0] == 421
        for headers in ({}, {"Origin": "null"}, {"Origin": "http://localhost:1"}):
            async with browser.post(f"{url}logout", headers=headers) as response:
                assert response.status == 403
        assert (await get(browser, f"{url}logout"))[0] == 405
        async with browser.get(url) as response:
            assert response.status == 200
            policy = response.headers["Content-Security-Policy"]
        assert "frame-ancestors 'none'" in policy
        assert "unsafe" not in policy
        (cookie,) = browser.cookie_jar
        assert (cookie["httponly"], cookie["samesite"]) == (True, "Lax")

        await browser.post(f"{url}logout", headers={"Origin": url.partition("/~")[0]})
        assert (await get(browser, url, Cookie=f"{cookie.key}={cookie.value}"))[0] == 401


async def test_another_application_on_the_host_does_not_get_the_cookie(tmp_path: Path) -> None:
    async with signed_in(tmp_path) as (engine, url, browser):
        other = URL(url).with_port(1)
        for path in ("/", "/login", "/incident", "/~" + "0" * 32 + "/"):
            assert not browser.cookie_jar.filter_cookies(other.with_path(path))
        assert (await get(browser, url))[0] == 200

        await sign_in(browser, url.partition("~")[0], login_token(engine.paths))
        assert len({it["path"] for it in browser.cookie_jar}) == 2


@pytest.mark.parametrize(
    ("origin", "host", "is_allowed"),
    [
        ("https://incidents.example.com", "127.0.0.1:4330", True),
        ("http://incidents.example.com", "incidents.example.com", False),
        ("http://[::1]:9000", "[::1]:9000", True),
        ("http://rebound.example", "rebound.example", False),
        ("http://localhost.example", "localhost.example", False),
        ("http://[", "[", False),
    ],
)
def test_only_own_origins_may_post(origin: str, host: str, is_allowed: bool) -> None:
    assert OriginPolicy(PUBLIC).allows_origin(origin, host) is is_allowed


async def test_the_pages_show_the_engines_values(tmp_path: Path) -> None:
    expected = {
        "": ("1 open incident", "✕ failing", "/var is 86% full", "release 41", "Set up [ingest]"),
        "incident?id=1": (
            *("SEV2", BRIEF.headline, BRIEF.impact, BRIEF.cause, *BRIEF.evidence),
            *(
                *BRIEF.what_changed,
                BRIEF.fix[0].command,
                "db-1",
                BRIEF.risk,
                BRIEF.votes,
                "event 8",
            ),
        ),
        "incident?id=0": ("Resolved", "lasted 1 min 35 s", "Redis was full"),
        "incident?id=9": ("The ledger has no such incident",),
        "service?name=api&filter=/59": ("change", "POST /pay", "postgresql", "api-2", "/cart/59"),
        "service?name=nobody": ("Unknown service",),
        "history?days=x": ("MTTR1 min 35 s", "Availability99.999%", "redis was full"),
    }
    async with signed_in(tmp_path) as (_, url, browser):
        for path, texts in expected.items():
            shown = Tags((await get(browser, url + path))[1].partition("</head>")[2]).text
            assert re.search(".*".join(map(re.escape, texts)), shown, re.DOTALL), (path, shown)
            assert "/cart/58" not in shown
            assert "event 1" not in shown  # An agent's vote.


async def test_text_from_monitored_systems_stays_text(tmp_path: Path) -> None:
    bad = "\"'></title></svg></pre><marquee onstart=x>"
    notes, steps = (IncidentNote(1, bad, bad),), (FixStep(bad, bad, bad),)
    brief = IncidentBrief(
        bad,
        bad,
        1,
        bad,
        bad,
        bad,
        (bad,),
        (bad,),
        steps,
        bad,
        (bad,),
        bad,
        bad,
        bad,
        bad,
        bad,
        notes,
    )
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        engine.lines = [LogEntry(10**17, bad, bad)]
        engine.state = replace(
            engine.state,
            incident=replace(INCIDENT, brief=brief, suspect=bad),
            services={bad: replace(engine.state.services["api"], name=bad, note=bad, release=bad)},
            trends={bad: trend(bad, 5)},
            changes={"c1": replace(CHANGE, summary=bad, author=bad, verdict=bad)},
            gaps={"g": GapRow("g", bad, bad, bad)},
            notices=(bad,),
        )
        assert engine.hub is not None
        engine.hub.publish(engine.state)
        await sign_in(browser, url, login_token(engine.paths))
        url = home(browser, url)
        for path in ("", "incident?id=1", f"incident?id={bad}", f"service?name={bad}&filter={bad}"):
            page = Tags((await get(browser, url + path))[1])
            assert bad in page.text
            assert "marquee" not in page.tags
            assert "onstart" not in dict(page.attributes)


def test_a_command_is_shown_whole_with_its_invisible_characters() -> None:
    assert Tags(code("rm  a\u202eb\n" + "x" * 5_000)).text == "rm  a\\u202eb\n" + "x" * 5_000


def test_a_chart_leaves_gaps_open_and_reports_missing_data() -> None:
    row = replace(trend("api"), errors_permille=(0, 0, NO_DATA, 50, 50, NO_DATA, NO_DATA))

    chart = render_chart(error_series(row), (), UTC)

    assert chart.count('class="curve"') == 2
    assert "no recent data, peak 5.0%" in chart
    assert not render_chart(error_series(replace(row, errors_permille=(NO_DATA,))), (), UTC)


async def test_the_first_page_of_a_large_fleet_is_small(tmp_path: Path) -> None:
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        engine.state = outage(198)
        assert engine.hub is not None
        engine.hub.publish(engine.state)
        await sign_in(browser, url, login_token(engine.paths))
        url = home(browser, url)
        files = [(await get(browser, url + it))[1] for it in ("", "app.js", "device.js")]

    assert "worker-197" in files[0]
    assert sum(len(it.encode()) for it in files) < 150_000


async def test_updates_carry_changed_parts_report_an_outage_and_end_with_the_session(
    tmp_path: Path,
) -> None:
    async with (
        signed_in(tmp_path) as (engine, url, browser),
        browser.get(f"{url}incident?id=1", headers=STREAM) as updates,
    ):
        await update_where(updates, lambda it: "fix" in it)
        brief = replace(BRIEF, cause="A new cause")
        engine.state = replace(engine.state, incident=replace(INCIDENT, brief=brief))
        update = await update_where(updates, lambda it: "A new cause" in it.get("primary", ""))
        assert "fix" not in update["parts"]

        await engine.stop()
        await update_where(updates, lambda it: "engine is unreachable" in it.get("warning", ""))
        html = (await get(browser, f"{url}incident?id=1"))[1]
        assert '<fieldset id="controls" disabled>' in html
        await engine.start()
        await update_where(updates, lambda it: it.get("warning") == "")

        sessions.session_store(engine.paths).clear()
        assert (await updates.read()).endswith(b"event: denied\ndata: {}\n\n")


async def test_a_missing_engine_is_not_good_news(tmp_path: Path) -> None:
    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        await engine.stop()
        await sign_in(browser, url, login_token(engine.paths))
        url = home(browser, url)
        for path in PAGES:
            shown = Tags((await get(browser, url + path))[1]).text
            assert "The engine is unreachable" in shown
            assert "Status unknown" in shown


async def test_live_updates_are_bounded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MAX_STREAMS", 1)
    async with signed_in(tmp_path) as (_, url, browser), browser.get(url, headers=STREAM):
        assert (await get(browser, url, **STREAM))[0] == 503
        assert (await get(browser, url))[0] == 200


async def test_the_readers_of_a_link_leave_live_updates_for_signed_in_browsers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "MAX_STREAMS", server.RESERVED_STREAMS + 1)
    async with (
        notifier_harness(tmp_path, *LINES, "webhook = true") as it,
        running_engine(it.paths),
        aiohttp.ClientSession() as browser,
    ):
        assert it.notifier.pages is not None
        await it.play(3, open_problem())
        link = next(iter(it.office.webhook.events.values()))["data"]["url"].rpartition("/")[2]
        async with (
            serving(it.notifier.pages.server) as url,
            browser.get(url + link, headers=STREAM) as first,
            browser.get(url + link, headers=STREAM) as second,
        ):
            assert (first.status, second.status) == (200, 503)
            await sign_in(browser, url, login_token(it.paths))
            url = home(browser, url)
            async with browser.get(url + link, headers=STREAM) as own:
                assert own.status == 200


async def test_the_stream_is_used_only_on_demand_and_relays_commands(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feed, "LINGER_S", 2.0)
    paths, command = DataPaths(tmp_path), SignedCommand("c1", b"signed")
    source = hosting.engine_web_server(paths, NotifyConfig(), SystemClock()).app.feed
    async with running_engine(paths) as engine:
        assert await source.state() is not None
        await until(lambda: engine.hub is not None and not engine.hub.connections)
        assert (await source.send(command)).accepted
        assert engine.commands == [command]
    assert not (await source.send(SignedCommand("c2", b"signed"))).accepted
    await source.close()


async def test_a_notifications_link_shows_the_same_incident_and_nothing_else(
    tmp_path: Path,
) -> None:
    async with (
        notifier_harness(tmp_path, *LINES, "webhook = true") as it,
        running_engine(it.paths) as engine,
        aiohttp.ClientSession() as browser,
    ):
        assert it.notifier.pages is not None
        await it.play(3, open_problem())
        link = next(iter(it.office.webhook.events.values()))["data"]["url"].rpartition("/")[2]
        async with serving(it.notifier.pages.server) as url:
            html = (await get(browser, f"{url}{link}?id=0"))[1]
            assert BRIEF.fix[0].command in html
            assert not re.search("worker-0|Redis|data-sign|service\\?name", html)
            assert (await get(browser, f"{url}incident?id=1"))[0] == 401
            async with browser.get(f"{url}ic", allow_redirects=False) as response:
                assert response.headers["Location"] == "./ic/"

            async with browser.get(url + link, headers=STREAM) as updates:
                await engine.stop()
                await update_where(updates, lambda it: "payments" in it.get("heading", "").lower())
                it.paths.links_key.unlink()
                assert b"event: denied" in await updates.read()


async def test_the_command_prints_a_link_and_the_port_is_kept(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    paths = DataPaths(tmp_path)
    args = Namespace(data_dir=tmp_path, local=False, open=False, sign_out_all=False)
    ports = set[int]()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        monkeypatch.setattr(hosting, "LOCAL_PORT", taken.getsockname()[1])
        for _ in range(2):
            with pytest.raises(CommandError, match="not running"):
                web_command.run(args)
            async with hosting.serve_web_in_engine(paths, None, SystemClock()):
                await until(lambda: read_web_address(paths).local)
                ports.add(read_web_address(paths).port)
                capsys.readouterr()
                assert web_command.run(args) == 0
                url, _, token = capsys.readouterr().out.strip().partition("login?token=")
                jar = aiohttp.CookieJar(unsafe=True)
                async with aiohttp.ClientSession(cookie_jar=jar) as browser:
                    assert await sign_in(browser, url, token) == 200
                    web_command.run(Namespace(**{**vars(args), "sign_out_all": True}))
                    assert (await get(browser, home(browser, url)))[0] == 401
    assert len(ports) == 1


async def test_a_full_disk_is_named_as_the_obstacle_to_signing_in(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def write_to_full_disk(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    async with web_interface(tmp_path) as (engine, url), aiohttp.ClientSession() as browser:
        form, headers = {"token": login_token(engine.paths)}, {"Origin": url.rstrip("/")}
        monkeypatch.setattr(sessions, "replace_file", write_to_full_disk)
        async with browser.post(f"{url}login", data=form, headers=headers) as response:
            assert "No space left on device" in await response.text()
        with pytest.raises(CommandError, match="No space left on device; free some space"):
            web_command.run(Namespace(data_dir=tmp_path, sign_out_all=False))


def test_stored_sessions_are_bounded_and_hold_no_token(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sessions, "MAX_TOKENS", 3)
    store = sessions.session_store(DataPaths(tmp_path))

    tokens = [store.add(Session(expires_ms=10 + it), 0) for it in range(5)]

    assert [store.find(it, 0) is not None for it in tokens] == [False, False, True, True, True]
    assert store.find(tokens[-1], 14) is None
    assert not any(tokens[-1] in it.name + it.read_text() for it in tmp_path.rglob("*.json"))
