"""Live updates in Chromium leave alone what the user is reading, typing or about to press."""

from pathlib import Path

from msgspec.structs import replace
from playwright.async_api import Browser, Page, expect

from engine.stream.briefs import FixStep
from engine.stream.queries import LogEntry
from tests.browser import TIMEOUT_MS, needs_chromium, new_phone, open_browser
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_web import LINES
from tests.unit.notify.web_harness import (
    BRIEF,
    INCIDENT,
    NOW_MS,
    ExampleEngine,
    login_token,
    serving,
    web_interface,
)

pytestmark = needs_chromium
expect.set_options(timeout=TIMEOUT_MS)


async def signed_in_phone(browser: Browser, engine: ExampleEngine, url: str) -> Page:
    page = await new_phone(browser)
    await page.goto(f"{url}login?token={login_token(engine.paths)}")
    await page.wait_for_url(f"{url}~*/")
    return page


async def test_a_new_plan_waits_for_the_user_and_a_lost_server_is_reported(tmp_path: Path) -> None:
    async with open_browser() as browser:
        async with web_interface(tmp_path) as (engine, url):
            page = await signed_in_phone(browser, engine, url)
            home = page.url
            await page.goto(f"{url}history")  # A bookmark leads to the session.
            await page.wait_for_url(f"{home}history")
            for path in ("", "history", "service?name=api", "incident?id=1"):
                await page.goto(home + path)
                assert await page.evaluate("document.documentElement.scrollWidth") == 360
            for shown in (
                page.locator("h1"),
                page.get_by_text(BRIEF.cause),
                page.locator("#actions"),
            ):
                await expect(shown).to_be_in_viewport(ratio=0.99)
            await page.get_by_text("Earlier events").click()
            scrolled = await page.evaluate("scrollY")

            brief = replace(BRIEF, state="Second plan", fix=(FixStep("Restart postgresql"),))
            row = replace(INCIDENT, brief=brief, plan_digest="cd" * 32)
            engine.state = replace(engine.state, incident=row)
            await expect(page.locator("#heading")).to_contain_text("Second plan")
            assert "Restart postgresql" not in await page.locator("main").inner_text()
            await expect(page.locator("#controls")).to_have_js_property("disabled", True)
            await expect(page.get_by_text("event 0")).to_be_visible()
            assert await page.evaluate("scrollY") > scrolled / 2 > 0

            await page.get_by_text("Show the new plan").click()
            await expect(page.locator("#fix")).to_contain_text("Restart postgresql")
            await expect(page.locator("#controls")).to_have_js_property("disabled", False)
        await expect(page.locator("#offline")).to_be_in_viewport()
        await expect(page.locator("#controls")).to_have_js_property("disabled", True)


async def test_an_incident_that_opens_appears_on_the_open_overview(tmp_path: Path) -> None:
    async with open_browser() as browser, web_interface(tmp_path) as (engine, url):
        await engine.stop()  # The page first has none of the overview's parts.
        engine.state = replace(engine.state, incident=None, timeline=())
        page = await signed_in_phone(browser, engine, url)
        heading, cards = page.locator("h1"), page.locator("#incidents a.entry")
        await expect(heading).to_have_text("Status unknown")
        await engine.start()
        await expect(heading).to_have_text("1 failing service")

        engine.state = replace(engine.state, incident=INCIDENT)
        await expect(cards).to_contain_text([BRIEF.headline])
        await expect(cards).to_be_in_viewport()
        await expect(page).to_have_title("1 open incident")

        second = replace(INCIDENT, key="shop#2", brief=replace(BRIEF, headline="Redis is full"))
        engine.state = replace(engine.state, beside={second.key: second})
        await expect(cards).to_contain_text([BRIEF.headline, "Redis is full"])

        engine.state = replace(engine.state, incident=replace(INCIDENT, closed_ms=NOW_MS))
        await expect(cards).to_have_count(1)
        await cards.click()
        await page.wait_for_url(f"{url}~*/incident?id=2")


async def test_the_log_can_be_filtered_and_paused(tmp_path: Path) -> None:
    async with open_browser() as browser, web_interface(tmp_path) as (engine, url):
        page = await signed_in_phone(browser, engine, url)
        await page.goto(f"{url}service?name=api")
        lines = page.locator("#lines p")

        await page.get_by_label("Filter the log").fill("/cart/5")
        await expect(lines).to_have_count(11)
        await expect(page.get_by_label("Filter the log")).to_be_focused()

        await page.get_by_role("button", name="Pause").click()
        engine.lines.append(LogEntry(NOW_MS, "INFO", "GET /cart/500"))
        other = await page.context.new_page()
        await other.goto(page.url)
        await expect(other.locator("#lines p")).to_have_count(12)
        api = replace(engine.state.services["api"], note="a later update")
        engine.state = replace(engine.state, services={"api": api})
        await expect(page.locator("#heading")).to_contain_text("a later update")
        assert await lines.count() == 11
        await page.get_by_role("button", name="Resume").click()
        await expect(lines).to_have_count(12)


async def test_a_note_that_is_being_typed_survives_updates(tmp_path: Path) -> None:
    async with (
        open_browser() as browser,
        notifier_harness(tmp_path, *LINES, 'mail = "ana@example.com"') as it,
    ):
        assert it.notifier.pages is not None
        await it.play(3, open_problem())
        link = it.office.mail.mails[0].get_content().split("/ic/")[1].split()[0]
        async with serving(it.notifier.pages.server) as url:
            page = await new_phone(browser)
            await page.goto(f"{url}{link}?note")
            await page.get_by_label("Note for everybody").fill("half a thought")

            await it.play(3, replace(open_problem(), acknowledged="bob"))
            await expect(page.locator("#heading")).to_contain_text("Acknowledged by bob")

            await expect(page.get_by_label("Note for everybody")).to_have_value("half a thought")
            await expect(page.get_by_label("Note for everybody")).to_be_focused()
