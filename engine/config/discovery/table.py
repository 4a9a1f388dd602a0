"""Formatting of discovery results for the terminal. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from engine.config.discovery.capabilities import binding_of, supported_actions
from engine.config.discovery.prometheus_metrics import Metrics
from engine.remediation.orchestrators.base_binding import OrchestratorBinding
from engine.remediation.orchestrators.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    DiscoveryResult,
    kind_of,
)

__all__ = ["calls_lines", "probe_lines", "table_lines", "tool_status_lines"]

HEAD = ("service", "runs in", "now", "is seen by", "can be", "missing")
_DONE = {"restart": "restarted", "roll back": "rolled back"}
GAP = "  "
_UNSEEN = (
    "write an address that answers here into [probe], or run it there (--keep), "
    "or hangs may go unseen"
)

_NO_CALLS = (
    "no calls between these services were found: whose fault it is will be known late or never; "
    'write whom each one calls below its name in the file: calls = ["NAME"]'
)


def tool_status_lines(looked: DiscoveryResult) -> Iterator[str]:
    """Yield the line that shows what discovery found in one tool, such as Docker.

    If there is a problem, a second line gives the command that fixes it.
    """
    yield f"{'✓' if looked.answered else '○'} {looked.tool:<12}{looked.said}"
    if looked.mend:
        yield f"  {'':<12}{looked.mend}"


def table_lines(services: Sequence[DiscoveredService], metrics: Metrics) -> Iterator[str]:
    """Yield a table with a header and one line per service."""
    rows = [HEAD, *(_row(it, metrics) for it in services)]
    widths = [max(len(row[at]) for row in rows) for at in range(len(HEAD))]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        yield GAP.join(cells).rstrip()


def _row(service: DiscoveredService, metrics: Metrics) -> tuple[str, ...]:
    can = supported_actions(service.resource)
    is_counted = service.name in metrics.services
    seen = {
        "status": bool(can) or (service.job and bool(service.resource)),
        "port": service.health.startswith("tcp://"),
        "health page": service.health.startswith("http"),
        "health check": service.has_health_check,
        "log": bool(service.log) or _has_orchestrator_log(service),
        "metrics": is_counted,
    }
    missing = [*service.missing]
    is_checked = service.health or service.has_health_check
    if not (is_checked or service.job) and not kind_of(service.program)[1]:
        missing.append("health page")
    if not can and not service.job:
        missing.append("status, restart")
    return (
        service.name,
        service.place,
        service.state or "runs",
        ", ".join(name for name, is_there in seen.items() if is_there) or "nothing yet",
        ", ".join(_DONE[it] for it in can) or ("a job" if service.job else "watched only"),
        ", ".join(missing),
    )


def _has_orchestrator_log(service: DiscoveredService) -> bool:
    """Check whether the engine reads the log of ``service`` from its orchestrator."""
    binding = binding_of(service.resource) if service.resource else None
    is_missing = any(it.startswith("log ") for it in service.missing)
    return isinstance(binding, OrchestratorBinding) and binding.keeps_log and not is_missing


def calls_lines(
    calls: Iterable[DiscoveredCall], services: Sequence[DiscoveredService] = ()
) -> Iterator[str]:
    """Yield one line per calling service, listing what it calls and how that was discovered.

    If there are several services but no calls, yield a hint on how to declare them.
    """
    by_caller: dict[str, list[str]] = {}
    for call in calls:
        by_caller.setdefault(call.caller, []).append(f"{call.callee} ({call.known_by.in_words})")
    for caller, callees in by_caller.items():
        yield f"{caller} calls {', '.join(callees)}"
    if not by_caller and len(services) > 1:
        yield _NO_CALLS


def probe_lines(promise: DiscoveredEntryPoint | None) -> Iterator[str]:
    """Yield a description of the probe target, or instructions if none was found."""
    yield from _address_lines(promise)
    if promise is None:
        return
    if promise.ca_file:
        yield f"its certificate is verified with the private certificate authority in {promise.ca_file}"
    if not promise.verify_tls:
        yield (
            "its certificate cannot be verified on this machine, so only its dates are checked. "
            "To verify it, replace verify_tls with ca_file in [probe]."
        )
    if promise.warning:
        yield f"warning: {promise.warning}"


def _address_lines(promise: DiscoveredEntryPoint | None) -> Iterator[str]:
    if promise is None:
        yield "no address that people use was found: write it into [probe], or hangs may go unseen"
        return
    named = f" (as {promise.host})" if promise.host else ""
    if not promise.service:
        what = promise.url or "what a query counts"
        yield f"people use {what}{named}: [probe] watches it"
        return
    if promise.is_reached:
        who = "people use" if promise.is_page else "no page for people was found, but programs use"
        yield f"{who} {promise.url}{named}, which {promise.service} answers: [probe] watches it"
    elif promise.url == promise.within:
        yield f"{promise.service} answers people only within its cluster, at {promise.url}: {_UNSEEN}"
    else:
        yield f"people use {promise.url}{named}, where {promise.service} does not answer this machine: {_UNSEEN}"
