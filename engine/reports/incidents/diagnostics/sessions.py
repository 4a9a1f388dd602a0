"""Describes the sessions of a database, grouped by client. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from engine.core.quantities import format_duration, pluralize
from engine.core.redaction import redact_example
from engine.observe.checks.datastores.sessions import MAX_SESSIONS, Session
from engine.reports.incidents.diagnostics.wording import joined, when
from engine.stream.queries import Diagnostics

MAX_CLIENTS = 10
MAX_PER_CLIENT = 8
MAX_ALIKE = 3
"""Maximum number of listed sessions of one client that have the same state and statement."""
MAX_BLOCKERS = 5
MAX_STATEMENT_CHARS = 300
STALE_MS = 20_000


def describe_sessions(
    service: str, sessions: Sequence[Session], read_ms: int, now_ms: int
) -> Diagnostics:
    """Return each client's number of sessions by state, and its most telling sessions."""
    blocked = Counter(holder for it in sessions for holder in it.blocked_by)
    ordered = sorted(
        (it for it in sessions if not it.is_monitor),
        key=lambda it: (-blocked[it.id], -it.transaction_ms, not it.is_active, -it.state_ms),
    )
    clients = defaultdict[str, list[Session]](list)
    for it in ordered:
        clients[it.client if it.is_client else "the server itself"].append(it)
    lines = [f"{pluralize(len(ordered), 'session')} of {service} at {when(read_ms, now_ms)}:"]
    for client, own in list(clients.items())[:MAX_CLIENTS]:
        states = ", ".join(f"{n} {state}" for state, n in Counter(map(_state, own)).most_common())
        lines += [f"  Client {client}: {states}", *_listed(own, blocked)]
    missing: list[str] = []
    if (more := len(clients) - MAX_CLIENTS) > 0:
        missing.append(f"{more} further clients of {service} are not shown.")
    if len(sessions) >= MAX_SESSIONS:
        missing.append(f"Only {MAX_SESSIONS} sessions of {service} were read.")
    if now_ms - read_ms > STALE_MS:
        missing.append(f"{service} has not been read since then. The tool checks has the reason.")
    return Diagnostics(tuple(map(redact_example, lines)), tuple(missing))


def _state(session: Session) -> str:
    if session.waits_for:
        return "waiting for a lock"
    if session.is_active:
        return "active"
    return "idle in transaction" if session.transaction_ms else "idle"


def _listed(sessions: Sequence[Session], blocked: Counter[int]) -> Iterator[str]:
    alike, count = Counter[tuple[str, str]](), 0
    for it in sessions:
        alike[key := (_state(it), it.statement)] += 1
        if alike[key] <= MAX_ALIKE and count < MAX_PER_CLIENT:
            count += 1
            yield f"    {_line(it, blocked[it.id])}"
    if more := len(sessions) - count:
        yield f"    and {more} more"


def _line(it: Session, blocks: int) -> str:
    holders = ", ".join(map(str, it.blocked_by[:MAX_BLOCKERS])) or "unknown"
    # Redaction comes before the cut, because it would not recognize half of a secret.
    statement = redact_example(it.statement)[:MAX_STATEMENT_CHARS]
    return f"session {it.id}: " + joined(
        f"{_state(it)} for {format_duration(it.waiting_ms if it.waits_for else it.state_ms)}",
        it.transaction_ms and f"transaction open for {format_duration(it.transaction_ms)}",
        it.waits_for and f"{it.waits_for} lock, behind session {holders}",
        it.is_active and it.activity and f"the server reports {it.activity}",
        blocks and f"blocks {pluralize(blocks, 'session')}",
        it.user and f"user {it.user}",
        it.database and f"database {it.database}",
        it.application not in ("", it.client) and f"program {it.application}",
        statement and f"{'statement' if it.is_active else 'last statement'}: {statement}",
    )
