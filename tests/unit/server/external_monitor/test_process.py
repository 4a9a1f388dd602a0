"""The monitor process with real channels, a fake swarm and a site that stops, hangs and recovers."""

import asyncio
import json
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer, unused_port
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.types import SloProbeReported
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.server.external_monitor.notifier import read_notify_settings
from engine.server.external_monitor.process import run_external_monitor
from engine.server.external_monitor.target import MonitorTarget
from tests.receivers.office import Office, open_office
from tests.until import StallTolerantTimeout

pytestmark = pytest.mark.usefixtures("fast_time")


async def until(condition: Callable[[], object]) -> None:
    """Wait longer and poll less often than usual, because a monitor takes minutes to be sure."""
    timeout = StallTolerantTimeout(450)
    while not condition():
        assert not timeout.is_over(), f"it never came to {condition}"
        await asyncio.sleep(0.1)


class Swarm:
    """A fake of the monitor's connection to the swarm."""

    def __init__(self, clock: SystemClock) -> None:
        self._clock = clock
        self._last_ms: int | None = None
        self.is_there = True
        self.operations = list[SloProbeReported]()

    def last_seen_ms(self) -> int | None:
        if self.is_there:
            self._last_ms = self._clock.monotonic_ns() // 1_000_000
        return self._last_ms

    def is_notifying(self) -> bool:
        return False

    def submit(self, operation: SloProbeReported) -> None:
        self.operations.append(operation)


class Site:
    """A site with one page on one port, which can be closed or made to hang."""

    def __init__(self) -> None:
        self.port = unused_port()
        self.url = f"http://127.0.0.1:{self.port}/secret-page"
        self.hangs = False
        self.requests = 0
        self._runner: web.AppRunner | None = None

    async def start(self) -> None:
        app = web.Application()
        app.router.add_get("/secret-page", self._answer)
        self._runner = web.AppRunner(app, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", self.port).start()

    async def stop(self) -> None:
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None

    async def _answer(self, _: web.Request) -> web.Response:
        self.requests += 1
        if self.hangs:
            await asyncio.Event().wait()
        return web.Response(text="welcome")


class MonitoredSite:
    """An external monitor and everything that it monitors."""

    def __init__(self, directory: Path, office: Office, also: str) -> None:
        self.office, self.clock, self.site = office, SystemClock(), Site()
        self.swarm = Swarm(self.clock)
        office.secrets.joinpath("slack-app-token").unlink()
        file = directory / "outside.toml"
        file.write_text(office.settings('slack = "#incidents"', 'page = "pagerduty"'))
        notifier_config = read_notify_settings(file)
        self.watched = MonitorTarget(
            "shop", "checkout", self.site.url, directory / "outside", notifier_config, also=(also,)
        )

    @asynccontextmanager
    async def external_monitor(self) -> AsyncGenerator[None]:
        work = asyncio.create_task(run_external_monitor(self.watched, self.swarm, self.clock))
        try:
            yield
            assert not work.done()
        finally:
            work.cancel()
            with suppress(asyncio.CancelledError):
                await work

    @property
    def message(self) -> str:
        """The current message in Slack."""
        roots = self.office.slack.roots
        assert len(roots) < 2
        return str(roots[0]["text"]) if roots else ""


@asynccontextmanager
async def monitored_site(directory: Path) -> AsyncGenerator[MonitoredSite]:
    async with open_office(directory) as office, TestServer(web.Application()) as elsewhere:
        found = MonitoredSite(directory, office, str(elsewhere.make_url("/")))
        await found.site.start()
        try:
            yield found
        finally:
            await found.site.stop()


async def test_a_site_that_stops_and_then_hangs_is_one_message_until_it_is_healthy(
    tmp_path: Path,
) -> None:
    async with monitored_site(tmp_path) as it, it.external_monitor():
        site, alerts = it.site, it.office.pagerduty.alerts
        await until(lambda: it.swarm.operations)
        assert not it.message

        await site.stop()
        await until(lambda: "Incident Commander detects no failure" in it.message)
        await until(lambda: alerts)
        site.hangs = True
        await site.start()
        request_count = site.requests
        await until(lambda: site.requests > request_count + 3)
        assert "The site is unreachable" in it.message

        site.hangs = False
        await until(lambda: "Resolved." in it.message)
        await until(lambda: alerts[0]["status"] == "resolved")
        assert len(alerts) == 1
        assert [announcement.green for announcement in it.swarm.operations] == [True, False, True]
        assert "secret-page" not in str((it.office.slack.messages, it.office.pagerduty.events))


async def test_a_lost_site_is_reported_once_although_the_monitor_restarts(
    tmp_path: Path,
) -> None:
    async with monitored_site(tmp_path) as it:
        async with it.external_monitor():
            await until(lambda: it.swarm.operations)
            it.swarm.is_there = False
            await it.site.stop()
            await until(
                lambda: "The site and Incident Commander are both unreachable" in it.message
            )

        async with it.external_monitor():
            await it.site.start()
            await until(lambda: "The site is reachable again" in it.message)
            it.swarm.is_there = True
            await until(lambda: "Resolved." in it.message)
            await until(lambda: it.office.pagerduty.alerts[0]["status"] == "resolved")
        assert len(it.office.pagerduty.alerts) == 1


async def test_a_disconnected_monitor_notifies_nobody_and_a_command_gets_real_outages(
    tmp_path: Path,
) -> None:
    async with monitored_site(tmp_path) as it, TestServer(web.Application()) as elsewhere:
        output_file, file = tmp_path / "heard", tmp_path / "outside.toml"
        program = tmp_path / "page"
        program.write_text(f"#!/bin/sh\ncat >> {output_file}\n")
        program.chmod(0o700)
        file.write_text(f'[handover]\ncommand = ["{program}"]\n')
        also = (str(elsewhere.make_url("/")),)
        it.watched = replace(it.watched, notifier_config=read_notify_settings(file), also=also)
        async with it.external_monitor():
            await until(lambda: it.swarm.operations)
            it.swarm.is_there = False
            await it.site.stop()
            await elsewhere.close()
            since_ms = it.clock.unix_ms()
            await until(lambda: it.clock.unix_ms() - since_ms > 120_000)
            assert not output_file.exists()

            it.swarm.is_there = True
            await until(lambda: output_file.exists() and output_file.read_text().endswith("\n"))
            alarm = json.loads(output_file.read_text())["alarm"]
            assert (alarm["kind"], alarm["id"]) == ("handed-over", "outside-site-1")


async def test_a_monitor_without_a_channel_does_not_start(tmp_path: Path) -> None:
    nobody = MonitorTarget(
        "shop", "checkout", "http://127.0.0.1:9/", tmp_path, NotifierProcessConfig()
    )
    with pytest.raises(Malformed, match=r"\[notify\]"):
        await run_external_monitor(nobody, Swarm(SystemClock()), SystemClock())


async def test_a_monitor_without_a_connectivity_check_does_not_start(
    tmp_path: Path,
) -> None:
    notifier_config = NotifierProcessConfig(NotifyConfig(command=("/bin/true",)))
    lonely = MonitorTarget("shop", "checkout", "http://127.0.0.1:9/", tmp_path, notifier_config)
    with pytest.raises(Malformed, match="--also"):
        await run_external_monitor(lonely, Swarm(SystemClock()), SystemClock())
