"""Takes an agent's own readings of the cloud resources on whose fixes it must vote."""

import asyncio
from collections.abc import Callable, Mapping

from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.process.scheduler import next_tick
from engine.core.redaction import redact_configuration
from engine.observe.changes.diffs import MAX_NAME_CHARS, MAX_VERSION_CHARS
from engine.observe.changes.masking import mask_label
from engine.observe.telemetry.samples import TargetObservation
from engine.observe.telemetry.target_readings import TARGET_READERS
from engine.remediation.resources.bindings import LocalBinding

INTERVAL_S, TIMEOUT_S = 0.5, 60.0


async def read_targets(
    bindings: Mapping[str, LocalBinding],
    due: Callable[[int], list[str]],
    see: Callable[[TargetObservation], None],
    clock: Clock,
    agents: int,
) -> None:
    """Read each service that ``due`` returns for the current time, until cancelled."""
    while bindings:
        for service in bindings.keys() & due(clock.unix_ms()):
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    seen = await run_in_daemon_thread(_read, service, bindings[service], agents)
            except Exception as error:  # The agent must keep its part in the consensus.
                seen = TargetObservation(clock.unix_ms(), service, error=type(error).__name__)
            see(seen)
        await next_tick(INTERVAL_S)


def _read(service: str, binding: LocalBinding, agents: int) -> TargetObservation:
    """Read a target, and mask its versions as the change log does."""
    seen = TARGET_READERS.all[binding.package_name](service, binding, agents)
    versions = {
        mask_label(name, redact_configuration, MAX_NAME_CHARS): mask_label(
            it, redact_configuration, MAX_VERSION_CHARS
        )
        for name, it in seen.versions.items()
    }
    return replace(seen, versions=versions)
