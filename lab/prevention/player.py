"""The player of ``lab prevention``, which runs all slow faults and harmless trends of a fleet.

Usage: ``python -m lab.prevention.player FLEET control|product``.
"""

import asyncio
import os
import shlex
import ssl
import sys
import time
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path

import aiohttp
import msgspec
import tomlkit

from engine.stream.state import TimelineEntry
from engine.stream.wire import LaneEvent
from lab.harness import shell
from lab.harness.fleets import load_fleet
from lab.harness.player import (
    SCRIPT_TIMEOUT_S,
    HarnessError,
    player_process,
    run_directory,
    send_result,
)
from lab.prevention.deployment import certificates, setup_script
from lab.prevention.scenarios import Scenario, load_trends
from lab.prevention.scoring import REFUSED, Run
from lab.scorecard.installed_product import InstalledProduct
from lab.scorecard.observations import Observations
from lab.scorecard.product import Product
from lab.scorecard.recording import SERVED, Visit
from lab.scorecard.visitors import VISIT_TIMEOUT_S, Visitors

FIRST_PORT = 8701
LIMIT_S = 300
"""The faults reach their limits after about this many requests, at one a second."""
WINDOW_S = 400
STARTUP_S = 100
"""The time that a certificate gets for the product's installation."""
SETTLE_S = 8


class UnattendedProduct(Product):
    """An installation in ``auto`` mode whose fixes are trusted, and whose operator approves nothing."""

    expendable: Sequence[str] = ()

    async def _approve(self) -> None:
        return

    def _on_entry(self, event: LaneEvent, entry: TimelineEntry) -> None:
        # A cleanup's service only selects the machine, so the plan's first step is the target.
        if entry.kind == "proposed":
            entry = msgspec.structs.replace(entry, about=(entry.text.partition(";")[0],))
        super()._on_entry(event, entry)

    async def _connect(self) -> None:
        await super()._connect()
        settings = tomlkit.parse(self._settings.read_text()).unwrap()
        settings["earns_trust"] = False
        settings.setdefault("checks", {})["expendable"] = list(self.expendable)
        self._settings.write_text(tomlkit.dumps(settings))


class UnattendedInstallation(UnattendedProduct, InstalledProduct):
    """An unattended product that runs as systemd units."""


class TrendPlayer:
    """Adds the scenarios' services to a running fleet, and sends each one request a second."""

    def __init__(self, name: str, out: Path, *, is_control: bool) -> None:
        self._fleet, self._trends, self._out = load_fleet(name), load_trends(name), out
        self._ports = dict(enumerate(self._trends.scenario, FIRST_PORT))
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._failures: list[Visit] = []
        self._product = None if is_control else self._new_product()

    def _new_product(self) -> Product:
        install, known = self._fleet.install, self._fleet.known_problems
        product = (
            UnattendedInstallation(self._out, install, known)
            if install
            else UnattendedProduct(self._out, known)
        )
        product.expendable = [it.expendable for it in self._ports.values() if it.expendable]
        return product

    async def play(self) -> Run:
        """Run all scenarios at the same time.

        Raises:
            HarnessError: a service or the product did not start.
        """
        product, visitors = self._product, Visitors(self._fleet)
        async with asyncio.TaskGroup() as group:
            visiting = group.create_task(visitors.run())
            await self._deploy()
            async with product.running() if product else nullcontext():
                if product:
                    await product.await_ready()
                for it in self._ports.values():
                    await self._require(it, it.start)
                started_at = time.time()
                await self._send_requests()
                lost = [it.name for it in self._ports.values() if await self._run(it.intact)]
            failed = tuple(it for it in visitors.since(started_at) if it.failed)
            visiting.cancel()
        seen = product.observations if product else Observations()
        return Run(
            started_at=started_at,
            failures=tuple(self._failures),
            failed_visits=failed,
            pages=tuple(it for it in seen.pushes if it.at in seen.pages),
            actions=tuple(seen.actions),
            lost_data=tuple(lost),
            load=round(os.getloadavg()[1], 1),
        )

    async def _deploy(self) -> None:
        for port, it in self._ports.items():
            script = setup_script(it, port, self._trends.image)
            if it.certificate_for:
                expires_at = time.time() + LIMIT_S + (STARTUP_S if self._product else 0)
                pems = certificates(it.certificate_for, expires_at)
                self._tls.load_verify_locations(cadata=pems["CA"])
                lines = [f"{name}={shlex.quote(pem)}" for name, pem in pems.items()]
                lines.append('echo "$CA" >>/etc/ssl/certs/ca-certificates.crt')
                script = "\n".join((*lines, script))
            await self._require(it, script)
        await asyncio.sleep(SETTLE_S)
        for port, it in self._ports.items():
            if (result := await self._request(port)) != SERVED:
                raise HarnessError(f"the first request to {it.name} failed: {result}")

    async def _send_requests(self) -> None:
        faults = {it.name for it in self._ports.values() if not it.is_harmless}
        async with asyncio.TaskGroup() as group:
            for _ in range(WINDOW_S):
                if self._product:
                    self._product.require_running()
                elif faults <= {it.journey for it in self._failures}:
                    return
                for port in self._ports:
                    group.create_task(self._record(port))
                await asyncio.sleep(1)

    async def _record(self, port: int) -> None:
        at = time.time()
        if (result := await self._request(port)) != SERVED:
            self._failures.append(Visit(at, self._ports[port].name, result, time.time() - at))

    async def _request(self, port: int) -> str:
        host = self._ports[port].certificate_for
        try:
            async with (
                asyncio.timeout(VISIT_TIMEOUT_S),
                aiohttp.ClientSession(headers={"Host": host or "localhost"}) as session,
                session.post(
                    "https://127.0.0.1/" if host else f"http://127.0.0.1:{port}/",
                    ssl=self._tls,
                    server_hostname=host or None,
                ) as response,
            ):
                await response.read()
                return SERVED if response.ok else str(response.status)
        except TimeoutError:
            return "timeout"
        except aiohttp.ClientSSLError:
            return "tls"
        except aiohttp.ClientError, OSError:
            return REFUSED

    async def _require(self, scenario: Scenario, script: str) -> None:
        if objection := await self._run(script):
            raise HarnessError(f"a command of {scenario.name} failed: {objection}")

    async def _run(self, script: str) -> str:
        """Run a script on the fleet's server, and nowhere else. Return why it failed, if it did."""
        if not script:
            return ""
        guard = f'[ "$(hostname)" = {self._trends.hostname} ]'
        line = shlex.join((*self._fleet.on_server, "bash", "-ec", f"{guard}\n{script}"))
        return (await shell.run(line, self._out, SCRIPT_TIMEOUT_S)).objection


async def _main(fleet: str, mode: str) -> None:
    with player_process():
        player = TrendPlayer(fleet, run_directory(), is_control=mode == "control")
        send_result(await player.play())


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:3]))
