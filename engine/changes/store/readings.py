"""The meter of a running machine: it reads memory from ``/proc`` and keeps its readings on disk."""

from collections.abc import Sequence

import msgspec
import structlog

from engine.changes.meter import MeterInputs
from engine.changes.model import Change, ChangeReadings
from engine.changes.verdicts.deployments import ServiceMeter
from engine.changes.verdicts.meter import DeploymentMeter
from engine.changes.verdicts.rules import worsened_routes
from engine.checks.collector import CheckContext, ServiceTarget
from engine.checks.host.read import proc
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.host import kernel
from engine.host.halted import tree_of

FILE_NAME = "readings.msgpack"
MAX_FILE_BYTES = 64 << 20
"""A service with many busy routes needs about 200 KiB."""
SAVE_INTERVAL_MS = 300_000
"""The readings are also saved whenever a deployment begins or gains a change, or a route recovers."""

log = structlog.get_logger()


class StoredMeter:
    """A ``ChangeMeter`` whose baselines and memory trends survive a restart of its process."""

    def __init__(self, inputs: MeterInputs) -> None:
        """Load the saved readings. If they cannot be read, earlier changes are no longer measured."""
        self._path = inputs.state_dir / FILE_NAME
        self._meter = DeploymentMeter(inputs.traffic, read_memory_kib, self._load())
        self._saved: tuple[int, list[tuple[bytes, ...]]] = (0, [])
        self._saved_failures: dict[bytes, set[str]] = {}
        """By change, the routes that the file shows as worse than before."""

    def measure(self, changes: Sequence[Change], context: CheckContext) -> Sequence[ChangeReadings]:
        """Return the current readings of the deployments to which ``changes`` belong."""
        found = self._meter.measure(changes, context)
        ids: list[tuple[bytes, ...]] = [it.changes for it in found]
        is_due = abs(context.now_ms - self._saved[0]) >= SAVE_INTERVAL_MS
        if is_due or ids != self._saved[1] or any(map(self._has_recovered, found)):
            self._saved = (context.now_ms, ids)
            current = (it for it in found if not it.is_superseded)
            self._saved_failures = {it.change: worsened_routes(it) for it in current}
            data = msgspec.msgpack.encode(list(self._meter.services.values()))
            try:
                replace_file(self._path, data, mode=PRIVATE)
            except OSError as error:
                log.warning("change_readings_not_saved", path=str(self._path), why=str(error))
        return found

    def _has_recovered(self, readings: ChangeReadings) -> bool:
        """Check whether the file shows a failure that has ended. After a restart, it would seem current."""
        failed = self._saved_failures.get(readings.change)
        return bool(failed and failed - worsened_routes(readings))

    def _load(self) -> list[ServiceMeter]:
        if not self._path.exists():
            return []
        try:
            data = read_bounded_bytes(self._path, MAX_FILE_BYTES, "Delete the file")
            return msgspec.msgpack.decode(data, type=list[ServiceMeter])
        except (OSError, Malformed, msgspec.DecodeError) as error:
            log.warning("change_readings_not_loaded", path=str(self._path), why=str(error))
            return []


def read_memory_kib(service: ServiceTarget) -> int:
    """Return the anonymous and swapped memory of the service's largest replica, with its children."""
    replicas = (tree_of(it, limit=proc.MAX_SERVICE_PROCESSES) for it in service.pids)
    return max((sum(_memory_kib(pid) for pid, _ in it) for it in replicas), default=0)


def _memory_kib(pid: int) -> int:
    status = kernel.counters(f"{pid}/status")
    return status.get("RssAnon", status.get("VmRSS", 0)) + status.get("VmSwap", 0)
