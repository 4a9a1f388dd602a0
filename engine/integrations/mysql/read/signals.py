"""Cancels and ends MySQL and MariaDB sessions.

MariaDB checks the guards and signals in one statement. MySQL has no such statement outside stored
programs, so the guards are checked just before. Neither server reuses an id until it restarts,
and a restart also ends the connection on which the sessions were read.
"""

import re
from collections.abc import Sequence

from engine.integrations.mysql.rds import RDS_PROCEDURES
from engine.integrations.mysql.read.connection import MysqlConnection
from engine.observe.checks.datastores.fix_targets import MIN_IDLE_MS, SignalRight
from engine.observe.checks.datastores.read.access import StoreError
from engine.observe.checks.datastores.sessions import Session

_UNKNOWN_THREAD = "1094"
_NO_SUCH_ACCOUNT = "1141"
_SESSION = "SELECT 1 FROM information_schema.PROCESSLIST p WHERE ID = %s AND USER = %s"
_TRANSACTION = "SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = p.ID"
_NO_BACKUP = "COMMAND NOT LIKE 'Binlog%%' AND COALESCE(INFO, '') NOT LIKE '%%40001 SQL_NO_CACHE%%'"


def signal_right(connection: MysqlConnection) -> SignalRight:
    """Return whose sessions the account may end, according to its grants."""
    lines = connection.grants()
    grants = _global_privileges(lines)
    if not _may_kill(grants):
        may_call = connection.is_rds and ("EXECUTE" in grants or _has_rds_procedures(lines))
        return SignalRight.ORDINARY if may_call else SignalRight.NONE
    # MySQL also demands SYSTEM_USER to end the session of an account that has it, such as root.
    is_limited = not connection.is_mariadb and "SYSTEM_USER" not in grants
    return SignalRight.ORDINARY if is_limited else SignalRight.ALL


def was_granted(connection: MysqlConnection, user: str) -> bool:
    """Check whether the monitoring account was given the right to end sessions, and not just all rights."""
    try:
        lines = connection.grants(user if connection.login.is_administrator else "")
    except StoreError as error:
        if error.code != _NO_SUCH_ACCOUNT:
            raise
        return False
    grants = _global_privileges(lines)
    # Other monitoring tools ask for SUPER, so an account that is shared with one often has it.
    is_administrator = any(it in grants for it in ("ALL PRIVILEGES", "CREATE USER", "SUPER"))
    return _has_rds_procedures(lines) or (_may_kill(grants) and not is_administrator)


def _global_privileges(grants: Sequence[str]) -> str:
    return " ".join(it.partition(" ON ")[0] for it in grants if " ON *.* " in it)


def _may_kill(privileges: str) -> bool:
    return bool(re.search(r"\b(CONNECTION[ _]ADMIN|SUPER|ALL PRIVILEGES)\b", privileges))


def _has_rds_procedures(grants: Sequence[str]) -> bool:
    text = re.sub(r'[`"]', "", " ".join(grants))
    return all(f"EXECUTE ON PROCEDURE mysql.{it} " in text for it in RDS_PROCEDURES)


def stop_session(
    connection: MysqlConnection, session: Session, *, end: bool, may_have_writes: bool
) -> bool:
    """Signal a session unless it has become a backup, or has written although it may not have."""
    guard = _NO_BACKUP
    if not may_have_writes:
        guard += f" AND NOT EXISTS ({_TRANSACTION} AND trx_rows_modified > 0)"
    return _kill(connection, "CONNECTION" if end else "QUERY", session, guard)


def close_idle(connection: MysqlConnection, sessions: Sequence[Session]) -> int:
    """End those of ``sessions`` that are still idle and in no transaction, and count them."""
    guard = f"COMMAND = 'Sleep' AND TIME >= {MIN_IDLE_MS // 1000} AND NOT EXISTS ({_TRANSACTION})"
    return sum(_kill(connection, "CONNECTION", it, guard) for it in sessions)


def _kill(connection: MysqlConnection, scope: str, session: Session, guard: str) -> bool:
    check, kill = f"{_SESSION} AND {guard}", f"KILL {scope} {session.id:d}"
    try:
        if connection.is_rds and not _may_kill(_global_privileges(connection.grants())):
            kill = f"CALL mysql.rds_kill{'_query' * (scope == 'QUERY')}({session.id:d})"
        elif connection.is_mariadb:
            both = f"IF EXISTS ({check}) THEN {kill}; SELECT 1; END IF"
            return bool(connection.query(both, session.id, session.user))
        if is_same := bool(connection.query(check, session.id, session.user)):
            connection.query(kill)
    except StoreError as error:
        if error.code != _UNKNOWN_THREAD:
            raise
        return False
    return is_same
