"""A phone enrols and approves a fix, with a real engine, real agents, a real service and Chromium."""

import asyncio
import os
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import AsyncGenerator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from pathlib import Path

import pytest
from playwright.async_api import Page

from engine.core.paths import DataPaths
from engine.outputs.web.address import web_address
from tests.browser import (
    needs_chromium,
    new_phone,
    open_browser,
    post_from_another_site,
    press,
    sign_a_freeze,
)
from tests.fleet.commands import command, environment
from tests.fleet.own_fleet import free_ports
from tests.fleet.test_notifications import BASELINE_S, ask, in_the_log
from tests.receivers.office import Office, open_office
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.slow, pytest.mark.timeout(420), needs_chromium]

SUPERVISORD = """
[unix_http_server]
file={folder}/supervisor.sock
[supervisord]
logfile={folder}/supervisord.log
pidfile={folder}/supervisord.pid
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[program:orders]
command={python} -c "import http.server as h, os; open('orders.pid', 'w').write(str(os.getpid())); h.test(h.SimpleHTTPRequestHandler, port={port}, bind='127.0.0.1')"
directory={folder}/site
autorestart=false
"""
SETTINGS = """
name = "tickets"
[automation]
low = "ask"
medium = "ask"
high = "ask"
[[service]]
name = "orders"
kind = "http"
release = "1"
[resources.orders]
type = "supervisord"
socket = "{folder}/supervisor.sock"
program = "orders"
"""


class Site:
    """One HTTP service under supervisord, and an engine that asks before each fix."""

    def __init__(self, directory: Path, office: Office) -> None:
        self.directory = directory
        self.office = office
        self.paths = DataPaths(directory / "run")
        self.port = free_ports(2)
        self.url = f"http://127.0.0.1:{self.port + 1}/"

    def is_serving(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/", timeout=2):
                return True
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False

    def kill_service(self) -> None:
        os.kill(int((self.directory / "site" / "orders.pid").read_text()), signal.SIGKILL)

    async def run(self, *words: str) -> str:
        """Run a command that must succeed, and return its output."""
        code, output = await ask(self.directory, *words, "--data-dir", str(self.paths.root))
        assert code == 0, output
        return output

    @asynccontextmanager
    async def process(self, *words: str, log: str = "") -> AsyncGenerator[Terminal]:
        with (self.directory / f"{log or 'command'}.log").open("wb") as file:
            process = await asyncio.create_subprocess_exec(
                *words,
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                env=environment(self.directory),
                # A test run in the background ignores Ctrl-C, and its children would inherit that.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
        try:
            yield Terminal(process, Path(file.name))
        finally:
            with suppress(ProcessLookupError):
                process.terminate()
            await process.wait()

    def add_device(self) -> AbstractAsyncContextManager[Terminal]:
        return self.process(*command("access", "add-device", "--data-dir", str(self.paths.root)))


class Terminal:
    """A running command and its output."""

    def __init__(self, process: asyncio.subprocess.Process, output: Path) -> None:
        self.process = process
        self._output = output

    async def shows(self, pattern: str) -> str:
        """Wait until the output matches ``pattern``, and return the match."""
        await until(
            lambda: re.search(pattern, self._output.read_text()) or self.process.returncode, 90
        )
        found = re.search(pattern, self._output.read_text())
        assert found, self._output.read_text()
        return found[0]

    def type(self, line: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(f"{line}\n".encode())


@asynccontextmanager
async def open_site(directory: Path) -> AsyncGenerator[Site]:
    async with open_office(directory) as office:
        site, settings, programs = (
            Site(directory, office),
            directory / "tickets.toml",
            directory / "s.conf",
        )
        (directory / "site").mkdir()
        programs.write_text(
            SUPERVISORD.format(folder=directory, python=sys.executable, port=site.port)
        )
        notify = office.settings(
            "ntfy = true", f'public_url = "{site.url}"', f'listen = "127.0.0.1:{site.port + 1}"'
        )
        settings.write_text(SETTINGS.format(folder=directory) + notify)
        supervisord = (sys.executable, "-m", "supervisor.supervisord", "-n", "-c", str(programs))
        engine = command(
            "serve", "engine", "--config", str(settings), "--data-dir", str(site.paths.root)
        )
        async with site.process(*supervisord, log="supervisor"):
            await until(site.is_serving, 60)
            async with site.process(*engine, log="engine"):
                await until(lambda: site.paths.stream_address.exists(), 90)
                await until(lambda: web_address(site.paths), 90)
                yield site


async def offer_key(terminal: Terminal, phone: Page) -> str:
    """Open the terminal's link on the phone, check that both show one code, and return the link."""
    link = await terminal.shows(r"http\S+#[\w-]{22}")
    await phone.goto(link)
    await phone.get_by_role("button", name="Enrol this device").click()
    assert await phone.inner_text("#code") == await terminal.shows(r"\d{4} \d{4}")
    return link


async def cancelled_enrolment_enrols_nothing(site: Site, phone: Page) -> None:
    async with site.add_device() as terminal:
        await offer_key(terminal, phone)
        await terminal.shows("same code")
        terminal.process.send_signal(signal.SIGINT)
        assert await terminal.process.wait() == 130
        await terminal.shows("Nothing was enrolled")
    await phone.get_by_text("cancelled in the terminal").wait_for()
    await phone.goto("about:blank")


async def enrol(site: Site, phone: Page, unknown_phone: Page) -> None:
    async with site.add_device() as terminal:
        link = await offer_key(terminal, phone)
        await unknown_phone.goto(link)
        await unknown_phone.get_by_text("already used").wait_for()
        terminal.type("yes")
        await terminal.shows("operator-phone is enrolled")
        assert await terminal.process.wait() == 0
    await phone.get_by_text("operator-phone is enrolled").wait_for()
    assert re.search(r"operator-phone +device of operator", await site.run("access", "list"))


async def approve_from_the_notification(site: Site, phone: Page, unknown_phone: Page) -> None:
    site.kill_service()
    await until(lambda: site.office.ntfy.messages, 120)
    link = site.office.ntfy.messages[0]["click"]

    await unknown_phone.goto(link)
    await unknown_phone.get_by_text("access add-device").wait_for()
    assert await unknown_phone.locator("[data-sign]").count() == 0

    await phone.context.clear_cookies()  # The session has expired since the enrolment.
    await phone.goto(link)
    approve = phone.get_by_role("button", name="Approve fix")
    await approve.wait_for()
    assert await post_from_another_site(phone, f"{site.office.url}/other") == 403

    digest = await approve.get_attribute("data-plan")
    await approve.click(trial=True)
    await approve.evaluate("(it) => { it.dataset.plan = '0'.repeat(64); it.click(); }")
    await phone.locator("dialog").get_by_role("button", name="Approve fix").click()
    await phone.get_by_text("Not recorded. The plan has changed").wait_for()
    assert not site.is_serving()
    await phone.reload()

    await phone.get_by_text("Acknowledge or freeze").click()
    assert "recorded your acknowledgement" in await press(phone, "Acknowledge", confirm=False)

    await approve.click()
    confirmation = await phone.inner_text("dialog")
    for part in ("supervisord restarts orders", "Runs on ", "risk", str(digest)[:12]):
        assert part.lower() in confirmation.lower()
    await phone.get_by_role("button", name="Cancel").click()
    async with phone.expect_request(lambda it: it.method == "POST") as sent:
        assert "recorded your approval" in await press(phone, "Approve fix")
    await until(site.is_serving, 90)
    await phone.locator("[data-sign]").first.wait_for(state="detached", timeout=120_000)
    await phone.locator(".meta").get_by_text("Resolved").wait_for()

    replayed = await phone.evaluate(
        "async (body) => (await fetch('command', {method: 'POST', body})).json()",
        (await sent.value).post_data,
    )
    assert "sent before" in replayed["error"]
    assert not in_the_log(site.paths, b"frozen")


async def read_the_processes(site: Site, phone: Page) -> None:
    await phone.goto(f"{site.url}service?name=orders")
    await phone.get_by_role("button", name="Show processes").click()
    await phone.get_by_role("button", name="Refresh").wait_for()
    assert (site.directory / "site" / "orders.pid").read_text() in await phone.inner_text("#answer")
    assert await phone.evaluate("document.documentElement.scrollWidth") == 360


async def revocation_ends_the_session(site: Site, phone: Page) -> None:
    await phone.goto(site.url)
    assert "recorded the freeze" in await press(phone, "Freeze automation")
    await phone.get_by_text("To unfreeze").wait_for()
    payload = await sign_a_freeze(phone)
    cookie = "; ".join(f"{it['name']}={it['value']}" for it in await phone.context.cookies())

    await site.run("access", "revoke", "operator-phone")

    await phone.get_by_text("This device was revoked").wait_for()
    response = await phone.request.post(
        f"{site.url}command",
        data={"payload": payload},
        headers={"Origin": site.url.rstrip("/"), "Cookie": cookie},
    )
    assert response.status == 401


async def test_a_phone_enrols_approves_a_fix_and_is_revoked(tmp_path: Path) -> None:
    async with open_site(tmp_path) as site, open_browser() as browser:
        baseline = asyncio.create_task(asyncio.sleep(BASELINE_S))
        phone, unknown_phone = await new_phone(browser), await new_phone(browser)
        await cancelled_enrolment_enrols_nothing(site, phone)
        await enrol(site, phone, unknown_phone)
        await baseline
        await approve_from_the_notification(site, phone, unknown_phone)
        await read_the_processes(site, phone)
        await revocation_ends_the_session(site, phone)
