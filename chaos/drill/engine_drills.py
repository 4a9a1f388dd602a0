"""Drill support for the engine: reports drill status and starts drills requested from a UI.

A requested drill runs in its own process (``chaos.drill.drill_process``), tied to the engine by a
parent-death signal and a pipe. When the engine exits for any reason, the drill stops and its fault
is reverted.
"""

import asyncio
import os
from contextlib import suppress

import msgspec
import structlog
from msgspec.structs import replace

from chaos.drill.active_marker import is_drill_active, read_narration
from chaos.drill.experiments import list_experiments
from chaos.drill.finished_drills import read_finished_drills
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.fork_server import CODE_ROOT, python
from engine.core.process.parent_watch import die_with_parent_hook
from engine.observe.fleet.manifest import read_manifest
from engine.stream.drill_commands import DrillCommand
from engine.stream.state import DrillRow, DrillTimes

DRILL_BANNER = "on this fleet: a real fault is injected and then reverted"
FEATURED_EXPERIMENTS = (
    *("kill-payments", "bad-deploy", "leak", "quiet", "hang"),
    *("two-at-once", "poisoned-log", "silent-link", "harmless-release"),
)
"""The experiments listed first. UIs have digit keys for nine, so these are the most varied nine."""
MAX_SEED = 1 << 32
MAX_OUTPUT_LINE_BYTES = 4_096
CLOSE_TIMEOUT_S = 20.0
"""Time that a drill gets to revert its fault.

After that it is killed and its watchdog reverts it.
"""

log = structlog.get_logger()


class DrillLauncher:
    """Starts the drills that UI clients request and reports their status.

    Implements ``engine.stream.drill_commands.DrillController``.
    """

    def __init__(self, paths: DataPaths) -> None:
        self._paths = paths
        self._process: asyncio.subprocess.Process | None = None
        self._listening: asyncio.Task[None] | None = None
        self._last = ""
        self._passed: bool | None = None
        self._times: DrillTimes | None = None
        self._offers: tuple[str, ...] | None = None
        self._choices: tuple[tuple[str, str], ...] = ()

    @property
    def row(self) -> DrillRow:
        """The drill status for UI clients. Only the demo's tour names a fault in advance."""
        status = self._status()
        finished = read_finished_drills(self._paths) if self._offered() else None
        return replace(status, choices=self._choices, finished=finished)

    def _status(self) -> DrillRow:
        runs = self._busy
        if self._process is None and self._offered() and (narration := read_narration(self._paths)):
            if runs and narration.passed is None:
                return DrillRow(runs, narration.text, self._offered(), target=narration.target)
            if not runs and narration.passed is not None:
                return DrillRow(
                    runs, narration.banner, self._offered(), narration.text, narration.passed
                )
        if runs:
            if self._listening is None or self._listening.done():
                self._times = None  # ``lab drill`` started this drill, and reports its own times.
            return DrillRow(runs, DRILL_BANNER, self._offered(), times=self._times, target="")
        return DrillRow(runs, "", self._offered(), self._last, self._passed, self._times)

    async def order(self, order: DrillCommand) -> str:
        """Start the drill that an operator requested.

        Return the reason for a refusal, or ``""``.
        """
        if not self._offered():
            return (
                "drills are not allowed on this fleet: its manifest does not set drillable = true"
            )
        known = {it.name: it for it in list_experiments()}.get(order.experiment)
        if known is None:
            return f"no experiment {order.experiment!r}"
        if known.lacks:
            return f"{known.name} is not supported here: it needs {known.lacks}"
        if known.apart:
            return (
                f"{known.name} also disrupts the agents; run it on a separate swarm with "
                f"{COMMAND} lab drill {known.name}"
            )
        if not 0 <= order.seed < MAX_SEED:
            return f"the seed must be a number from 0 to {MAX_SEED - 1}"
        if self._busy:
            return "a drill is already running"
        try:
            await self._start(order)
        except OSError as error:
            return f"the drill did not start: {error}"
        log.info("drill_started", by=order.author)
        return ""

    async def close(self) -> None:
        """Stop the requested drill if it is still running. The drill reverts its fault first."""
        process, listening = self._process, self._listening
        if process is None or listening is None:
            return
        assert process.stdin is not None
        process.stdin.close()
        try:
            # On Debian 12's Python, ``asyncio.timeout`` raises a cancellation instead of a timeout
            # in a task that is being cancelled.
            await asyncio.wait_for(process.wait(), CLOSE_TIMEOUT_S)
        except TimeoutError:
            process.kill()
        await listening

    @property
    def _busy(self) -> bool:
        ours = self._process is not None and self._process.returncode is None
        return ours or is_drill_active(self._paths)

    def _offered(self) -> tuple[str, ...]:
        """Return the available experiments, or none if the fleet does not allow drills.

        The manifest is pinned, so the result is cached.
        """
        if self._offers is None:
            try:
                drillable = read_manifest(self._paths.manifest).drillable
            except Malformed, OSError:
                return ()
            allowed = drillable and self._paths.chaos_token.exists()
            known = (
                [it for it in list_experiments() if not it.lacks and not it.apart]
                if allowed
                else []
            )
            known.sort(
                key=lambda it: (
                    FEATURED_EXPERIMENTS.index(it.name)
                    if it.name in FEATURED_EXPERIMENTS
                    else len(FEATURED_EXPERIMENTS)
                )
            )
            self._choices = tuple((it.name, it.summary) for it in known)
            self._offers = tuple(f"{it.name} {it.summary}" for it in known)
        return self._offers

    async def _start(self, order: DrillCommand) -> None:
        """Start the drill process.

        The request goes to its stdin, which other processes cannot read.
        """
        self._times = None
        with (self._paths.engine / "drill.err").open("wb") as errors:
            self._process = await asyncio.create_subprocess_exec(
                *python("chaos.drill.drill_process", "--data-dir", str(self._paths.root)),
                cwd=CODE_ROOT,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=errors,
                limit=MAX_OUTPUT_LINE_BYTES,
                preexec_fn=die_with_parent_hook(os.getpid()),
            )
        self._listening = asyncio.create_task(self._listen(self._process))
        assert self._process.stdin is not None
        line = msgspec.json.encode({"experiment": order.experiment, "seed": order.seed})
        # If the process has already exited, its exit status reports the failure.
        with suppress(ConnectionError):
            self._process.stdin.write(line + b"\n")
            await self._process.stdin.drain()

    async def _listen(self, process: asyncio.subprocess.Process) -> None:
        """Store the times that the drill reports, and its last other line as the result."""
        assert process.stdout is not None
        last_line = ""
        with suppress(ValueError):  # the drill never writes a line this long
            while line := await process.stdout.readline():
                try:
                    self._times = msgspec.json.decode(line, type=DrillTimes)
                except msgspec.DecodeError:
                    last_line = line.decode(errors="replace").strip()
        await process.wait()
        self._last = last_line or "the drill exited without a result"
        self._passed = process.returncode == 0
        log.info("drill_over", code=process.returncode)
