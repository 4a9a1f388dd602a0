"""Cancels and ends PostgreSQL sessions. Each statement checks its guards and signals in one step."""

from collections.abc import Sequence

from engine.integrations.postgres.read.connection import PostgresConnection
from engine.observe.checks.datastores.fix_targets import MIN_IDLE_MS
from engine.observe.checks.datastores.sessions import Session

MAX_ROLES = 1_000
_SAME_SESSION = """
FROM pg_stat_activity a JOIN unnest(CAST(:ids AS int[]), CAST(:starts AS bigint[]),
    CAST(:names AS text[])) t (pid, started, name) USING (pid)
WHERE (extract(epoch FROM backend_start) * 1000)::bigint = started AND application_name = name
  AND backend_type = 'client backend' AND pid <> pg_backend_pid()"""
_STOP = f"""
SELECT CASE WHEN :ends THEN pg_terminate_backend(pid) ELSE pg_cancel_backend(pid) END {_SAME_SESSION}
  AND coalesce(extract(epoch FROM now() - xact_start) * 1000, 0) + 1 >= :age
  AND (:writes OR (backend_xid IS NULL AND NOT EXISTS (SELECT FROM pg_locks l WHERE l.pid = a.pid
    AND locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock'))))"""  # noqa: S608
_CLOSE_IDLE = f"""
SELECT pg_terminate_backend(pid) {_SAME_SESSION}
  AND state = 'idle' AND state_change <= now() - interval '{MIN_IDLE_MS} ms'
  AND NOT EXISTS (SELECT FROM pg_locks l WHERE l.pid = a.pid)"""  # noqa: S608 - Only constants.
# The administrator of a managed server is no superuser, but may create roles and inherits the right.
_GRANTED = f"""
SELECT rolname FROM pg_roles WHERE rolcanlogin AND (
  oid IN (SELECT member FROM pg_auth_members WHERE roleid = 'pg_signal_backend'::regrole)
  OR NOT (rolsuper OR rolcreaterole) AND pg_has_role(oid, 'pg_signal_backend', 'USAGE'))
LIMIT {MAX_ROLES}"""  # noqa: S608


def was_granted(connection: PostgresConnection, role: str) -> bool:
    """Check whether ``role`` was given the right to end sessions, and not just all rights."""
    return [role] in connection.query(_GRANTED)


def stop_session(
    connection: PostgresConnection, session: Session, *, end: bool, may_have_writes: bool
) -> bool:
    """Signal a session if it is still in the same transaction, and has not written unless it may have."""
    guards = {"ends": end, "writes": may_have_writes, "age": session.transaction_ms}
    return bool(_signal(connection, _STOP, [session], guards))


def close_idle(connection: PostgresConnection, sessions: Sequence[Session]) -> int:
    """End those of ``sessions`` that are still idle and hold no lock, and count them."""
    return _signal(connection, _CLOSE_IDLE, sessions, {})


def _signal(
    connection: PostgresConnection,
    statement: str,
    sessions: Sequence[Session],
    guards: dict[str, int],
) -> int:
    rows = connection.execute(
        statement,
        ids=[it.id for it in sessions],
        starts=[it.started_ms for it in sessions],
        names=[it.application for it in sessions],
        **guards,
    )
    return sum(is_signalled for (is_signalled,) in rows)
