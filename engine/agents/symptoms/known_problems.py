"""The problems that existed at ``connect``, and the evidence that a muted service works again. No I/O."""

from collections.abc import Iterator
from typing import Annotated

import msgspec

from engine.agents.symptoms.mute_targets import finding_target
from engine.agents.symptoms.orchestrator_findings import persistent_finding
from engine.core.lifecycle import CLEAN_EXIT, ON_DEMAND, ProcessLifecycleState
from engine.core.types import MuteKind
from engine.observe.telemetry.sliding_window import SlidingWindow

FIRST_START_MS = 900_000
"""The first run of a check shows the state at ``connect`` only if it follows within this time."""


class KnownProblemsConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What was already broken when ``connect`` ran. It does not page until it has recovered."""

    at: Annotated[int, msgspec.Meta(ge=1, le=1 << 35)]
    """When ``connect`` ran, in Unix seconds. Each entry takes effect only once."""
    services: tuple[str, ...] = ()
    """The services and jobs that had failed or were stopped."""
    findings: bool = False
    """Whether the findings of the first run of the checks are known problems too."""


def known_targets(config: KnownProblemsConfig, window: SlidingWindow, now_ms: int) -> Iterator[str]:
    """Yield the targets of the problems that existed at one run of ``connect``."""
    yield from (MuteKind.SERVICE.target(it) for it in config.services if window.manifest.spec(it))
    connected_ms = 1_000 * config.at
    if not config.findings or now_ms - connected_ms > FIRST_START_MS:
        return
    for it in window.checks.current(now_ms):
        if it.is_critical and it.check.is_forecast:
            continue  # Its outage is still to come.
        # A site has a finding only if it has worked, and an access log shows only new requests.
        is_outage = it.is_traffic or (it.is_critical and it.recorded.object.kind == "site")
        if not is_outage and (it.recorded.preexisting or it.onset_ms < connected_ms):
            yield finding_target(it)


def has_completed(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether the last run of a job succeeded. After a reboot, a job has no last run."""
    status, view = window.status(service), window.life(service)
    if status is None or view is None or not window.knows_status(service, now_ms):
        return False
    return view.life.state is ProcessLifecycleState.ENDED and status.exit in (CLEAN_EXIT, ON_DEMAND)


def is_running(window: SlidingWindow, service: str, since_ms: int, now_ms: int) -> bool:
    """Check whether one process of ``service`` has been up since ``since_ms``. A running job may yet fail."""
    status, spec = window.status(service), window.manifest.spec(service)
    if status is None or spec is None or not window.knows_status(service, now_ms):
        return False
    if not status.alive or status.halted or (spec.job and (status.process or spec.workload)):
        return False
    if persistent_finding(window, spec.name, now_ms) is not None:
        return False
    is_up = status.life is None or status.life.up_ms > 0
    return is_up and (
        status.process_instance is None or status.process_instance.started_ms <= since_ms
    )
