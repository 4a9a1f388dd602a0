"""Phrase templates for incidents, in present and past tense. No I/O.

In ``payments [does|did] not answer``, the first form is used while the incident is open and the
second afterwards.
"""

import re
from collections.abc import Sequence
from typing import assert_never

from engine.core.types import (
    Anomaly,
    EndSession,
    FaultKind,
    FlushCache,
    RedeployRelease,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceChangeKind,
    SetParameter,
    SignalKind,
)

_TENSE_CHOICE = re.compile(r"\[([^|\]]*)\|([^\]]*)\]")

FAULT_PHRASES = {
    FaultKind.CRASH: "{} crashed",
    FaultKind.HANG: "{} [does not answer|stopped answering]",
    FaultKind.BAD_DEPLOY: "a new release of {} [fails|failed] its requests",
    FaultKind.ERRORS: "{} [fails|failed] its requests",
    FaultKind.SLOW: "{} [answers|answered] too slowly",
    FaultKind.LEAK: "{} [is|was] using up something that it has only so much of",
    FaultKind.BAD_SETTINGS: "new settings of {} [make|made] its requests fail",
    FaultKind.LOCKED: "a lock in {} [keeps|kept] its callers waiting",
    FaultKind.USED_UP: "{} [has|had] used up something that it has only so much of",
    FaultKind.UNREACHABLE: "{} [cannot|could not] be reached",
    FaultKind.REFUSED: "a password, key, certificate or license of {} [is|was] refused",
    FaultKind.OVERLOADED: "{} [is|was] asked for more than it can do",
    FaultKind.BACKLOG: "work [waits|waited] for {}, and only [gets|got] more",
    FaultKind.FAILED: "{} ended without having done its work",
}
CAUSE_PHRASES = {
    "disk-full": "the disk of {} [is|was] full",
    "shared-memory-full": "the shared memory of {} [is|was] used up",
    "database-full": "a database of {} [has|had] no room left",
    "inodes-used-up": "the disk of {} [takes|took] no more files",
    "kernel-limit": "{} [has|had] reached a limit of its machine's kernel",
    "data-not-saved": "{} [cannot|could not] save its data",
    "disk-broken": "the disk of {} [fails|failed]",
    "read-only": "the disk of {} [takes|took] no writes",
    "data-damaged": "stored data of {} [is|was] damaged",
    "certificate-expired": "a certificate that {} needs [has|had] expired",
    "certificate-out-of-time": "a certificate that {} needs [is|was] not valid by its dates",
    "tls-rejected": "clients [cannot|could not] establish TLS with {}",
    "license-expired": "a license of {} [has|had] expired",
    "quota-used-up": "a quota of {} [is|was] used up",
    "credential-refused": "{} [cannot|could not] log in: its password or key [is|was] refused",
    "permission-denied": "{} [lacks|lacked] a permission",
    "rights-refused": "the account that {} uses [lacks|lacked] a permission",
    "clock-wrong": "the clock of the machine of {} [is|was] wrong",
    "name-not-resolved": "{} [calls|called] a host whose name [is|was] unknown",
    "settings-refused": "{} [refuses|refused] its configuration",
    "workers-used-up": "all workers of {} [are|were] busy",
    "locked": "{} [waits|waited] for a lock that somebody [holds|held]",
    "memory-used-up": "{} [has|had] no memory left",
    "memory-limit": "{} [has|had] reached a limit on memory in its settings",
    "threads-used-up": "{} [can|could] start no more threads",
    "files-used-up": "{} [has|had] too many files or connections open",
    "connections-used-up": "all connections that {} may have [are|were] in use",
    "dependency-fails": "a service that {} calls [answers|answered] with errors",
}
"""Phrases by the cause id of a log line. They are more specific than those for the fault kind."""
DATABASE_LOGIN_PHRASE = "{} [cannot|could not] log in to its database"

UNNAMED_ALERT = "an alert about "
"""Prefix of the description of an alert whose name was not stored."""

CHANGE_PHRASES = {
    ServiceChangeKind.STOPPED: "stopped {}",
    ServiceChangeKind.RESTARTED: "restarted {}",
    ServiceChangeKind.RELEASED: "brought another release of {}",
    ServiceChangeKind.SCALED: "changed the number of runs of {}",
    ServiceChangeKind.CONFIGURED: "changed the settings of {}",
}
"""Phrases for deliberate changes to a service.

Other lifecycle events are not attributed to an actor.
"""


def in_tense(phrase: str, *, over: bool) -> str:
    """Return ``phrase`` in the past tense if ``over`` is set, otherwise in the present tense."""
    return _TENSE_CHOICE.sub(lambda found: found[2 if over else 1], phrase)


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
        case RollBack(service, generation, to_release):
            return "[roll|rolled] {} back from {} to {}", service, generation.release, to_release
        case RedeployRelease(service, to_release):
            return "[deploy|deployed] {} of {}", to_release, service
        case SetParameter(service, RuntimeParameterKind.ROUTE, _, new, about):
            return "[have|had] {} reach {} by its {} way", about, service, new
        case SetParameter(service, RuntimeParameterKind.REPLICAS, old, new):
            return "[have|had] {} runs of {} and not {}", new, service, old
        case SetParameter(service, RuntimeParameterKind.INSTANCE, _, new, about):
            way = "[leave|left] out" if new == "out" else "[take|took] in again"
            return f"{way} run {{}} of {{}}", about, service
        case SetParameter(service, knob, old, new):
            return "set {} of {} from {} to {}", knob, service, old, new
        case EndSession(service, session) if not session.isdecimal():
            return "[end|ended] all sessions of {} at {}", session, service
        case EndSession(service):
            return "[end|ended] the session of {} that others [wait|waited] for", service
        case FlushCache(service):
            return "[empty|emptied] the cache of {}", service
        case _:
            assert_never(action)


def describe_anomaly(anomaly: Anomaly, *, over: bool = True) -> str:
    """Describe an anomaly in plain words, for a reader who does not know the signal names."""
    return in_tense(_anomaly_phrase(anomaly), over=over)


def _anomaly_phrase(anomaly: Anomaly) -> str:
    signal, seen, usual = anomaly.signal, anomaly.observed_permille, anomaly.expected_permille
    asked = f"from {signal.caller} to {signal.service}" if signal.caller else f"to {signal.service}"
    where = f"{signal.caller}→{signal.service}" if signal.caller else signal.service
    match signal.kind:
        case SignalKind.RELEASE:
            return f"a new release of {signal.service} [does|did] not start"
        case SignalKind.QUEUE if not seen:
            return f"what {signal.service} has to do [waits|waited], and only [gets|got] more"
        case SignalKind.LIVENESS:
            return f"{signal.service} [is|was] down or [does|did] not answer"
        case SignalKind.LOGS:
            return f"{signal.service} [says|said] in its log what [is|was] wrong"
        case SignalKind.ALERT:
            return f"{UNNAMED_ALERT}{signal.service} [fires|fired]"
        case _ if not seen and not usual:
            return f"{where} {signal.kind} [is|was] not as usual"  # There are no values to report.
        case SignalKind.ERRORS:
            return (
                f"{seen / 10:.0f} % of requests {asked} [fail|failed] (usually {usual / 10:.0f} %)"
            )
        case SignalKind.LATENCY:
            return f"{seen / 10:.0f} % of requests {asked} [are|were] slow (usually {usual / 10:.0f} %)"
        case SignalKind.TRAFFIC:
            return (
                f"requests {asked} [are|were] at {seen / max(1, usual):.0%} of their usual number"
            )
        case kind if kind.is_bounded:
            return f"{signal.service} [has|had] used {seen / 10:.0f} % of its {kind} (usually {usual / 10:.0f} %)"
        case _:
            return f"{where} {signal.kind} [is|was] not as usual"
