"""Distinguishes a crash from a stop. The diagnosis has one fault kind for both. No I/O."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.core.exit_codes import exit_in
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import FaultKind, ServiceChangeKind, ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.model import ExitKind, SuspectedCause

STOP_LOOKBACK_MS = 600_000
"""An earlier stop says nothing about an incident, because the ledger does not record every start."""
_WITH_EXITS = (FaultKind.CRASH, FaultKind.BAD_DEPLOY)
_CLEAN_ENDS = frozenset({ServiceChangeKind.STOPPED, ServiceChangeKind.ENDED})


def is_crash(how: str) -> bool:
    """Check whether an exit, such as ``signal 11``, shows a failure rather than a request to stop."""
    return exit_in(how).is_crash


def with_recorded_exit(
    cause: SuspectedCause, state_machine: IncidentStateMachine | None, opened_ms: int
) -> SuspectedCause:
    """Return ``cause`` as not running if the ledger has a clean end just before ``opened_ms``."""
    if state_machine is None or cause.kind is not FaultKind.CRASH:
        return cause
    events = state_machine.lives.get(ServiceName(cause.service), ())
    recent = [it for it in events if 0 <= opened_ms - it.at_ms <= STOP_LOOKBACK_MS]
    is_clean = bool(recent) and recent[-1].what in _CLEAN_ENDS
    return replace(cause, exit_kind=ExitKind.NOT_RUNNING) if is_clean else cause


def with_observed_exits(
    causes: Iterable[SuspectedCause],
    window: SlidingWindow | None,
    earlier: Sequence[SuspectedCause] = (),
) -> tuple[SuspectedCause, ...]:
    """Return ``causes`` with the exits that the orchestrator reports.

    ``earlier`` holds the causes of the incident's previous summary, so that a later start or stop
    does not change how the service went down.
    """

    def completed(cause: SuspectedCause) -> SuspectedCause:
        known = {it.exit_kind for it in (cause, *earlier) if it.service == cause.service}
        if window is not None and not cause.orchestrator_finding:
            known.add(_observed_exit(window, ServiceName(cause.service)))
        if cause.kind is FaultKind.BAD_DEPLOY:
            known &= {ExitKind.CRASHED}  # Every deployment stops the service.
        return replace(cause, exit_kind=next((it for it in ExitKind if it in known), None))

    return tuple(completed(it) if it.kind in _WITH_EXITS else it for it in causes)


def _observed_exit(window: SlidingWindow, service: ServiceName) -> ExitKind | None:
    status, view = window.status(service), window.life(service)
    if status is None:
        return None
    if view is not None and view.life.state is ProcessLifecycleState.STOPPED:
        return ExitKind.STOPPED
    if status.alive:
        is_back = view is not None and view.life.again
        return ExitKind.CRASHED if is_back and is_crash(status.last_exit) else None
    return ExitKind.CRASHED if is_crash(status.exit) else ExitKind.NOT_RUNNING
