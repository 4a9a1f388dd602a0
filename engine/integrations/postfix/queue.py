"""The state of a mail queue, and its finding. No I/O."""

import re
import shlex
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from engine.core.quantities import format_duration, pluralize
from engine.integrations.postfix.checks import QUEUE
from engine.integrations.postfix.deferrals import Deferral, Reason
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import MAX_DETAILS
from engine.observe.topology.health import Availability, WorkHealth, WorkKind

LONG_QUEUE = 1_000
MANY_LATE, LATE_MS = 20, 3_600_000
"""A few messages for dead domains wait for days on any server, so only many late ones are a problem."""
UNTOUCHED_MS = 900_000
OWN_PROBLEM_MS = 300_000
"""Longer than the restart of a server, and Postfix's shortest pause between two attempts."""
MANY_OWN, MANY_OWN_MS = 10, 60_000
"""If that many messages meet such a problem over that time, it was no restart either."""
_TIME = re.compile(rb"(\d{1,11})(?: \d+)?")


class Message(NamedTuple):
    """What is known about one waiting message. It has no address."""

    queue: str
    arrived_ms: int
    moved_ms: int
    """When the file last changed, as it does on its way from one queue to the next."""
    deferrals: tuple[Deferral, ...] = ()


class Spool(NamedTuple):
    """The queues of one instance of Postfix."""

    directory: str
    """The queue directory, as Postfix sees it."""
    lengths: dict[str, int]
    """The number of messages in each queue, without those that an operator has put on hold."""
    messages: list[Message]
    """Some of the messages, or all of them if the queues are short."""
    is_complete: bool = True
    """False if the counting has stopped at its limit."""
    config_directory: str = ""
    """Empty for the default instance."""
    relay: str = ""
    """The host in ``relayhost``, through which all outgoing mail passes."""
    log_file: str = ""
    """The value of ``maillog_file``."""
    passed_ms: int = 0
    """When a message last entered or left the active queue."""


def arrival_ms(start: bytes) -> int | None:
    """Return the arrival time in the first records of a queue file, or None if they have none."""
    # A record is a type, a length and the data. The first records are shorter than 128 bytes.
    while len(start) >= 2 and start[1] < 128:
        kind, data, start = start[:1], start[2 : 2 + start[1]], start[2 + start[1] :]
        if kind == b"T":
            return 1_000 * int(found[1]) if (found := _TIME.fullmatch(data)) else None
    return None


def queue_finding(
    spool: Spool, service: str, container: str, logged_error: str, now_ms: int
) -> CheckFinding | None:
    """Return the finding about a queue, or None if its mail moves. ``logged_error`` is a quotation."""
    length, messages = sum(spool.lengths.values()), spool.messages
    is_stuck = any(
        it.queue in ("maildrop", "incoming") and now_ms - it.moved_ms >= UNTOUCHED_MS
        for it in messages
    )
    lasting = {
        deferral.reason
        for it in messages
        for deferral in it.deferrals
        if deferral.is_own_problem and now_ms - it.arrived_ms >= OWN_PROBLEM_MS
    } | _repeated_reasons(spool)
    late = sum(now_ms - it.arrived_ms >= LATE_MS for it in messages)
    is_warning = is_stuck or bool(lasting) or late >= MANY_LATE or length >= LONG_QUEUE
    if not (is_warning or spool.lengths.get("deferred")):
        return None
    reasons = Counter(
        it for each in messages for it in dict.fromkeys(d.reason for d in each.deferrals)
    )
    lines = {it: _reason_line(it, count, messages) for it, count in reasons.most_common()}
    # A few messages with a local cause matter more than the usual ones for dead domains.
    shown = next((it for it in lines if it in lasting), next(iter(lines), None))
    explanation = ""
    if is_stuck:
        explanation = " Postfix does not pick up new mail."
    elif shown is not None:
        explanation = f" {lines[shown]} {shown.step}."
    if logged_error and (is_stuck or shown in (Reason.CONFIGURATION, Reason.OTHER)):
        explanation += f" Its log has {logged_error}."
    servers = _deferrals_for(shown, messages)
    return CheckFinding(
        check=QUEUE.id,
        severity=FindingSeverity.WARNING if is_warning else FindingSeverity.INFO,
        object=CheckedObject("queue", ":".join(filter(None, (container[:12], spool.directory)))),
        summary=_length_sentence(spool, service, now_ms) + explanation,
        next_command=_listing_command(spool, container),
        service=service,
        value=length,
        limit=LONG_QUEUE,
        details=(
            ", ".join(f"{name}: {it:,}" for name, it in spool.lengths.items()),
            *lines.values(),
        )[:MAX_DETAILS],
        address=servers[0].address if servers and not servers[0].is_socket else "",
    )


def _repeated_reasons(spool: Spool) -> set[Reason]:
    """Return the reasons for which the relay or an own server keeps deferring new mail."""
    arrivals: dict[Reason, list[int]] = {}
    for message in spool.messages:
        own = (it for it in message.deferrals if it.is_own_problem or it.host == spool.relay != "")
        for reason in {it.reason for it in own} - {Reason.GREYLISTED, Reason.MAILBOX_FULL}:
            arrivals.setdefault(reason, []).append(message.arrived_ms)
    return {
        key
        for key, it in arrivals.items()
        if len(it) >= MANY_OWN and max(it) - min(it) >= MANY_OWN_MS
    }


def queue_health(
    spool: Spool, service: str, findings: Sequence[CheckFinding], doubt: str
) -> WorkHealth:
    """Return the state of a queue. It lists no consumer, because a restart of Postfix loses no mail.

    ``doubt`` is why the mail that has left the queue is not known to be delivered.
    """
    worst = max(findings, key=lambda it: it.severity, default=None)
    state, detail = Availability.UP, worst.summary if worst else ""
    if worst is not None and worst.severity > FindingSeverity.INFO:
        state = Availability.DOWN
    elif doubt:
        state, detail = Availability.UNKNOWN, doubt
    return WorkHealth(
        f"mail in {service} {spool.config_directory}".rstrip(),
        WorkKind.QUEUE,
        state,
        detail,
        service=service,
        backlog=sum(spool.lengths.values()),
    )


def _length_sentence(spool: Spool, service: str, now_ms: int) -> str:
    length = sum(spool.lengths.values())
    text = f"The queue of {service} holds {'at least ' * (not spool.is_complete)}"
    text += pluralize(length, "message")
    if not spool.messages:
        return f"{text}."
    age_ms = max(0, now_ms - min(it.arrived_ms for it in spool.messages))
    is_sample = len(spool.messages) < length
    return f"{text}, and the oldest has waited {'at least ' * is_sample}{format_duration(age_ms)}."


def _deferrals_for(reason: Reason | None, messages: list[Message]) -> list[Deferral]:
    """Return the distinct deferrals with one reason: the operator's own first, and then the most common."""
    counts = Counter(it for each in messages for it in each.deferrals if it.reason is reason)
    return sorted(counts, key=lambda it: (not it.is_own_problem, -counts[it]))


def _reason_line(reason: Reason, count: int, messages: list[Message]) -> str:
    deferrals = _deferrals_for(reason, messages)
    first, others = deferrals[0], len({it.server for it in deferrals}) - 1
    server = (first.server or "the destination") + f" (and {others} more)" * bool(others)
    quote = f": “{first.error}”" if first.error else ""
    return (
        f"{count:,} of {len(messages):,} examined {'is' if count == 1 else 'are'} deferred because "
        f"{reason.statement.format(server=server)} (status {first.status}){quote}."
    )


def _listing_command(spool: Spool, container: str) -> str:
    prefix = ("docker", "exec", container[:12]) if container else ("sudo",)
    instance = ("-c", spool.config_directory) if spool.config_directory else ()
    return f"{shlex.join((*prefix, 'postqueue', *instance, '-p'))} | head -n 40"
