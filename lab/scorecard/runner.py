"""Building and starting of a scorecard test fleet, and storage of its scenario results."""

import asyncio
import os
import signal
import sys
import tempfile
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec

from engine.core.process.parent_watch import die_with_parent_hook
from lab.scorecard.comparison import summarize_impact
from lab.scorecard.fleets import CHECKOUT, Fleet, Scene
from lab.scorecard.impact import measure
from lab.scorecard.inspection_scores import judge_inspection, summarize_inspection
from lab.scorecard.judge import judge
from lab.scorecard.recording import Played, Progress
from lab.scorecard.responder import INSPECT, MONIT, PRODUCT
from lab.scorecard.results import ResultStore, SceneResult
from lab.scorecard.table import summarize

MAX_FRUITLESS_STARTS = 2
"""A fleet is given up after this many starts in a row that recorded no scene."""
MAX_MESSAGE_BYTES = 1 << 22
STOP_TIMEOUT_S = 60.0
UNPACK_MONIT = Path(__file__).parent / "monit" / "unpack.sh"


class FleetRunner:
    """Runs scenarios on one test fleet, and restarts the fleet whenever it does not recover."""

    def __init__(
        self,
        fleet: Fleet,
        app: str,
        cache: Path,
        store: ResultStore,
        commit: str,
        report: Callable[[str], None],
        responder: str = PRODUCT,
    ) -> None:
        self._fleet = fleet
        self._label = label_of(fleet, app)
        self._home = cache / fleet.name
        self._store = store
        self._commit = commit
        self._report: Callable[[str], None] = lambda text: report(f"{self._label}: {text}")
        self._responder = responder
        self._monit = str(cache / MONIT) if responder == MONIT else ""
        self._environment = {
            **os.environ,
            "APP": app if app in fleet.apps else "",
            "STATE": str(self._home / "state"),
            "VISIBLE": ":".join(filter(None, [*_python_directories(), self._monit])),
            "MONIT_DIR": self._monit,
            "PYTHON": str(Path(sys.prefix).resolve() / "bin" / Path(sys.executable).name),
        }

    async def play(self, scenes: Sequence[Scene]) -> None:
        """Run each scenario once and store its result. A scenario that could not run gets no result."""
        if not scenes or not await self._build():
            return
        remaining, fruitless = {scene.name: scene for scene in scenes}, 0
        while remaining and fruitless < MAX_FRUITLESS_STARTS:
            before = len(remaining)
            await self._start_and_play(remaining, len(scenes))
            fruitless = fruitless + 1 if len(remaining) == before else 0

    async def run_module(
        self, module: str, arguments: Sequence[str], visible: Sequence[str] = ()
    ) -> Path | None:
        """Run a module in a fresh fleet that also sees ``visible``, and report the lines that it prints.

        Return the run's directory, or None if the build or the module has failed.
        """
        if not await self._build():
            return None
        out = self._new_run()
        variables = {"OUT": str(out), "VISIBLE": ":".join([*_python_directories(), *visible])}
        python = ("env", "-C", str(CHECKOUT), self._environment["PYTHON"], "-m", module)
        command = ["run.sh", *python, *arguments]
        async with self._script(command, variables, out / "run.log", pipe=True) as process:
            assert process.stdout is not None
            async for line in process.stdout:
                self._report(line.decode(errors="replace").strip())
            if await process.wait():
                self._report(f"stopped: {_last_line(out / 'run.log')} (see {out})")
                return None
        return out

    def _new_run(self) -> Path:
        runs = self._home / "runs"
        runs.mkdir(exist_ok=True)
        out = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=runs))
        self._report(f"starting the fleet (logs in {out})")
        return out

    async def _build(self) -> bool:
        self._home.mkdir(parents=True, exist_ok=True)
        log = self._home / "setup.log"
        self._report(f"preparing; the first time this builds the fleet (see {log})")
        for script in ("setup.sh", str(UNPACK_MONIT)) if self._monit else ("setup.sh",):
            async with self._script([script], {}, log, pipe=False) as process:
                if await process.wait():
                    self._report(f"the build failed: {_last_line(log)} (see {log})")
                    return False
        return True

    async def _start_and_play(self, remaining: dict[str, Scene], total: int) -> None:
        """Start a fresh test fleet and run the ``remaining`` scenarios on it.

        Each scenario is removed from ``remaining`` once its result is stored.
        """
        out, python = self._new_run(), self._environment["PYTHON"]
        variables = (f"MONIT_DIR={self._monit}", f"RESPONDER={self._responder}")
        player = ["env", "-C", str(CHECKOUT), *variables, python]
        command = ["run.sh", *player, "-m", "lab.scorecard.player", self._fleet.name, *remaining]
        async with self._script(command, {"OUT": str(out)}, out / "run.log", pipe=True) as process:
            assert process.stdout is not None
            async for line in process.stdout:
                try:
                    message = _MESSAGES.decode(line)
                except msgspec.DecodeError:  # Output of a script or a library.
                    message = Progress(line.decode(errors="replace").strip())
                if isinstance(message, Progress):
                    self._report(message.text)
                    continue
                scene = remaining.pop(message.scene)
                result = SceneResult(self._commit, str(out), message.recording)
                self._store.save(self._label, scene.name, result)
                if self._monit:
                    verdict = summarize_impact(measure(scene, message.recording))
                elif self._responder == INSPECT:
                    verdict = summarize_inspection(judge_inspection(scene, message.recording))
                else:
                    verdict = summarize(scene, judge(scene, message.recording))
                self._report(f"[{total - len(remaining)}/{total}] {scene.name}: {verdict}")
            if await process.wait():
                self._report(f"stopped: {_last_line(out / 'run.log')} (see {out})")

    @asynccontextmanager
    async def _script(
        self, command: Sequence[str], variables: dict[str, str], log: Path, *, pipe: bool
    ) -> AsyncGenerator[asyncio.subprocess.Process]:
        """Run a shell script, relative to the fleet's directory, until the context exits."""
        with log.open("ab") as output:
            process = await asyncio.create_subprocess_exec(
                *("bash", str(self._fleet.directory / command[0]), *command[1:]),
                env=self._environment | variables,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE if pipe else output,
                stderr=output,
                limit=MAX_MESSAGE_BYTES,
                start_new_session=True,
                preexec_fn=die_with_parent_hook(os.getpid(), signal.SIGTERM),
            )
        try:
            yield process
        finally:
            if process.returncode is None and pipe:
                # run.sh removes its namespaces, its cgroup and its scratch files.
                with suppress(ProcessLookupError, TimeoutError):
                    process.terminate()
                    await asyncio.wait_for(process.communicate(), STOP_TIMEOUT_S)
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await process.wait()


_MESSAGES: msgspec.json.Decoder[Progress | Played] = msgspec.json.Decoder(Progress | Played)


def label_of(fleet: Fleet, app: str) -> str:
    """Return the name under which a fleet's results are stored and shown."""
    return f"{fleet.name}-{app}" if app in fleet.apps[1:] else fleet.name


def _python_directories() -> list[str]:
    """Return the directories of this Python installation that must be made visible in a test fleet."""
    prefixes = {Path(sys.prefix).resolve(), Path(sys.base_prefix).resolve()}
    return sorted(str(it) for it in prefixes - {Path("/usr"), Path("/usr/local")})


def _last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").strip().splitlines()
    return lines[-1] if lines else "no output"
