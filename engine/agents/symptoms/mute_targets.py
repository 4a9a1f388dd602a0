"""The names under which findings and symptoms are muted. They are stored in the ledger. No I/O."""

from engine.agents.symptoms.finding_anomalies import signal_of
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.core.types import Finding, MuteKind, SignalId, SignalKind
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.probe_failures import PROBE
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.stream.mutes import short_id

_SHORT_LIVED_KINDS = frozenset({"session", "query", "client", "process", "route"})
"""Kinds of object that come and go. Another object of such a kind continues the same warning."""


def warning_key(finding: Finding) -> str:
    """Return a key that stays the same while a problem lasts, even if it moves to another session."""
    found = finding.object
    name = "" if found.kind in _SHORT_LIVED_KINDS else found.name
    return " ".join((finding.check, finding.service, found.node, found.kind, name))


def warning_target(check: str, service: str, key: str) -> str:
    """Return the target of a warning. It names the check that must run to show a recovery."""
    return MuteKind.WARNING.target(f"{check}/{service}/{short_id(key)}")


def finding_target(finding: TrackedFinding) -> str:
    """Return the target of a finding at its current severity."""
    found, key = finding.recorded, warning_key(finding.recorded)
    if not finding.is_critical:
        return warning_target(found.check, found.service, key)
    if found.object.kind == "route":
        key += f"{finding.site} {found.object.name}"  # Another failing route is another failure.
    if finding.is_site_outage:
        key += f" {found.value}"  # So is another status of a site.
    return MuteKind.FINDING.target(f"{found.check}/{found.service}/{short_id(key)}")


def findings_behind(window: SlidingWindow, signal: SignalId, now_ms: int) -> list[TrackedFinding]:
    """Return the critical findings that ``signal`` stands for, including muted ones."""
    critical = (it for it in window.checks.uncleared(now_ms) if it.is_critical)
    return [it for it in critical if signal_of(it, window.manifest) == signal]


def symptom_targets(window: SlidingWindow, signal: SignalId, now_ms: int) -> list[str]:
    """Return a target for each way in which ``signal`` fails now."""
    service, status = signal.service, window.status(signal.service)
    if signal.kind is SignalKind.EVENTS or is_visitors(signal.caller):
        return [finding_target(it) for it in findings_behind(window, signal, now_ms)]
    is_crashing = status is not None and (
        not status.alive or window.dead_for(service, now_ms, 10_000)[0]
    )
    if signal.kind is SignalKind.LIVENESS and is_crashing:
        return [MuteKind.SERVICE.target(service)]
    details: list[str] = []
    if signal.kind is SignalKind.ALERT:
        details = [it.fingerprint for it in window.alerts(service)]
    elif signal.kind is SignalKind.LOGS:
        line = find_cause_line(window, service, now_ms)
        details = [line.cause] if line is not None else []
    elif signal.kind is SignalKind.LIVENESS or signal.caller == USERS:
        details = [
            it.reason
            for it in window.check_failures.current(now_ms)
            if it.service == service and (it.check == PROBE) == (signal.caller == USERS)
        ]
    name = f"{signal.kind}/{service}"
    ids = (short_id(f"{name} {signal.caller} {it}") for it in details or [""])
    return [MuteKind.SYMPTOM.target(f"{name}/{it}") for it in ids]
