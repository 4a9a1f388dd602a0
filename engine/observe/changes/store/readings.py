"""The meter of a running machine: it reads the services' resources from ``/proc`` and keeps its readings on disk."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress

import msgspec
import structlog

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import PRIVATE, replace_file
from engine.observe.changes.meter import MeterInputs
from engine.observe.changes.model import Change, ChangeReadings, Resource
from engine.observe.changes.verdicts.deployments import ServiceMeter
from engine.observe.changes.verdicts.meter import DeploymentMeter
from engine.observe.changes.verdicts.rules import worsened_routes
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.tables import count_open_files
from engine.observe.host import kernel
from engine.observe.host.halted import tree_of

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
        self._meter = DeploymentMeter(inputs.traffic, read_usage, self._load())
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


def read_usage(service: ServiceTarget) -> dict[Resource, int]:
    """Return the use of each resource by the replica that uses most of it, with its children."""
    found = Counter[Resource]()
    for replica in service.pids:
        used = Counter[Resource]()
        for pid, _ in tree_of(replica, limit=proc.MAX_SERVICE_PROCESSES):
            status = kernel.counters(f"{pid}/status")
            anonymous_kib = status.get("RssAnon", status.get("VmRSS", 0))
            used[Resource.MEMORY] += anonymous_kib + status.get("VmSwap", 0)
            used[Resource.TASKS] += status.get("Threads", 0)
            with suppress(OSError):  # The check of open files reports a missing permission.
                used[Resource.FILES] += count_open_files(pid)
        found |= used
    return found
