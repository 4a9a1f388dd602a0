"""Control of the Monit daemon that responds to the scorecard's scenarios inside a test fleet."""

import asyncio
import os
import signal
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec
from aiohttp import web
from msgspec.structs import replace

from lab.harness.fleets import Fleet, Scenario
from lab.harness.player import HarnessError
from lab.scorecard.impact import is_monit_settled
from lab.scorecard.monit.reports import parse_report
from lab.scorecard.observations import Observations
from lab.scorecard.recording import ActionRecord, AlertRecord, Recording

CYCLE_S = 5
"""Monit's poll interval on every fleet. Debian's default is 120 s."""
RECORD_SCRIPT = Path(__file__).with_name("record.sh")


class Monit:
    """A Monit daemon that runs the fleet's ``monitrc``.

    Each scenario gets a new daemon, so that no restart limit carries over from an earlier scenario.
    """

    def __init__(self, fleet: Fleet, directory: Path, unpacked: Path) -> None:
        self.observations = Observations()
        self._fleet = fleet
        self._directory = directory
        self._program = unpacked / "root/usr/bin/monit"
        self._control_file = directory / "monitrc"
        self._state_file = directory / "monit.state"
        self._action_log = directory / "actions.jsonl"
        self._alerts: list[AlertRecord] = []
        self._daemon: asyncio.subprocess.Process | None = None
        self._not_passing: tuple[str, ...] | None = None

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Run Monit, and collect its reports within this context."""
        collector = web.ServerRunner(web.Server(self._on_report, access_log=None))
        await collector.setup()
        try:
            await web.TCPSite(collector, "127.0.0.1", 0).start()
            self._control_file.touch(mode=0o600)
            self._control_file.write_text(self._configuration(collector.addresses[0][1]))
            self._action_log.touch()
            await self._start()
            yield
        finally:
            await self._stop()
            await collector.cleanup()

    @property
    def is_ready(self) -> bool:
        """Whether Monit runs all its tests and they pass."""
        return self._not_passing == ()

    @property
    def why_not_ready(self) -> str:
        """The error to report if Monit does not become ready."""
        checks = ", ".join(self._not_passing or ["all"])
        return f"these checks of Monit do not pass on the healthy fleet: {checks}; see monit.log"

    @property
    def has_open_incident(self) -> bool:
        """Whether one of Monit's checks fails or has not run yet."""
        return self._daemon is not None and not self.is_ready

    def require_running(self) -> None:
        """Check that Monit is still running.

        Raises:
            HarnessError: Monit has exited, for example because ``monitrc`` is invalid.
        """
        if self._daemon is not None and self._daemon.returncode is not None:
            raise HarnessError(f"Monit exited with {self._daemon.returncode}; see monit.out")

    def is_settled(self, scenario: Scenario, recording: Recording) -> bool:
        """Check whether a scenario can end."""
        return is_monit_settled(scenario, recording)

    def complete(self, recording: Recording) -> Recording:
        """Return ``recording`` with Monit's alerts and the actions that its programs have logged."""
        complete_lines = self._action_log.read_bytes().rpartition(b"\n")[0]
        actions = msgspec.json.Decoder(ActionRecord).decode_lines(complete_lines)
        return replace(
            recording,
            actions=tuple(it for it in actions if it.at >= recording.started_at),
            alerts=tuple(it for it in self._alerts if it.at >= recording.started_at),
        )

    async def read_diagnoses(self) -> None:
        """Do nothing, because Monit makes no diagnosis."""

    async def read_changes(self) -> None:
        """Do nothing, because Monit has no change log."""

    def outputs_with(self, secrets: Sequence[str]) -> tuple[str, ...]:
        """Return no output, because only Incident Commander is scored on secrets."""
        return ()

    async def resolve_incidents(self) -> None:
        """Restart Monit if it has given up on a service while the fleet recovered."""
        if any(it.gave_up for it in self._alerts):
            self._alerts.clear()
            await self._stop()
            await self._start()

    @asynccontextmanager
    async def undoing(self) -> AsyncGenerator[None]:
        """Stop Monit while a scenario is undone, as an operator would, and then start a new daemon."""
        await self._stop()
        self._alerts.clear()
        yield
        await self._start()

    def _configuration(self, collector_port: int) -> str:
        checks = self._fleet.directory.joinpath("monitrc").read_text()
        checks = checks.replace("@RECORD@", f"/bin/sh {RECORD_SCRIPT} {self._action_log}")
        return (
            f"set daemon {CYCLE_S}\n"
            f'set pidfile "{self._directory / "monit.pid"}"\n'
            f'set idfile "{self._directory / "monit.id"}"\n'
            f'set statefile "{self._state_file}"\n'
            f'set log "{self._directory / "monit.log"}"\n'
            f"set mmonit http://127.0.0.1:{collector_port}/collector\n"
            + checks.replace("@FLEET@", str(self._fleet.directory))
        )

    async def _start(self) -> None:
        self._state_file.unlink(missing_ok=True)
        self._not_passing = None
        with (self._directory / "monit.out").open("ab") as log:
            self._daemon = await asyncio.create_subprocess_exec(
                *(str(self._program), "-I", "-c", str(self._control_file)),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    async def _stop(self) -> None:
        daemon, self._daemon = self._daemon, None
        if daemon is not None:
            # On SIGTERM, Monit would first wait for a restart that hangs.
            with suppress(ProcessLookupError):
                os.killpg(daemon.pid, signal.SIGKILL)
            await daemon.wait()
            (self._directory / "monit.pid").unlink(missing_ok=True)

    async def _on_report(self, request: web.BaseRequest) -> web.Response:
        body = await request.read()
        try:
            report = parse_report(body, time.time())
        except ValueError:
            return web.Response(status=400)
        if report.alert is not None:
            self._alerts.append(report.alert)
            with (self._directory / "alerts.jsonl").open("ab") as log:
                log.write(msgspec.json.encode(report.alert) + b"\n")
        if report.not_passing is not None and self._daemon is not None:
            (self._directory / "status.xml").write_bytes(body)
            self._not_passing = report.not_passing
        return web.Response()
