"""Phrase templates for incidents, in present and past tense. No I/O.

In ``payments [is|was] down``, the first form is used while the incident is open and the
second afterwards.
"""

import re
from collections.abc import Sequence

from engine.core.types import (
    Anomaly,
    EndSession,
    FaultKind,
    FlushCache,
    ManualResolution,
    RedeployRelease,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceChangeKind,
    SetParameter,
    SignalKind,
)
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES
from engine.outputs.summary.guarded_phrases import guarded_action_phrase
from engine.outputs.summary.model import AnomalyTexts

_TENSE_CHOICE = re.compile(r"\[([^|\]]*)\|([^\]]*)\]")

FAULT_PHRASES = {
    FaultKind.CRASH: "{} crashed",
    FaultKind.HANG: "{} [is not responding|stopped responding]",
    FaultKind.BAD_DEPLOY: "the new release of {} [returns|returned] errors",
    FaultKind.ERRORS: "{} [returns|returned] errors",
    FaultKind.SLOW: "{} [responds|responded] slowly",
    FaultKind.LEAK: "{} [is|was] leaking a resource",
    FaultKind.BAD_SETTINGS: "a configuration change [makes|made] requests to {} fail",
    FaultKind.LOCKED: "a lock in {} [blocks|blocked] its callers",
    FaultKind.USED_UP: "{} [has|had] exhausted a resource",
    FaultKind.UNREACHABLE: "{} [is|was] unreachable",
    FaultKind.REFUSED: "a password, key, certificate or license of {} [is|was] rejected",
    FaultKind.OVERLOADED: "{} [is|was] overloaded",
    FaultKind.BACKLOG: "the backlog of {} [keeps|kept] growing",
    FaultKind.FAILED: "{} exited before finishing its work",
}
LEAK_PHRASES: dict[SignalKind | None, str] = {
    SignalKind.FILES: "{} [is|was] leaking file descriptors",
    SignalKind.MEMORY: "{} [is|was] leaking memory",
    SignalKind.POOL: "{} [is|was] leaking connections",
    SignalKind.DISK: "{} [is|was] filling its disk",
}
_RESOURCE_NAMES = {
    SignalKind.FILES: "file descriptors",
    SignalKind.POOL: "connection pool",
    SignalKind.CPU: "CPU limit",
}
CAUSE_PHRASES = {
    "disk-full": "the disk of {} [is|was] full",
    "shared-memory-full": "the shared memory of {} [is|was] full",
    "database-full": "a database of {} [is|was] full",
    "inodes-used-up": "the disk of {} [is|was] out of inodes",
    "kernel-limit": "{} [has|had] reached a kernel limit",
    "data-not-saved": "{} [cannot|could not] save its data",
    "disk-broken": "the disk of {} [is failing|failed]",
    "read-only": "the disk of {} [is|was] read-only",
    "data-damaged": "stored data of {} [is|was] corrupt",
    "certificate-expired": "a certificate that {} needs [has|had] expired",
    "certificate-out-of-time": "a certificate that {} needs [is|was] expired or not yet valid",
    "tls-rejected": "clients [cannot|could not] establish TLS with {}",
    "license-expired": "a license of {} [has|had] expired",
    "quota-used-up": "a quota of {} [is|was] exhausted",
    "credential-refused": "{} [cannot|could not] log in: its password or key [is|was] rejected",
    "permission-denied": "{} [lacks|lacked] a permission",
    "rights-refused": "the account that {} uses [lacks|lacked] a permission",
    "clock-wrong": "the clock on the host of {} [is|was] wrong",
    "name-not-resolved": "{} [cannot|could not] resolve a host name",
    "settings-refused": "{} [rejects|rejected] its configuration",
    "workers-used-up": "all workers of {} [are|were] busy",
    "locked": "{} [is|was] waiting for a lock",
    "memory-used-up": "{} [is|was] out of memory",
    "memory-limit": "{} [has|had] reached its configured memory limit",
    "threads-used-up": "{} [cannot|could not] start more threads",
    "files-used-up": "{} [has|had] too many files or connections open",
    "connections-used-up": "{} [has|had] reached its connection limit",
    "database-read-only": "the database of {} [is|was] read-only",
    "schema-mismatch": "the database of {} [lacks|lacked] a column or table",
    "certificate-untrusted": "{} [cannot|could not] verify a server's certificate",
    "resolver-fails": "the DNS resolver of {} [is failing|failed]",
    "call-unauthorized": "a dependency of {} [rejects|rejected] its key (HTTP 401)",
    "call-forbidden": "a dependency of {} [denies|denied] it access (HTTP 403)",
    "rate-limited": "a dependency of {} [limits|limited] its request rate (HTTP 429)",
    "dependency-fails": "a dependency of {} [returns|returned] errors",
}
"""Phrases by the cause id of a log line. They are more specific than those for the fault kind."""
DATABASE_LOGIN_PHRASE = "{} [cannot|could not] log in to its database"
DATABASE_FULL_PHRASE = "the database of {} [has|had] reached its connection limit"
CLIENT_LOGIN_PHRASE = "{} [refuses|refused] the login of a client"

UNNAMED_ALERT = "an alert about "
"""Prefix of the description of an alert whose name was not stored."""

CHANGE_PHRASES = {
    ServiceChangeKind.STOPPED: "stopped {}",
    ServiceChangeKind.RESTARTED: "restarted {}",
    ServiceChangeKind.RELEASED: "rolled out a new release of {}",
    ServiceChangeKind.SCALED: "scaled {}",
    ServiceChangeKind.CONFIGURED: "changed the configuration of {}",
}
"""Phrases for deliberate changes to a service.

Other lifecycle events are not attributed to an actor.
"""


def in_tense(phrase: str, *, over: bool) -> str:
    """Return ``phrase`` in the past tense if ``over`` is set, otherwise in the present tense."""
    return _TENSE_CHOICE.sub(lambda found: found[2 if over else 1], phrase)


def describe_external_fault(cause_id: str, caller: str, *, over: bool) -> str:
    """Describe what an external dependency does to ``caller``, as a predicate without its subject."""
    return in_tense(EXTERNAL_PHRASES[cause_id], over=over).format(caller)


def resolution_name(how: str) -> str:
    """Return the display name of the stored resolution with which an operator closed an incident."""
    return "fixed" if how == ManualResolution.FIXED else how


def join_with_and(words: Sequence[str]) -> str:
    """Join words as an English list: ``a``, ``a and b``, ``a, b and c``."""
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def describe_action(action: Repair, *, over: bool = True) -> str:
    """Describe a remediation: ``restart payments``, or ``restarted payments`` if ``over``."""
    phrase, *names = _action_phrase(action)
    # Insert the names last: release names and setting values may contain brackets.
    return in_tense(phrase, over=over).format(*names)


def _action_phrase(action: Repair) -> tuple[str, ...]:
    """Return the phrase template for ``action``, followed by the values for its placeholders."""
    match action:
        case RestartService(service):
            return "[restart|restarted] {}", service
        case RollBack(service, process_instance, to_release):
            return (
                "[roll|rolled] {} back from {} to {}",
                service,
                process_instance.release,
                to_release,
            )
        case RedeployRelease(service, to_release):
            return "[deploy|deployed] release {} of {}", to_release, service
        case SetParameter(service, RuntimeParameterKind.ROUTE, _, new, about):
            return "[route|routed] {} to {} over the {} route", about, service, new
        case SetParameter(service, RuntimeParameterKind.REPLICAS, old, new):
            return "[scale|scaled] {} from {} to {} replicas", service, old, new
        case SetParameter(service, RuntimeParameterKind.INSTANCE, _, "out", about):
            return "[take|took] instance {} of {} out of rotation", about, service
        case SetParameter(service, RuntimeParameterKind.INSTANCE, _, _, about):
            return "put instance {} of {} back into rotation", about, service
        case SetParameter(service, parameter_kind, old, new):
            return "set {} of {} from {} to {}", parameter_kind, service, old, new
        case EndSession(service, session) if not session.isdecimal():
            return "[end|ended] all sessions of {} on {}", session, service
        case EndSession(service):
            return "[end|ended] the blocking session on {}", service
        case FlushCache(service):
            return "[flush|flushed] the cache of {}", service
        case _:
            return guarded_action_phrase(action)


def describe_anomaly(anomaly: Anomaly, *, over: bool = True) -> str:
    """Describe an anomaly in plain words, for a reader who does not know the signal names."""
    return in_tense(_finding_phrase(anomaly) or _anomaly_phrase(anomaly), over=over)


def anomaly_texts(anomaly: Anomaly, *, over: bool) -> AnomalyTexts:
    """Describe an anomaly in each of the forms that a summary needs."""

    def worded(**omitted: bool) -> str:
        return in_tense(_finding_phrase(anomaly) or _anomaly_phrase(anomaly, **omitted), over=over)

    return AnomalyTexts(
        full=worded(),
        current=worded(has_usual=False),
        plain=worded(has_usual=False, has_share=False),
        service=anomaly.signal.service,
        is_alert=anomaly.signal.kind is SignalKind.ALERT,
    )


def is_finding_anomaly(anomaly: Anomaly) -> bool:
    """Check whether ``anomaly`` stands for the critical finding of a direct check."""
    is_event = anomaly.signal.kind is SignalKind.EVENTS and anomaly.observed_permille == 1_000
    return is_event or is_visitors(anomaly.signal.caller)


def _finding_phrase(anomaly: Anomaly) -> str:
    """Describe an anomaly that stands for a check's finding, and so has no measured values; else ""."""
    signal = anomaly.signal
    if is_visitors(signal.caller):
        how = "[are|were] slow" if signal.kind is SignalKind.LATENCY else "[fail|failed]"
        return f"user requests to {signal.service} {how}"
    if is_finding_anomaly(anomaly):
        return f"a check [reports|reported] a problem with {signal.service}"
    return ""


def _anomaly_phrase(anomaly: Anomaly, *, has_usual: bool = True, has_share: bool = True) -> str:
    signal, seen, usual = anomaly.signal, anomaly.observed_permille, anomaly.expected_permille
    route = f"from {signal.caller} to {signal.service}" if signal.caller else f"to {signal.service}"
    where = f"{signal.caller}→{signal.service}" if signal.caller else signal.service
    share = f"{seen / 10:.0f}% of " if has_share else ""
    usually = f" (usually {usual / 10:.0f}%)" if has_usual else ""
    match signal.kind:
        case SignalKind.RELEASE:
            suspected = f"a change of {signal.service} [is|was] suspected"
            return (
                suspected if seen else f"the new release of {signal.service} [does|did] not start"
            )
        case SignalKind.QUEUE if not seen:
            return f"the backlog of {signal.service} [keeps|kept] growing"
        case SignalKind.LIVENESS:
            return f"{signal.service} [is|was] down or not responding"
        case SignalKind.LOGS:
            return f"{signal.service} [is logging|logged] errors"
        case SignalKind.ALERT:
            return f"{UNNAMED_ALERT}{signal.service} [fires|fired]"
        case _ if not seen and not usual:
            return f"{where} {signal.kind} [is|was] outside the normal range"  # There are no values to report.
        case SignalKind.ERRORS:
            return f"{share}requests {route} [fail|failed]{usually}"
        case SignalKind.LATENCY:
            return f"{share}requests {route} [are|were] slow{usually}"
        case SignalKind.TRAFFIC:
            return f"traffic {route} [is|was] at {seen / max(1, usual):.0%} of the usual rate"
        case kind if kind.is_bounded:
            resource = _RESOURCE_NAMES.get(kind, kind)
            return f"{signal.service} [has|had] used {seen / 10:.0f}% of its {resource}{usually}"
        case _:
            return f"{where} {signal.kind} [is|was] outside the normal range"
