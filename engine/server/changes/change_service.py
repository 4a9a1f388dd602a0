"""Records changes in the process that manages a machine: the actuator or a node's process."""

import asyncio
import shutil
from collections.abc import AsyncGenerator, Callable, Collection, Iterator, Mapping
from contextlib import asynccontextmanager, closing
from functools import partial

from engine.config.loader import EngineSettings, manifest_of
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.redaction import redact_configuration
from engine.observe.changes.meter import ChangeMeter, MeterInputs
from engine.observe.changes.observer import Observer
from engine.observe.changes.read.schemas import SchemaObserver
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.changes.service_files import service_files
from engine.observe.changes.store.readings import StoredMeter
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.observe.checks.model import CheckedObject, CheckReport
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.statistics import TrafficSummary
from engine.observe.fleet.manifest import Manifest
from engine.remediation.resources.bindings import LocalBinding, on_this_machine
from engine.server.changes.host_observers import host_observers
from engine.server.changes.platform_observers import platform_observers
from engine.server.checks.check_service import ProcessLookup, service_targets
from engine.server.delivery.change_delivery import ChangeSender
from engine.server.delivery.change_socket import records_changes, serve_change_socket


def machine_observers(
    settings: EngineSettings,
    bindings: Mapping[str, LocalBinding],
    paths: DataPaths,
    revision_of: Callable[[str], str] | None = None,
    trusted: Callable[[], Collection[str]] = tuple,
) -> Iterator[Observer]:
    """Create the observers of the services that run on this machine, without reading anything."""
    yield from host_observers(settings.changes, bindings, paths.saved_states)
    if settings.changes.discover:
        yield SchemaObserver(settings.checks.datastore, paths.credentials)
    yield from platform_observers(bindings, paths, revision_of, trusted)


def change_meter(inputs: MeterInputs) -> ChangeMeter | None:
    """Create the meter that measures the services of this machine before and after their changes."""
    return StoredMeter(inputs)


@asynccontextmanager
async def run_changes(
    paths: DataPaths,
    settings: EngineSettings,
    clock: Clock,
    processes_of: ProcessLookup,
    checks: CheckScheduler | None = None,
    sender: ChangeSender | None = None,
    revision_of: Callable[[str], str] | None = None,
    fleet: Manifest | None = None,
) -> AsyncGenerator[ChangeRecorder | None]:
    """Record and publish this machine's changes while the context is open. Yield None if that is disabled.

    The changes of the discovered workloads of ``fleet`` are recorded too.
    """
    sender = sender or ChangeSender()
    if checks is not None:
        checks.accepted = lambda: sender.accepted
    if not records_changes(settings):
        # Copies that contain secrets must not outlive the feature.
        shutil.rmtree(paths.saved_states, ignore_errors=True)
        yield None
        return
    services = partial(service_targets, manifest_of(paths, fleet), settings, processes_of)
    bindings = on_this_machine(settings.resources)
    observers = list(machine_observers(settings, bindings, paths, revision_of, sender.trusted))
    stored = StoredTracker(paths.saved_states, settings.changes, redact_configuration, sender.node)
    with closing(stored):
        stored.keep_only([it.name for it in services()])
        meter = change_meter(_meter_inputs(paths, checks))
        recorder = ChangeRecorder(stored, observers, services, clock, redact_configuration, meter)
        if checks is not None:
            recorder.is_deep = lambda: checks.is_deep
            checks.changes = lambda: tuple(it.id for it in recorder.report.changes[-1:])
            checks.files_of = lambda it: service_files(it, stored.tracker.known().values())
        async with (
            serve_change_socket(paths.changes_socket, recorder),
            asyncio.TaskGroup() as tasks,
        ):
            running = tasks.create_task(recorder.run())
            sender.recorder = recorder
            try:
                yield recorder
            finally:
                sender.recorder = None
                running.cancel()


def _meter_inputs(paths: DataPaths, checks: CheckScheduler | None) -> MeterInputs:
    def traffic(
        service: str, start_ms: int, end_ms: int
    ) -> Mapping[tuple[str, CheckedObject], TrafficSummary]:
        found = checks.collector(TrafficCollector.name) if checks else None
        return (
            found.statistics(service, start_ms, end_ms)
            if isinstance(found, TrafficCollector)
            else {}
        )

    return MeterInputs(
        lambda: checks.report if checks else CheckReport(at_ms=0), traffic, paths.saved_states
    )
