"""The services that findings from access logs point to. No I/O."""

from engine.agents.direct_causes import with_dependencies
from engine.agents.logged_causes import RECENT_CHANGE_MS, find_cause_line, released_ms
from engine.agents.suppression import is_stopped
from engine.core.types import FaultKind, ServiceName
from engine.telemetry.check_results import TrackedFinding
from engine.telemetry.sliding_window import SlidingWindow


def traffic_suspects(window: SlidingWindow, now_ms: int) -> dict[ServiceName, TrackedFinding]:
    """Return the services whose requests fail for no visible reason in a dependency, with the finding.

    If the log names no upstream, the suspects are the recently released services behind the proxy.
    """
    manifest = window.manifest
    found: dict[ServiceName, TrackedFinding] = {}
    for it in window.checks.critical(now_ms):
        if not it.is_traffic or it.is_silence or not it.service:
            continue
        behind = with_dependencies((it.service,), manifest) - {it.service}
        released = [name for name in sorted(behind) if released_ms(window, name, now_ms)]
        is_proxy = window.checks.requests.is_entry(it.service) and any(
            spec.name in behind and spec.kind == "http" for spec in manifest.service
        )
        for suspect in released if is_proxy else [it.service]:
            needed = with_dependencies((suspect,), manifest) - {suspect}
            if not any(_is_troubled(window, name, now_ms) for name in needed):
                found.setdefault(suspect, it)
    return found


def fails_since_start(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether requests to ``service`` began to fail soon after its process started."""
    finding, status = traffic_suspects(window, now_ms).get(service), window.status(service)
    if finding is None or status is None or status.generation is None:
        return False
    age_ms = finding.onset_ms - status.generation.started_ms
    return finding.check.fault is FaultKind.ERRORS and age_ms < RECENT_CHANGE_MS


def _is_troubled(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    return bool(
        window.dead_for(service, now_ms)[0]
        or is_stopped(window, service)
        or window.is_halted(service, now_ms)
        or window.keeps_waiting(service, now_ms)
        or window.bad_answers(service, 0, now_ms)
        or find_cause_line(window, service, now_ms)
        or any(it.service == service for it in window.checks.critical(now_ms))
    )
