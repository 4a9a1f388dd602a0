"""A headless Chromium for tests of the web interface. Tests skip if the system has no Chromium."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from urllib.parse import urljoin

import pytest
from playwright.async_api import Browser, Page, async_playwright

from tests.programs import installed

CHROMIUM = "chromium|chromium-browser"
needs_chromium = pytest.mark.programs(CHROMIUM)
TIMEOUT_MS = 60_000


@asynccontextmanager
async def open_browser(*arguments: str) -> AsyncGenerator[Browser]:
    """Run Chromium with the additional command-line ``arguments``."""
    async with async_playwright() as driver:
        browser = await driver.chromium.launch(executable_path=installed(CHROMIUM), args=arguments)
        try:
            yield browser
        finally:
            await browser.close()


async def new_phone(browser: Browser) -> Page:
    """Return a page of a phone's size with its own cookies and storage."""
    context = await browser.new_context(viewport={"width": 360, "height": 740})
    context.set_default_timeout(TIMEOUT_MS)
    return await context.new_page()


async def press(phone: Page, label: str, *, confirm: bool = True) -> str:
    """Press a button and its confirmation, and return the result that the page reports."""
    await phone.evaluate("delete document.getElementById('result').dataset.outcome")
    await phone.get_by_role("button", name=label, exact=True).click()
    if confirm:
        await phone.locator("dialog").get_by_role("button", name=label).click()
    return await phone.inner_text("#result[data-outcome]:not([data-outcome=pending])")


async def sign_a_freeze(phone: Page) -> str:
    """Return a valid command of the enrolled ``phone`` without sending it."""
    return await phone.evaluate(
        """async () => {
          const opening = indexedDB.open("incident-commander");
          await new Promise((done) => (opening.onsuccess = done));
          const keys = opening.result.transaction("devices").objectStore("devices");
          const reading = keys.get(new URL(".", location.href).pathname.split("~")[0]);
          await new Promise((done) => (reading.onsuccess = done));
          if (reading.result.privateKey.extractable) throw new Error("the key can be exported");
          const { epoch } = await (await fetch("command")).json();
          const { signCommand } = await import("./signing.js");
          return signCommand(reading.result, epoch, Date.now(), { kind: "freeze" });
        }"""
    )


async def post_from_another_site(phone: Page, other_url: str) -> int:
    """Make the page ``other_url`` post a valid command of ``phone``, and return the HTTP status.

    A page at another port of the same host that knows the path sends the phone's cookie, so only its origin differs.
    """
    url, payload = urljoin(phone.url, "command"), await sign_a_freeze(phone)
    other = await phone.context.new_page()
    await other.goto(other_url)
    # The form's body is the JSON object {"payload": "...", "rest": "="}.
    await other.set_content(
        f'<form method="post" enctype="text/plain" action="{url}">'
        f"""<input name='{{"payload": "{payload}", "rest": "' value='"}}'><button>Send</button></form>"""
    )
    async with other.expect_response(url) as response:
        await other.get_by_role("button").click()
    status = (await response.value).status
    # A page that is closed in the middle of a navigation may never close, and there is no timeout.
    await other.wait_for_url(url)
    await other.close()
    return status
