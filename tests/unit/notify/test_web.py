"""The incident web page escapes text, changes state only by form, and requires a personal link."""

import asyncio
import re
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from datetime import UTC
from html.parser import HTMLParser
from pathlib import Path

import aiohttp
import msgspec
import pytest
from msgspec.structs import replace

from engine.cli.notify import personal_link
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.outputs.notify.engine_status import (
    CurrentUserImpact,
    EngineStatusReport,
    NotificationField,
    NotificationStage,
)
from engine.outputs.notify.message import NotificationMessage, format_time_of_day
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.outputs.summary.formatting import describe_page
from engine.outputs.summary.model import PagingEvent, ResponderNote
from engine.outputs.web import server
from engine.outputs.web.curve import MAX_POINTS, UNKNOWN, FailureRateCurve
from engine.outputs.web.layout import render_page
from engine.outputs.web.links import ALL, PageLinkSigner
from engine.outputs.web.page_data import IncidentPageData, IncidentPageStore
from engine.outputs.web.rendering import PageViewer, notification_list_page, notification_page
from engine.outputs.web.site import IncidentPageRequest, Site
from engine.server.notifier.notifier_process import write_notifier_config
from tests.unit.notify.notifier_harness import (
    BEGAN_MS,
    NotifierHarness,
    notifier_harness,
    open_problem,
)
from tests.until import until

ANONYMOUS_VIEWER = PageViewer()
PUBLIC = "https://incidents.example.com/ic"
LINES = (f'public_url = "{PUBLIC}"', 'listen = "127.0.0.1:0"')
DAY_MS = 86_400_000
HOSTILE = [
    "<script>alert(1)</script>",
    '"><img src=x onerror=alert(1)>',
    "\u202egpj.exe\u202c \u200f\u2066",
    "</style></title></svg><b>",
    "مرحبا بالعالم",
    "W" * 5_000,
    "&lt;b&gt; & ' \x00 \x1b[31m",
]


class Tags(HTMLParser):
    """A parser that collects the tags, attributes and text of an HTML page."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.attributes: list[tuple[str, str | None]] = []
        self.text = ""
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        self.attributes += attrs

    def handle_data(self, data: str) -> None:
        self.text += data


def sheet(text: str = "payments crashed", **changes: object) -> IncidentPageData:
    message = NotificationMessage(
        "ab" * 10,
        text,
        NotificationStage.PEOPLE,
        text,
        (NotificationField(text, text),),
        ("x#1",),
        BEGAN_MS,
        do=text,
    )
    curve = FailureRateCurve().after(BEGAN_MS - 60_000, 0).after(BEGAN_MS + 60_000, 400)
    called = (PagingEvent(BEGAN_MS, text, text, answered=True),)
    found = IncidentPageData(
        message, text, curve, called, (ResponderNote(text, BEGAN_MS),), BEGAN_MS
    )
    return replace(found, message=replace(message, **changes))


# --- the page ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("text", HOSTILE)
@pytest.mark.parametrize(
    "reader", [ANONYMOUS_VIEWER, PageViewer("ana", fresh="f" * 32), PageViewer("ana", writes=True)]
)
def test_any_text_is_displayed_and_has_no_effect(text: str, reader: PageViewer) -> None:
    reader = reader._replace(person=text) if reader.person else reader

    plain, hostile = (
        Tags(render_page(notification_page(sheet(it), reader, BEGAN_MS, UTC)))
        for it in ("payments", text)
    )

    assert hostile.tags == plain.tags
    assert [name for name, _ in hostile.attributes] == [name for name, _ in plain.attributes]
    assert [it for name, it in hostile.attributes if name == "src"] == ["app.js", "device.js"]
    assert hostile.tags.count("script") == 2
    assert not {name for name, _ in hostile.attributes} & {"style", "onerror", "onload"}
    # No bidirectional or control characters remain.
    assert not re.search("[\u200e\u200f\u202a-\u202e\u2066-\u2069\x00\x1b]", hostile.text)


def test_the_page_reloads_while_the_incident_is_open_and_nobody_is_typing() -> None:
    def reloads(found: IncidentPageData, reader: PageViewer = ANONYMOUS_VIEWER) -> bool:
        return 'http-equiv="refresh"' in render_page(
            notification_page(found, reader, BEGAN_MS, UTC)
        )

    assert reloads(sheet())
    assert not reloads(sheet(), PageViewer("ana", writes=True))
    assert not reloads(sheet(stage=NotificationStage.OVER, ended_ms=BEGAN_MS + 1))


def test_the_page_of_a_plan_explains_what_its_button_does_and_where_one_approves() -> None:
    until_ms = BEGAN_MS + 900_000
    asks = sheet(stage=NotificationStage.ASKS, waits_until_ms=until_ms)

    text = Tags(
        render_page(notification_page(asks, PageViewer("ana", fresh="f" * 32), BEGAN_MS, UTC))
    ).text

    assert "Acknowledge only stops the paging; it does not approve the plan." in text
    assert (
        f"Approve or reject the plan by {format_time_of_day(until_ms, UTC)} with main.py console."
        in text
    )


def test_the_page_shows_since_when_users_are_served_again() -> None:
    text = Tags(
        render_page(
            notification_page(
                sheet(healthy_since_ms=BEGAN_MS + 4_000), ANONYMOUS_VIEWER, BEGAN_MS, UTC
            )
        )
    ).text

    assert f"succeeded again since {format_time_of_day(BEGAN_MS, UTC)}" in text


def test_a_silent_engine_is_reported() -> None:
    assert "has not reported" not in render_page(
        notification_page(sheet(), ANONYMOUS_VIEWER, BEGAN_MS + 5_000, UTC)
    )
    assert "has not reported" in render_page(
        notification_page(sheet(), ANONYMOUS_VIEWER, BEGAN_MS + 60_000, UTC)
    )
    # Without recent data the page must not report that all is healthy.
    assert "No open incidents" in render_page(
        notification_list_page([], BEGAN_MS, "ana", BEGAN_MS + 5_000, UTC)
    )
    for known_ms in (0, BEGAN_MS - 60_000):
        assert "No open incidents" not in render_page(
            notification_list_page([], known_ms, "ana", BEGAN_MS, UTC)
        )


def test_a_curve_has_few_points_however_long_it_lasts_and_keeps_its_gaps() -> None:
    curve = FailureRateCurve()
    for minute in range(3 * 24 * 60):
        curve = curve.after(BEGAN_MS + 60_000 * minute, 100 if minute < 2_000 else 300)

    assert MAX_POINTS // 2 <= len(curve.failing) <= MAX_POINTS
    assert {100, 300} <= set(curve.failing) <= set(range(100, 301))
    assert curve.after(curve.ends_ms + 10 * curve.step_ms, 5).failing.count(UNKNOWN) >= 5
    assert curve.after(BEGAN_MS, 999) == curve
    far = curve.after(BEGAN_MS + 10_000 * DAY_MS, 7)
    assert len(far.failing) <= MAX_POINTS
    assert far.failing[-1] == 7


def test_a_clock_that_is_put_back_does_not_stop_the_curve() -> None:
    ahead = FailureRateCurve().after(BEGAN_MS + DAY_MS, 100)

    assert ahead.after(BEGAN_MS, 200).failing == (200,)


@pytest.mark.parametrize(
    ("subject", "permille", "expected"),
    [
        ("checkout", 0, "No checkout requests failed"),
        ("checkout", 3, "Less than 1% of checkout requests failed in the worst 10 s"),
        ("checkout", 400, "40% of checkout requests failed in the worst 10 s"),
        ("checkout", 1_000, "Nearly 100% of checkout requests failed in the worst 10 s"),
        (EXTERNAL_CALLER, 400, "40% of user requests failed in the worst 10 s"),
    ],
)
def test_the_curve_has_a_matching_text_description(
    subject: str, permille: int, expected: str
) -> None:
    curve = FailureRateCurve().after(BEGAN_MS, 0).after(BEGAN_MS + 60_000, permille)
    found = replace(sheet(), subject=subject, curve=curve)

    assert (
        expected
        in Tags(render_page(notification_page(found, ANONYMOUS_VIEWER, BEGAN_MS, UTC))).text
    )


def test_a_disk_that_cannot_be_read_does_not_make_open_incidents_vanish() -> None:
    disk = {"works": True}

    def read(_: str) -> bytes:
        if not disk["works"]:
            raise OSError("input/output error")
        return b""

    first = sheet().message
    sheets = IncidentPageStore(read)
    sheets.step([first], EngineStatusReport(BEGAN_MS, "shop", "ab" * 32, 0), BEGAN_MS)
    disk["works"] = False
    later = EngineStatusReport(BEGAN_MS + 60_000, "shop", "ab" * 32, 0)
    with pytest.raises(OSError, match="input"):
        sheets.step([replace(first, name="cd" * 10), first], later, BEGAN_MS + 60_000)

    assert [it.message for it in sheets.open_ones] == [first]
    # This lets the page show since when it has had no updates.
    assert sheets.known_ms == BEGAN_MS


def test_a_person_who_responds_to_a_repeated_page_is_listed_again() -> None:
    message = sheet().message
    sheets = IncidentPageStore(lambda _: b"")

    def acknowledged(person: str, at_ms: int) -> None:
        now = EngineStatusReport(at_ms, "shop", "ab" * 32, 0)
        sheets.step([replace(message, acknowledged=person)], now, at_ms)

    acknowledged("", BEGAN_MS)
    sheets.call("mail", message.name, BEGAN_MS)
    sheets.answer(NotificationResponse("1", message.name, "ana", "link"), BEGAN_MS + 1)
    acknowledged("ana", BEGAN_MS + 2)
    acknowledged("", BEGAN_MS + DAY_MS)
    sheets.call("command", message.name, BEGAN_MS + DAY_MS, "ana")
    sheets.answer(NotificationResponse("2", message.name, "ana", "link"), BEGAN_MS + DAY_MS + 1)

    found = sheets.find(message.name)
    assert found is not None
    assert [it.person for it in found.called] == ["", "ana", "ana", "ana"]
    assert [describe_page(it) for it in found.called[1:3]] == [
        "ana acknowledged via link",
        "paged ana via command",
    ]


# --- links ----------------------------------------------------------------------------------------


def test_a_link_opens_its_message_and_no_other() -> None:
    key = b"k" * 32
    links = PageLinkSigner(PUBLIC + "/", lambda: key)
    message = sheet().message

    shown = links.of(message)
    own = links.of(message, "ana@example.com")

    assert shown.startswith(f"{PUBLIC}/{message.name}.")
    link, own = shown.rpartition("/")[2], own.rpartition("/")[2]
    assert (links.read(link, BEGAN_MS) or ("", ""))[:2] == (message.name, "")
    assert (links.read(own, BEGAN_MS) or ("", ""))[:2] == (message.name, "ana@example.com")
    late = links.read(own, BEGAN_MS + 8 * DAY_MS)
    assert late is not None
    assert (late.person, late.is_late) == ("", True)
    for wrong in (
        "",
        ".",
        "é",
        link[:-1],
        "cd" + link[2:],
        f"{ALL}.{link[-32:]}",
        own + "0" * 2_000,
    ):
        assert links.read(wrong, BEGAN_MS) is None
    key = b"n" * 32
    assert links.read(link, BEGAN_MS) is None


def test_a_late_reminder_of_what_lasts_for_weeks_has_a_link_that_still_answers() -> None:
    links = PageLinkSigner(PUBLIC, lambda: b"k" * 32)
    message = sheet().message

    for days in (0, 3, 10, 100):
        now_ms = BEGAN_MS + days * DAY_MS + 1
        link = links.of(message, "ana", now_ms).rpartition("/")[2]
        opened = links.read(link, now_ms + 5 * DAY_MS)
        assert opened is not None
        assert opened.person == "ana"
        # The link stays the same for hours. Otherwise each poll would change the message.
        assert links.of(message, "ana", now_ms + 3_600_000).endswith(link)


@pytest.mark.parametrize(
    ("public", "origin"),
    [
        ("https://Incidents.example.com:443/ic", "https://incidents.example.com"),
        ("https://störung.example/ic", "https://xn--strung-xxa.example"),
        ("https://incidents.example.com:8443", "https://incidents.example.com:8443"),
        ("http://[::1]:4330", "http://[::1]:4330"),
    ],
)
def test_an_address_is_ours_however_a_browser_writes_it(public: str, origin: str) -> None:
    links, responses = PageLinkSigner(public, lambda: b"k" * 32), list[NotificationResponse]()
    sheets = IncidentPageStore(lambda _: msgspec.json.encode(sheet()))
    site = Site(public, links, sheets, responses.append, lambda: "f" * 32)
    link = links.of(sheet().message, "ana", BEGAN_MS).rpartition("/")[2]
    form = b"do=acknowledge&id=" + b"f" * 32

    for theirs, status in ((origin, 303), ("https://evil.example", 403)):
        page_request = IncidentPageRequest("POST", link, origin=theirs, form=form)
        assert site.respond(page_request, BEGAN_MS, 1.0).status == status

    assert [it.person for it in responses] == ["ana"]


# --- real browser requests ------------------------------------------------------------------------


@asynccontextmanager
async def opened(directory: Path, *lines: str) -> AsyncGenerator[tuple[NotifierHarness, str]]:
    """Yield a notifier that serves incident pages, and its address."""
    async with notifier_harness(directory, *LINES, *lines) as it:
        pages = it.notifier.pages
        assert pages is not None
        task = asyncio.create_task(pages.server.run())
        try:
            await until(lambda: pages.server.port > 0)
            yield it, f"http://127.0.0.1:{pages.server.port}"
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


def fields(html: str) -> dict[str, str]:
    found = re.search(r'name="id" value="(\w+)"', html)
    assert found is not None
    return {"id": found[1]}


async def test_the_link_in_a_message_opens_its_page_until_long_after_its_end(
    tmp_path: Path,
) -> None:
    async with opened(tmp_path, "webhook = true") as (it, here), aiohttp.ClientSession() as browser:
        await it.play(
            3, open_problem(), open_problem(2, "orders"), users=CurrentUserImpact("checkout", 400)
        )
        first = next(iter(it.office.webhook.events.values()))["data"]
        assert first["url"].startswith(f"{PUBLIC}/")

        # A proxy may strip its path prefix or keep it.
        for prefix in ("", "/ic", "/a/b"):
            async with browser.get(here + prefix + first["url"].removeprefix(PUBLIC)) as answer:
                html = await answer.text()
                assert answer.status == 200
                assert "payments crash" in html.lower()
                assert "orders" not in html
                assert "default-src 'none'" in answer.headers["Content-Security-Policy"]
                assert "<form" not in html
        await it.play(700)
        it.journal.close()
        it.start()
        assert it.notifier.pages is not None
        task = asyncio.create_task(it.notifier.pages.server.run())
        await until(lambda: bool(it.notifier.pages and it.notifier.pages.server.port))
        link = first["url"].rpartition("/")[2]
        async with browser.get(
            f"http://127.0.0.1:{it.notifier.pages.server.port}/{link}"
        ) as answer:
            assert "the swarm did this" in await answer.text()
        it.clock.now_ms += 40 * DAY_MS
        async with browser.get(
            f"http://127.0.0.1:{it.notifier.pages.server.port}/{link}"
        ) as answer:
            assert (answer.status, "no longer available" in await answer.text()) == (410, True)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_personal_link_lets_only_its_owner_respond(
    tmp_path: Path,
) -> None:
    lines = ('mail = "ana@example.com"',)
    async with opened(tmp_path, *lines) as (it, here), aiohttp.ClientSession() as browser:
        await it.play(3, open_problem())
        found = re.search(r"Incident page: (\S+)", it.office.mail.mails[0].get_content())
        assert found is not None
        page, ours = (
            here + found[1].removeprefix(PUBLIC),
            {"Origin": "https://incidents.example.com"},
        )
        for method in ("HEAD", "GET", "GET"):
            async with browser.request(method, page) as answer:
                html = await answer.text()
        it.notifier.think()
        assert [message.acknowledged for message in vars(it.notifier)["_dispatcher"].messages] == [
            ""
        ]

        form = {**fields(html), "do": "acknowledge"}
        for headers in ({}, {"Origin": "https://evil.example"}, {"Origin": "null"}):
            async with browser.post(page, data=form, headers=headers) as answer:
                assert answer.status == 403
        for wrong in ({}, {**form, "do": "approve"}, {**form, "do": "note"}, {**form, "id": "x y"}):
            async with browser.post(page, data=wrong, headers=ours) as answer:
                assert answer.status == 400
        async with browser.post(page, data={"text": "x" * 5_000}, headers=ours) as answer:
            assert answer.status == 413
        async with browser.put(page, headers=ours) as answer:
            assert answer.status == 405

        for _ in range(2):  # Simulate a double tap.
            async with browser.post(page, data=form, headers=ours, allow_redirects=False) as answer:
                assert answer.status == 303
                assert page.endswith("/" + answer.headers["Location"])
        note = {**fields(html), "id": "n" * 32, "do": "note", "text": "<b>new</b> password"}
        async with browser.post(page, data=note, headers=ours) as answer:
            html = await answer.text()
        assert "Acknowledged by ana@example.com" in html
        assert "&lt;b&gt;new&lt;/b&gt; password" in html
        assert html.count("acknowledged via link") == 1


async def test_a_note_sent_before_the_first_engine_report_appears_on_the_page(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, *LINES, "webhook = true") as it:
        await it.play(3, open_problem())
        (name,) = it.journal.open_notifications()
        it.journal.close()
        it.start()
        it.notifier.take(NotificationResponse("n1", name, "ana", "link", "the disk is on its way"))
        await it.play(1, open_problem())

        assert it.notifier.pages is not None
        found = vars(it.notifier.pages)["_sheets"].find(name)
        assert [one.text for one in found.notes] == ["ana: the disk is on its way"]


async def test_unauthorised_clients_learn_nothing_and_do_not_lock_others_out(
    tmp_path: Path,
) -> None:
    async with opened(tmp_path, "webhook = true") as (it, here), aiohttp.ClientSession() as browser:
        await it.play(3, open_problem())
        responses = set()
        for _ in range(40):
            async with browser.get(f"{here}/wp-login.php") as answer:
                responses.add((answer.status, re.sub("<style>.*</style>", "", await answer.text())))
        assert {status for status, _ in responses} == {404, 429}
        assert not any("ncident" in text or "payments" in text for _, text in responses)
        url = next(iter(it.office.webhook.events.values()))["data"]["url"]
        async with browser.get(here + url.removeprefix(PUBLIC)) as answer:
            assert answer.status == 200


@pytest.mark.usefixtures("fast_time")
async def test_an_idle_connection_holds_its_slot_only_briefly(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 3)
    monkeypatch.setattr(server, "CONNECTION_TIMEOUT_S", 2.0)
    async with opened(tmp_path) as (_, here), aiohttp.ClientSession() as browser:
        port = int(here.rpartition(":")[2])
        silent = [await asyncio.open_connection("127.0.0.1", port) for _ in range(3)]
        one_more = await asyncio.open_connection("127.0.0.1", port)
        async with asyncio.timeout(1.5):
            assert await one_more[0].read() == b""
        for reader, _ in silent:
            with suppress(ConnectionResetError):
                assert await reader.read() == b""
        async with browser.get(f"{here}/x") as answer:
            assert answer.status == 404
        for _, writer in (*silent, one_more):
            writer.close()


async def test_a_port_in_use_is_reported_and_stops_no_message(tmp_path: Path) -> None:
    async with opened(tmp_path) as (_, here):
        port = here.rpartition(":")[2]
        (tmp_path / "other").mkdir()
        lines = ("webhook = true", LINES[0], f'listen = "127.0.0.1:{port}"')
        async with notifier_harness(tmp_path / "other", *lines) as it:
            assert it.notifier.pages is not None
            pages = it.notifier.pages
            task = asyncio.create_task(pages.server.run())
            await until(lambda: bool(pages.server.why))
            await it.play(3, open_problem())
            assert any("cannot serve the incident pages" in one for one in it.replies[-1].notices)
            assert it.office.webhook.events
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


async def test_an_invalid_address_is_reported_and_does_not_stop_the_notifier(
    tmp_path: Path,
) -> None:
    async with notifier_harness(tmp_path, LINES[0], 'listen = ".0.0.1:4330"') as it:
        assert it.notifier.pages is not None
        pages = it.notifier.pages
        task = asyncio.create_task(pages.server.run())
        await until(lambda: bool(pages.server.why) or task.done())
        assert not task.done()
        assert pages.server.why.startswith(".0.0.1:4330: ")
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def test_a_link_by_command_needs_a_name_and_an_address(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path)
    with pytest.raises(Malformed, match="public_url"):
        personal_link(paths, "ana", BEGAN_MS)
    write_notifier_config(paths, NotifierProcessConfig(NotifyConfig(public_url=PUBLIC)))
    with pytest.raises(Malformed, match="name is required"):
        personal_link(paths, "\u200f ", BEGAN_MS)

    link = personal_link(paths, "ana", BEGAN_MS + DAY_MS).rpartition("/")[2]

    opened = PageLinkSigner(PUBLIC, paths.links_key.read_bytes).read(link, BEGAN_MS)
    assert opened == (ALL, "ana", BEGAN_MS + DAY_MS, False)


async def test_a_link_by_command_lists_what_is_open(tmp_path: Path) -> None:
    async with opened(tmp_path, "webhook = true") as (it, here), aiohttp.ClientSession() as browser:
        await it.play(3, open_problem(), open_problem(2, "orders"))
        key = DataPaths(it.paths.root).links_key
        assert key.stat().st_mode & 0o777 == 0o600
        link = PageLinkSigner(PUBLIC, key.read_bytes).personal(ALL, "ana", BEGAN_MS + DAY_MS)
        async with browser.get(here + link.removeprefix(PUBLIC)) as answer:
            rows = re.findall(r'href="([^":]+)"', await answer.text())
        assert len(rows) == 2
        async with browser.get(f"{here}/{rows[1]}") as answer:
            assert "Acknowledge" in await answer.text()
        # Deleting the key invalidates all links, and a new key is created.
        key.unlink()
        async with browser.get(f"{here}/{rows[1]}") as answer:
            assert answer.status == 404
