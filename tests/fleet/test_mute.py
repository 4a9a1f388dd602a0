"""The command line and an enrolled browser mute and unmute a real service with an open incident."""

import json
from pathlib import Path

import pytest

from tests.browser import needs_chromium, new_phone, open_browser, press
from tests.fleet.test_phone import enrol, open_site
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.slow, pytest.mark.timeout(420), needs_chromium]


async def test_an_incident_pages_again_when_its_mute_ends(tmp_path: Path) -> None:
    async with open_site(tmp_path) as site, open_browser() as browser:
        phone, pages = await new_phone(browser), site.office.ntfy.messages
        await enrol(site, phone, await new_phone(browser))
        site.kill_service()
        await until(lambda: pages, 120)
        await phone.goto(site.url)

        for label, is_timed in (("Mute until it recovers", False), ("Mute for 1 hour", True)):
            await phone.reload()
            await phone.get_by_text("Mute a site, service or warning").click()
            offer = phone.locator('[data-target="service:orders"]', has_text=label)
            await offer.click()
            await phone.locator("dialog").get_by_role("button", name=label).click()
            await phone.get_by_text("does not page, because service orders is muted").wait_for()
            (mute,) = json.loads(await site.run("mute", "--json"))["mutes"]
            assert (mute["name"], bool(mute["until_ms"])) == ("orders", is_timed)
            count = len(pages)
            assert "recorded the end" in await press(phone, "Unmute")
            await until(lambda count=count: len(pages) > count, 60)

        assert "no longer pages" in await site.run("mute", "orders", "--for", "1h")
        assert "Unmuted" in await site.run("unmute", "orders")
        assert "Resolved" not in json.dumps(pages)
