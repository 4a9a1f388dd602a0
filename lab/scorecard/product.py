"""Control of the Incident Commander instance that the scorecard tests.

The instance uses the default settings, and a simulated operator approves its plans.
"""

import asyncio
import math
import shlex
import sys
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from pathlib import Path

import msgspec
import tomlkit
from aiohttp import web

from engine.cli.common.instance_config import data_dir_for
from engine.cli.connect.command import FILE
from engine.core.types import CommandId, IncidentClosedManually, IncidentKey, ManualResolution
from engine.reports.incidents.views.status_report import fleet_status
from engine.stream.commands import DisplayedPlan
from engine.stream.connection import EventsReceived, LinkEvent, StateReceived
from engine.stream.link import NotConnected, StreamSubscription
from engine.stream.local_instances import EngineLocator
from engine.stream.state import IncidentRow, ScreenState, TimelineEntry
from engine.stream.wire import Lane, LaneEvent
from lab.harness import shell
from lab.harness.fleets import CHECKOUT, Scenario
from lab.harness.player import HarnessError, wait_until
from lab.scorecard.judge import is_settled
from lab.scorecard.observations import Observations
from lab.scorecard.recording import Recording

MAIN = (sys.executable, str(CHECKOUT / "main.py"))
COMMAND_TIMEOUT_S = 300.0
READY_TIMEOUT_S = 300.0
APPROVAL_POLL_S = 0.5
APPROVE_AFTER_S = 2.0
"""A quicker approval can overtake its request, which is then never sent and cannot be scored."""
APPROVE_AGAIN_S = 5.0
STREAM_HZ = 2
PAGER_PATH = "/ntfy/"
OUTPUTS = ("*.json", "*.jsonl", "connect.log", "engine.log")
"""The files in a run's directory that hold what the product has printed or sent."""
STORED_OUTPUTS = ("ledger.sqlite*", "changes.sqlite*", "*.log", "*.err*")
"""The files of the data directory that must hold no secret. The actuator's saved copies may."""


def adapt_settings(path: Path, webhook_port: int, origin: str = "http://127.0.0.1") -> None:
    """Add a webhook, a pager and a full recording to the settings that ``connect`` wrote.

    It also lifts the limit on the rate of actions. The default limit suits real outages, and not a
    fault every minute. Only a policy file can set it.
    """
    settings = tomlkit.parse(path.read_text())
    policy = {"automation": settings.pop("automation"), "limits": {"actions_per_ten_minutes": 100}}
    path.with_name("policy.toml").write_text(tomlkit.dumps(policy))
    settings["policy"] = "policy.toml"
    receiver = f"{origin}:{webhook_port}"
    settings["notify"] = {"webhook": f"{receiver}/", "ntfy": f"{receiver}{PAGER_PATH}on-call"}
    settings["recording"] = {"keep": "all"}
    path.write_text(tomlkit.dumps(settings))


class Product:
    """The Incident Commander engine under test, observed through its event stream and webhooks.

    The engine stops when the test fleet's Linux namespaces are removed.
    """

    def __init__(
        self,
        directory: Path,
        known_problems: Sequence[str] = (),
        settings: Path | None = None,
        data_dir: Path | None = None,
    ) -> None:
        self.observations = Observations(known_problems)
        self._directory = directory
        self._settings = settings or directory / FILE
        self._data_dir = data_dir or data_dir_for(self._settings)
        self._locator = EngineLocator(root=self._data_dir)
        self._link = self._locator.link(
            self._on_event, StreamSubscription(STREAM_HZ, (Lane.TIMELINE,))
        )
        self._state = ScreenState()
        self._engine: asyncio.subprocess.Process | None = None
        self._lost_events = 0

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Run ``connect`` and start the engine, then approve all its repair plans within this context.

        Raises:
            HarnessError: ``connect`` failed.
        """
        await self._connect()
        # The receiver starts after discovery, so that it is not taken for a service of the fleet.
        receiver = web.ServerRunner(web.Server(self._on_webhook, access_log=None))
        await receiver.setup()
        try:
            origin = await self._listen(receiver)
            adapt_settings(self._settings, receiver.addresses[0][1], origin)
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(it) for it in (self._link.run(), self._approve())]
                await self._start()
                yield
                for task in tasks:
                    task.cancel()
        finally:
            await receiver.cleanup()

    async def _listen(self, receiver: web.ServerRunner) -> str:
        """Start the receiver of notifications, and return its URL without the port."""
        await web.TCPSite(receiver, "127.0.0.1", 0).start()
        return "http://127.0.0.1"

    async def _connect(self) -> None:
        await self._run("connect.log", "connect", "--yes", "--mode", "auto", "--no-start")

    async def _start(self) -> None:
        with (self._directory / "engine.log").open("ab") as log:
            self._engine = await asyncio.create_subprocess_exec(
                *(*MAIN, "serve", "engine", "--config", str(self._settings)),
                cwd=self._directory,
                stdin=asyncio.subprocess.PIPE,
                stdout=log,
                stderr=log,
            )

    @property
    def is_ready(self) -> bool:
        """Whether the swarm reports that it can act."""
        return self._state.swarm is not None and self._state.swarm.ready

    @property
    def why_not_ready(self) -> str:
        """The error to report if the swarm does not become ready."""
        return "the engine did not become ready; see engine.log"

    async def await_ready(self, timeout_s: float = READY_TIMEOUT_S) -> None:
        """Wait until the swarm can act.

        Raises:
            HarnessError: that did not happen in time, or the engine has exited.
        """

        def poll() -> None:
            self.require_running()
            self._link.hurry()

        if not await wait_until(lambda: self.is_ready, timeout_s, poll):
            raise HarnessError(self.why_not_ready)

    def undoing(self) -> AbstractAsyncContextManager[None]:
        """Return an empty context, because the engine keeps running while a scenario is undone."""
        return nullcontext()

    def complete(self, recording: Recording) -> Recording:
        """Return ``recording`` unchanged, because ``observations`` holds all that the engine reports."""
        return recording

    def is_settled(self, scenario: Scenario, recording: Recording) -> bool:
        """Check whether a scenario can end, because waiting longer would not change its score."""
        return is_settled(scenario, recording)

    @property
    def has_open_incident(self) -> bool:
        """Whether any incident is open, including one that only a single agent has reported so far."""
        return bool(self._scenario_rows() or self.observations.open_at(math.inf))

    def require_running(self) -> None:
        """Check that the engine is still running and that none of its events were lost.

        Raises:
            HarnessError: the engine has exited, or its stream lost events.
        """
        if self._engine is not None and self._engine.returncode is not None:
            raise HarnessError(f"the engine exited with {self._engine.returncode}; see engine.log")
        if self._lost_events:
            raise HarnessError(f"the stream lost {self._lost_events} events")

    async def read_diagnoses(self) -> None:
        """Add the current diagnosis of each incident to the observations.

        Raises:
            HarnessError: the command failed.
        """
        self.observations.add_diagnoses(await self._list("incident", "list.log"))

    async def read_changes(self) -> None:
        """Add the current entries of the change log to the observations.

        If the command fails, the product has shown no change, and is scored accordingly.
        """
        with suppress(HarnessError):
            self.observations.add_changes(await self._list("change", "changes.log"))

    def outputs_with(self, secrets: Sequence[str]) -> tuple[str, ...]:
        """Return the names of the outputs, ledgers and logs that contain one of ``secrets``."""
        paths = [path for name in OUTPUTS for path in self._directory.glob(name)]
        paths += [path for name in STORED_OUTPUTS for path in self._data_dir.rglob(name)]
        found: set[str] = set()
        for path in paths if secrets else ():
            with suppress(FileNotFoundError):  # SQLite removes its temporary files.
                content = path.read_bytes()
                if any(secret.encode() in content for secret in secrets):
                    found.add(path.name)
        return tuple(sorted(found))

    async def resolve_incidents(self) -> None:
        """Resolve the open incidents, as the operator who removed the fault would."""
        for row in self._scenario_rows():

            def resolve(command: CommandId, row: IncidentRow = row) -> IncidentClosedManually:
                note = "The scorecard removed the fault."
                return IncidentClosedManually(
                    command, IncidentKey(row.key), row.version, ManualResolution.FIXED, note
                )

            with suppress(NotConnected):  # The caller tries again.
                await self._link.send(self._locator.operator().sign_command(resolve, _now_ms()))
            await asyncio.sleep(APPROVAL_POLL_S)

    async def _list(self, noun: str, log_name: str) -> bytes:
        """Return the JSON list of the incidents or the changes, and keep it in the run's directory."""
        listing = self._directory / f"{noun}s.json"
        data_dir = ("--data-dir", str(self._data_dir))
        await self._run(log_name, noun, "list", *data_dir, "--json", str(listing))
        return listing.read_bytes()

    async def _run(self, log_name: str, *arguments: str) -> None:
        line = f"{shlex.join((*MAIN, *arguments))} >{log_name} 2>&1"
        if (await shell.run(line, self._directory, COMMAND_TIMEOUT_S)).code != 0:
            raise HarnessError(f"`{arguments[0]}` failed; see {log_name}")

    def _open_rows(self) -> list[IncidentRow]:
        rows = (self._state.incident, *self._state.beside.values())
        return [row for row in rows if row is not None and not row.closed_ms]

    def _scenario_rows(self) -> list[IncidentRow]:
        return [it for it in self._open_rows() if not self.observations.is_known_problem(it.key)]

    async def _approve(self) -> None:
        due_at: dict[DisplayedPlan, float] = {}
        while True:
            await asyncio.sleep(APPROVAL_POLL_S)
            now = time.time()
            waiting = (DisplayedPlan.of(it) for it in self._open_rows() if it.needs_approval)
            due_at = {it: due_at.get(it, now + APPROVE_AFTER_S) for it in waiting}
            for shown in [it for it, at in due_at.items() if at <= now]:
                with suppress(NotConnected):  # The next round tries again.
                    await self._link.send(self._locator.operator().approve(shown, _now_ms()))
                    due_at[shown] = now + APPROVE_AGAIN_S

    def _on_event(self, event: LinkEvent) -> None:
        if isinstance(event, StateReceived):
            self._state = event.snapshot.state
            self.observations.add_status(fleet_status(self._state).name, time.time())
        elif isinstance(event, EventsReceived):
            self._lost_events += event.lost
            for it in event.events:
                if it.timeline is not None:
                    self._on_entry(it, it.timeline)
        self.observations.add_rows(self._open_rows())

    def _on_entry(self, event: LaneEvent, entry: TimelineEntry) -> None:
        self._log("timeline.jsonl", msgspec.json.encode(event))
        self.observations.add_entry(event.incident, entry)

    async def _on_webhook(self, request: web.BaseRequest) -> web.Response:
        body = await request.read()
        try:
            if request.path == PAGER_PATH:
                self.observations.add_push(body, time.time())
                self._log("pages.jsonl", body)
                return web.json_response({"event": "message"})
            self.observations.add_webhook(body, time.time())
        except msgspec.DecodeError:
            return web.Response(status=400)
        self._log("webhooks.jsonl", body)
        return web.Response(status=204)

    def _log(self, name: str, line: bytes) -> None:
        with (self._directory / name).open("ab") as log:
            log.write(line + b"\n")


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
