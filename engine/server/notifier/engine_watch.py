"""What the notifier observes without the engine: restart loops, exhausted resources and ended services.

Nothing here needs a new process or thread, or a write that succeeds.
"""

import asyncio
import errno
import socket
import tempfile
import threading
from contextlib import closing, suppress
from pathlib import Path

import msgspec

from engine.consensus.cluster import genesis
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.files import MIN_FREE_BYTES
from engine.core.lifecycle import EXPECTED_DOWN_STATES
from engine.core.paths import DataPaths
from engine.core.process.disk_space import free_bytes
from engine.core.process.exit_record import read_all_exits, read_exits
from engine.core.process.instance_lock import lock_holder_pid
from engine.core.process.scheduler import next_tick
from engine.core.process.socket_file import call_socket
from engine.observe.fleet.manifest import ReportedFleetStatus, read_manifest
from engine.observe.host.procfs import read_process_state
from engine.outputs.notify.engine_status import EngineStatusReport, WatchedService
from engine.outputs.notify.self_monitoring import ENGINE_SILENCE_MS, FailingService, Observed

POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S = 2.0, 4.0
RESOURCE_TEST_INTERVAL_MS = 10_000
ACTUATOR_TIMEOUT_S, MAX_STATUS_BYTES = 2.0, 4 << 20
ACTUATOR_SILENCE_MS = 45_000
"""The actuator closes its socket while it changes to another fleet, which can take this long."""
NO_PIDS = "no process or thread can be started, because the limit of PIDs is reached"
NO_ACTUATOR = "the actuator is not responding, so the state of the services is unknown"
PROCESS_ENDED = "its process has ended"
_LABELS = {"engine": "the engine", "actuator": "the actuator", "bus": "the message bus"}


class EngineWatch:
    """Polls the data directory, the kernel and, if the engine is silent, the actuator."""

    def __init__(self, paths: DataPaths, clock: Clock) -> None:
        self._paths, self._clock = paths, clock
        self._stopped_ms = read_exits(paths.notifier_dir, "engine").stopped_ms
        self._services: dict[str, WatchedService] = {}
        self._pids: dict[str, int] = {}
        """The last process of each service that was seen running."""
        self._last_seen_ms: int | None = None
        self._is_catching_up = False
        self._actuator_ms = self._now_ms()
        """When the actuator last responded or was not needed."""
        self._tested_ms = self._now_ms() - RESOURCE_TEST_INTERVAL_MS
        self._shortage = ""
        self.observed = Observed()
        self.is_engine_stopped = False
        """Whether an engine has been asked to stop since this process started."""
        self.assumed_report = _assumed_report(paths, clock.unix_ms())
        """The status that takes the place of the engine's until its first report."""

    def receive(self, report: EngineStatusReport) -> None:
        """Take the engine's view of the services."""
        self._last_seen_ms, self._is_catching_up = self._now_ms(), report.is_catching_up
        self._services = {it.name: it for it in report.services}

    async def run(self) -> None:
        """Poll until cancelled."""
        while True:
            await self.poll()
            await next_tick(POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S)

    async def poll(self) -> None:
        """Update ``observed``."""
        now_ms = self._now_ms()
        is_silent = self._last_seen_ms is None or now_ms - self._last_seen_ms >= ENGINE_SILENCE_MS
        unread = {it.name for it in self._services.values() if it.is_unread}
        status = await self._ask_actuator() if is_silent or unread or self._is_catching_up else None
        if status is not None or not unread:
            self._actuator_ms = now_ms
        if is_silent:
            read = self._take_status(status)
            unread = self._services.keys() - read
        elif self._is_catching_up and status is not None:
            # The engine does not know the services that joined the fleet later.
            self._services = _watched(status) | self._services
        if now_ms - self._tested_ms >= RESOURCE_TEST_INTERVAL_MS:
            self._tested_ms = now_ms
            self._shortage = (
                _disk_problem(self._paths.notifier_dir, is_silent=is_silent) or _pid_problem()
            )
        is_lost = now_ms - self._actuator_ms >= ACTUATOR_SILENCE_MS and not is_silent
        self.observed = Observed(
            fault=self._shortage or (NO_ACTUATOR if is_lost else ""),
            restart_loop=self._restart_loop(),
            failing=self._failing(unread),
            is_engine_absent=is_silent and not lock_holder_pid(self._paths.engine),
        )

    def _restart_loop(self) -> str:
        records = read_all_exits(self._paths.notifier_dir)
        if "engine" in records and records["engine"].stopped_ms > self._stopped_ms:
            self.is_engine_stopped = True
        # The other processes end with the engine, so its loop comes first.
        for name in sorted(records, key=lambda it: it != "engine"):
            if error := records[name].loop_error(self._clock.unix_ms()):
                return f"{_LABELS.get(name, f'the agent {name}')} keeps restarting: {error}"
        return ""

    def _failing(self, unread: set[str]) -> tuple[FailingService, ...]:
        """Return the failing services. Of one whose state is unread, only its process is known."""
        self._pids = {name: pid for name, pid in self._pids.items() if name in self._services}
        failing = []
        for name, service in self._services.items():
            if name not in unread and service.pid != self._pids.get(name):
                self._pids.pop(name, None)
            # A process in another PID namespace is never seen, and so never counts as ended.
            if service.pid and _is_running(service.pid):
                self._pids[name] = service.pid
            if service.problem:
                failing.append(FailingService(name, service.problem))
            elif name in unread and name in self._pids and not _is_running(self._pids[name]):
                failing.append(FailingService(name, PROCESS_ENDED, is_unread=True))
        return tuple(failing)

    async def _ask_actuator(self) -> ReportedFleetStatus | None:
        with suppress(OSError, ValueError):
            async with asyncio.timeout(ACTUATOR_TIMEOUT_S):
                reader, writer = await call_socket(self._paths.status_socket, MAX_STATUS_BYTES)
                with closing(writer):
                    return msgspec.json.decode(await reader.readline(), type=ReportedFleetStatus)
        return None

    def _take_status(self, status: ReportedFleetStatus | None) -> set[str]:
        """Update the services from the actuator's status, and return the names that it has."""
        read = _watched(status) if status is not None else {}
        for name, service in read.items():
            # The engine leaves out a muted service.
            if name in self._services or self._last_seen_ms is None:
                self._services[name] = service
        return set(read)

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000


def _watched(status: ReportedFleetStatus) -> dict[str, WatchedService]:
    services: dict[str, WatchedService] = {}
    for found in status.services:
        is_expected = found.life is not None and found.life.state in EXPECTED_DOWN_STATES
        problem = "" if found.alive or is_expected else _exit_problem(found.exit)
        services[found.name] = WatchedService(found.name, found.process, problem)
    return services


def _exit_problem(how: str) -> str:
    return f"exited: {how}" if how else "not running"


def _assumed_report(paths: DataPaths, now_ms: int) -> EngineStatusReport:
    fleet, cluster = socket.gethostname(), ""
    with suppress(Malformed):
        fleet = read_manifest(paths.manifest).name
    with suppress(Malformed):
        cluster = genesis.read(paths.genesis).cluster.hex()
    return EngineStatusReport(
        now_ms, fleet, cluster, 0, ready=False, entries_missing=True, is_assumed=True
    )


def _is_running(pid: int) -> bool:
    return read_process_state(pid) not in (None, "Z", "X")


def _disk_problem(directory: Path, *, is_silent: bool) -> str:
    """Return why the data cannot be written. A full disk is left to the engine, unless that is silent."""
    try:
        if is_silent and free_bytes(directory) < MIN_FREE_BYTES:
            return f"the disk of {directory.parent} is full"
        # A file system that has failed may still be mounted as writable.
        tempfile.TemporaryFile(dir=directory).close()
    except OSError as error:
        if error.errno in (errno.EROFS, errno.EIO):
            return f"the disk of {directory.parent} cannot be written ({error.strerror})"
    return ""


def _pid_problem() -> str:
    try:
        threading.Thread(name="test", daemon=True).start()
    except RuntimeError:
        return NO_PIDS
    return ""
