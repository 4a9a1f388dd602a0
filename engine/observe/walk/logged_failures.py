"""Finds the failures that no probe shows, in the errors that applications and data stores log. No I/O."""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.walk_causes import LOGGED_ERROR
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.log_patterns import LOG_PATTERNS
from engine.observe.topology.model import Site
from engine.observe.walk.errors import (
    MAX_EXAMINED,
    MAX_LINE_CHARS,
    RELAYED,
    LoggedError,
    errors_in,
    quoted,
    severe_errors,
)
from engine.observe.walk.failed_calls import failed_step, met_call
from engine.observe.walk.inquiry import Inquiry
from engine.observe.walk.model import (
    NEW_S,
    Cause,
    ChangedFile,
    FailedCall,
    FailedVisits,
    LogLine,
    Step,
    StepResult,
    System,
    WalkedService,
)
from engine.observe.walk.relevance import stopped_store
from engine.observe.walk.suspects import nearby_changes, suspected, unproven_cause

RECENT_S, MIN_REPEATS, MAX_ERRORS, TIMESTAMP_SLACK_S = 60, 3, 3, 1
MAX_BACKEND_ERRORS = 6
MISSED_PAUSES, MIN_SILENCE_S = 3, 4
"""An error has ended after this many of its longest pauses, and at least this time."""
REFUSALS_S, STARTUP_S = 300, 15
"""A store's refusals count for this long, except for those while it starts."""
_UNPARSABLE_CODE = re.compile(r"Parse error|\b(?:Syntax|Indentation)Error\b(?!.*JSON)")
_ABSENT_CODE = re.compile(
    r"\b(?:Import|ModuleNotFound|Load)Error\b|(?:Class|Interface|Trait) \S+ not found"
    r"|Failed opening required|Cannot find (?:module|package)|Call to undefined function"
    r"|\bTemplate(?:NotFound|DoesNotExist)\b"
)
_CODE_FILE = re.compile(r"\.(?:php|inc|pyc?|rb|erb|[cm]?js|ts|so|twig|tpl|html)$")
_QUOTED = re.compile(r"""["']|[a-z]Error: """)
"""What follows may be a visitor's text, which another error repeats."""
_SERVER_NAME = re.compile(r", server: ([^\s,]+), request: ")


class LoggedFailure(NamedTuple):
    """An error of an application, with its cause."""

    cause: Cause
    is_outage: bool
    """Whether the error must fail every request that gets as far."""


class _BackendError(NamedTuple):
    service: WalkedService
    error: LoggedError
    is_repeated: bool
    lines: Sequence[LogLine]
    ages_s: Sequence[int]
    """The seconds in which it was logged, newest first. Empty if only a whole trace shows it."""
    call: FailedCall | None

    @property
    def is_without_store(self) -> bool:
        """Whether a fresh connection confirms the loss of a data store. An API may be optional."""
        return self.is_repeated and self.call is not None and bool(self.call.stores)

    def has_ended_by(self, age_s: float) -> bool:
        """Check whether the error has had a rhythm, and had long left it ``age_s`` ago."""
        if self.call or len(self.ages_s) < MIN_REPEATS or _is_unloadable(self.error):
            return False
        pause_s = max(earlier - later for later, earlier in pairwise(self.ages_s))
        return self.ages_s[0] - age_s > max(MIN_SILENCE_S, MISSED_PAUSES * pause_s)


def logged_failures(
    site: Site,
    services: Mapping[str, WalkedService],
    system: System,
    inquiry: Inquiry,
    visits: FailedVisits | None,
) -> Iterator[LoggedFailure]:
    """Yield the errors that the backends keep logging, or that show broken code after a failed visit.

    Many applications send their error page with the status 200.
    """
    backends = (services[it] for it in site.callees if it in services and services[it].is_running)
    found = [at for it in backends for at in _backend_errors(site, it, system, visits)]
    newest_s = min((it.ages_s[0] for it in found if it.ages_s), default=0)
    for it in [it for it in found if it.has_ended_by(newest_s)]:
        found.remove(it)
        title = f"{it.service.name} no longer logs"
        inquiry.steps.append(Step(title, StepResult.UNKNOWN, quoted(it.error)))
    for it in sorted(found, key=lambda it: not it.is_without_store):
        if failure := _failure(it, services, system, inquiry, visits):
            yield failure


def _backend_errors(
    site: Site, service: WalkedService, system: System, visits: FailedVisits | None
) -> list[_BackendError]:
    """Return the errors of a backend that may fail requests, the likeliest first."""
    lines = _recent_lines(site, service, system)
    errors = [
        (error, count)
        for error, count in _errors(lines)
        if count >= MIN_REPEATS
        or (visits is not None and _is_unloadable(error))
        # A few long traces fill the part of a log that is read.
        or met_call(service, error, system)
        if not _is_of_other_site(site, service, error)
    ]
    errors.sort(key=lambda it: (not _is_unloadable(it[0]), -it[1]))
    ages = defaultdict[str, set[int]](set)
    for line in (it for it in lines if errors and it.age_s <= RECENT_S):
        for error in errors_in([line.text]):
            ages[error.key].add(round(line.age_s))
    return [
        _BackendError(
            service,
            error,
            count >= MIN_REPEATS,
            lines,
            sorted(ages[error.key]),
            met_call(service, error, system),
        )
        for error, count in errors[:MAX_BACKEND_ERRORS]
    ]


def _failure(
    logged: _BackendError,
    services: Mapping[str, WalkedService],
    system: System,
    inquiry: Inquiry,
    visits: FailedVisits | None,
) -> LoggedFailure | None:
    """Explain one error, unless a restart or a change may have repaired it."""
    service, error, is_repeated, lines, _, call = logged
    verb, is_unloadable = "keeps logging" if is_repeated else "logs", _is_unloadable(error)
    step = Step(f"{service.name} {verb}", StepResult.FAILED, quoted(error))
    if call is not None:
        inquiry.steps += (step, failed_step(service.name, call))
        return LoggedFailure(call.cause, logged.is_without_store)
    if not is_unloadable and (store := stopped_store(error, services)):
        inquiry.steps.append(step)
        cause = suspected(inquiry.ask(store))
        return LoggedFailure(cause, is_outage=True) if cause else None
    changes = nearby_changes(service, error, system)
    is_broken = is_unloadable and _has_broken(changes, error, visits)
    if not ((is_broken or is_repeated) and _has_recurred(service, error, lines, changes, system)):
        return None
    inquiry.steps.append(step)
    cause = unproven_cause(service, error, system)
    if cause and logged.has_ended_by(0):
        cause = cause.with_evidence("The error has stopped repeating, so it may be over.")
    return LoggedFailure(cause, is_broken) if cause else None


def store_refusal(store: WalkedService, system: System, inquiry: Inquiry) -> Cause | None:
    """Return the errors with which a running data store keeps refusing clients, whatever their text.

    The client may be a stranger or a health check, so the cause is only suspected.
    """
    # What a check has found in the store says more than its log.
    if not (store.is_store and store.is_running) or store.known_causes:
        return None
    lines = system.recent_lines(store.name)
    if not _repeated_refusals(lines, REFUSALS_S):
        return None
    span_s = min(REFUSALS_S, system.uptime_s(store.name) - STARTUP_S)
    sentences: list[str] = []
    for error, count in _repeated_refusals(lines, span_s)[:MAX_ERRORS]:
        inquiry.steps.append(Step(f"{store.name} keeps logging", StepResult.FAILED, quoted(error)))
        sentences.append(
            f"{store.name} has logged {count} times in the last minutes: {quoted(error)}."
        )
    if not sentences:
        return None
    subject, kind = CheckedObject("service", store.name), LOGGED_ERROR.id
    cause = Cause(False, subject, sentences[0], store.log_command, (store.name,), check=kind)
    return cause.with_evidence(*sentences[1:])


def _repeated_refusals(lines: Sequence[LogLine], span_s: float) -> list[tuple[LoggedError, int]]:
    """Return a store's refusals that have repeated and are not over, the most frequent first."""
    current = {error.key for error, _ in _refusals(lines, min(span_s, RECENT_S))}
    found: dict[str, tuple[LoggedError, int]] = {}
    for error, count in _refusals(lines, span_s) if current else ():
        if count >= MIN_REPEATS and error.key in current:
            found.setdefault(error.key, (error, count))
    return sorted(found.values(), key=lambda it: -it[1])


def _refusals(lines: Iterable[LogLine], span_s: float) -> list[tuple[LoggedError, int]]:
    """Count the severe errors and the known causes in a store's log."""
    routine = [it.routine for it in LOG_PATTERNS.all.values() if it.routine]
    recent = [it.text for it in lines if it.age_s <= span_s]
    texts = [text for text in recent if not any(re.search(it, text) for it in routine)]
    # Some stores log a refusal only as a warning.
    known = [LoggedError(it[:MAX_LINE_CHARS]) for it in texts[-MAX_EXAMINED:] if cause_in(it)]
    counts = Counter(it.key for it in known)
    return [*severe_errors(texts), *((it, counts[it.key]) for it in reversed(known))]


def _errors(lines: Iterable[LogLine], span_s: float = RECENT_S) -> list[tuple[LoggedError, int]]:
    return severe_errors([it.text for it in lines if it.age_s <= span_s])


def _recent_lines(site: Site, service: WalkedService, system: System) -> Sequence[LogLine]:
    """Return a backend's own lines or, if they have no error, those that the proxy relayed for this site."""
    own = system.recent_lines(service.name)
    if _errors(own) or not service.directories:
        return own
    relayed = (it for it in system.recent_lines(site.proxy) if RELAYED.search(it.text))
    named = ((it, _SERVER_NAME.search(it.text)) for it in relayed)
    return [it for it, server in named if server is None or server[1] in site.host_names]


def _is_of_other_site(site: Site, service: WalkedService, error: LoggedError) -> bool:
    """Check whether an error arose in the scripts of another site that the same service runs."""
    own = {it.directory for it in site.routes}
    inside = {it for it in service.directories if f"{it.rstrip('/')}/" in error.line}
    return bool(inside) and not inside & own


def _is_unloadable(error: LoggedError) -> bool:
    _, _, relayed = error.line.partition("PHP message: ")
    line = relayed or error.line
    found = _UNPARSABLE_CODE.search(line) or _ABSENT_CODE.search(line)
    return found is not None and not _QUOTED.search(line[: found.start()])


def _has_broken(
    changes: Sequence[ChangedFile], error: LoggedError, visits: FailedVisits | None
) -> bool:
    """Check whether a new change explains why code cannot be loaded."""
    new = [it for it in changes if it.age_s < NEW_S]
    # A scanner requests scripts that cannot run on their own, and so never worked.
    is_needed = bool(_UNPARSABLE_CODE.search(error.line)) or bool(visits and visits.has_worked)
    return any(it.is_missing or (is_needed and _CODE_FILE.search(it.path)) for it in new)


def _has_recurred(
    service: WalkedService,
    error: LoggedError,
    lines: Sequence[LogLine],
    changes: Sequence[ChangedFile],
    system: System,
) -> bool:
    """Check whether an error was logged after the newest change, which may have repaired it."""
    changed_s = min((it.age_s for it in changes), default=math.inf)
    # A crash loop logs its error until the moment of the repair. A pool of scripts has none.
    started_s = RECENT_S if service.directories else system.uptime_s(service.name)
    since = _errors(lines, min(RECENT_S, started_s, changed_s + TIMESTAMP_SLACK_S))
    return any(it.key == error.key for it, _ in since)
