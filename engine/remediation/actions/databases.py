"""The handlers that stop a database session, or close one client's idle connections."""

from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from engine.core.clock import Clock
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.types import CloseIdleConnections, StopQuery
from engine.observe.checks.collector import CheckUnavailableError, Collector
from engine.observe.checks.datastores.connections import CONNECTIONS
from engine.observe.checks.datastores.fix_targets import (
    MAX_CLOSED,
    MIN_RUNNING_MS,
    closable_sessions,
    has_writes,
)
from engine.observe.checks.datastores.locks import BLOCKED, waiters_by_root
from engine.observe.checks.datastores.pooling import is_stalled
from engine.observe.checks.datastores.read.access import StoreError
from engine.observe.checks.datastores.read.base import StoreCollector
from engine.observe.checks.datastores.read.sql_collector import SqlCollector
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity, SessionTarget
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.handler import ActionHandler

FOLLOW_UP_MS = 30_000
"""For this long after one of a client's queries was cancelled, the plan's other steps may follow."""


class Databases:
    """Gives handlers a fresh reading of a database, on the connection of its checks."""

    def __init__(self, collectors: Callable[[], Iterable[Collector]], clock: Clock) -> None:
        self._collectors = collectors
        self.clock = clock

    def retry_save(self, service: str) -> None:
        """Make a store save again if it rejects writes after a failed save. This call blocks."""
        for it in self._collectors():
            if isinstance(it, StoreCollector) and it.service == service:
                # A monitoring account may not do that. The finding then stays, and has the command.
                with suppress(StoreError):
                    it.retry_save()

    @contextmanager
    def reading(self, service: str) -> Generator[tuple[SqlCollector[Any], Sequence[CheckFinding]]]:
        """Yield the database's collector and its current findings. This call blocks.

        Raises:
            ActionRefusedError: The database cannot be read.
            OSError: A statement inside the context failed.
        """
        for it in self._collectors():
            if isinstance(it, SqlCollector) and it.service == service:
                break
        else:
            raise ActionRefusedError("no check reads this database")
        try:
            with it.fresh_reading(self.clock.unix_ms()) as findings:
                yield it, findings
        except CheckUnavailableError:
            raise ActionRefusedError("the database cannot be read") from None
        except StoreError as error:
            # The server's message may name users and addresses, which must not enter the ledger.
            raise OSError(f"the database rejected the statement (error {error.code})") from None


class StopQueryHandler(ActionHandler[StopQuery]):
    """Cancels the query of a session that blocks others or holds a scarce connection, or ends it."""

    timeout_s = 60.0
    settle_s = 30.0
    """A session keeps its locks until its transaction has been rolled back."""

    def __init__(self, databases: Databases) -> None:
        self._databases = databases
        self._follow_ups: dict[str, tuple[int, SessionTarget]] = {}
        """By service, when a client was last seen to use up the connections, and its sessions."""

    async def dry_run(self, action: StopQuery) -> tuple[str, ...]:
        """Check that the same session is still at fault, and is not protected."""
        await run_in_daemon_thread(self._stop, action, False)
        what = "end" if action.end_session else "cancel the query of"
        return (f"{what} session {action.session.name}",)

    async def apply(self, action: StopQuery, context: ActionContext) -> str:
        """Check the session again, and signal it."""
        context.begin()
        await run_in_daemon_thread(self._stop, action, True)
        return ""

    async def verify(self, action: StopQuery) -> str:
        """Check that the session has ended, or that its query no longer runs."""
        return await run_in_daemon_thread(self._failure, action)

    def _stop(self, action: StopQuery, acts: bool) -> None:
        with self._databases.reading(action.service) as (collector, findings):
            session = _find(action, collector.history.sessions)
            if session is None:
                raise ActionRefusedError("the session has ended")
            if session.protection:
                raise ActionRefusedError(f"the session is {session.protection}")
            if not self._is_listed_query(action, session, findings):
                _check_blocker(action, session, findings)
            if acts and not collector.stop_session(
                session, end=action.end_session, may_have_writes=action.has_writes
            ):
                raise ActionRefusedError("the session has changed since it was read")

    def _is_listed_query(
        self, action: StopQuery, session: Session, findings: Sequence[CheckFinding]
    ) -> bool:
        """Check whether the session is a long query or an idle transaction of the client at fault."""
        now_ms = self._databases.clock.unix_ms()
        for it in findings:
            if it.check == CONNECTIONS.id and _is_critical(it) and it.session is not None:
                self._follow_ups[action.service] = (now_ms, it.session)
        seen_ms, target = self._follow_ups.get(action.service, (0, None))
        if target is None or not target.is_permitted or now_ms - seen_ms > FOLLOW_UP_MS:
            return False
        is_same_query = not has_writes(session) and session.state_ms >= MIN_RUNNING_MS
        # A query is only cancelled. An idle transaction has no query, so its session is ended.
        if action.end_session:
            return is_same_query and is_stalled(session) and session.object in target.transactions
        return is_same_query and session.is_active and session.object in target.queries

    def _failure(self, action: StopQuery) -> str:
        with self._databases.reading(action.service) as (collector, _):
            sessions = collector.history.sessions
        if (session := _find(action, sessions)) is None:
            return ""
        if action.end_session:
            return "the session has not ended"
        # A statement that began after the signal is younger than the transaction or than the wait.
        waiters = waiters_by_root(sessions).get(session.id, [])
        age_ms = min([MIN_RUNNING_MS, *(it.waiting_ms for it in waiters[:1])])
        return "the query is still running" * (session.is_active and session.state_ms >= age_ms)


class CloseIdleConnectionsHandler(ActionHandler[CloseIdleConnections]):
    """Ends the idle connections of the client that uses up a database's connections."""

    timeout_s = 60.0
    settle_s = 10.0

    def __init__(self, databases: Databases) -> None:
        self._databases = databases

    async def dry_run(self, action: CloseIdleConnections) -> tuple[str, ...]:
        """Check that the same client is still at fault, and list its idle sessions."""
        sessions = await run_in_daemon_thread(self._close, action, False)
        return (f"end the idle sessions {', '.join(str(it.id) for it in sessions)}",)

    async def apply(self, action: CloseIdleConnections, context: ActionContext) -> str:
        """Check the client again, and end its idle sessions, newest first."""
        context.begin()
        await run_in_daemon_thread(self._close, action, True)
        return ""

    async def verify(self, action: CloseIdleConnections) -> str:
        """Check that the database has free connections again."""
        return await run_in_daemon_thread(self._failure, action)

    def _close(self, action: CloseIdleConnections, acts: bool) -> list[Session]:
        with self._databases.reading(action.service) as (collector, findings):
            target = next(
                (
                    it.session
                    for it in findings
                    if it.check == CONNECTIONS.id and _is_critical(it)
                    if ledger_finding(it, action.client.node).object == action.client
                ),
                None,
            )
            if target is None:
                raise ActionRefusedError("the client no longer uses up the connections")
            _check_target(target)
            idle = closable_sessions(collector.history.holder)[: min(action.max_count, MAX_CLOSED)]
            if not idle or (acts and not collector.close_idle(idle)):
                raise ActionRefusedError("the client's connections are in use or may hold a lock")
            return idle

    def _failure(self, action: CloseIdleConnections) -> str:
        with self._databases.reading(action.service) as (_, findings):
            is_scarce = any(it.check == CONNECTIONS.id and _is_critical(it) for it in findings)
        return "the database still has too few free connections" * is_scarce


def _find(action: StopQuery, sessions: Sequence[Session]) -> Session | None:
    named = CheckedObject(action.session.kind, action.session.name, action.session.started_ms)
    return next((it for it in sessions if it.object == named), None)


def _is_critical(finding: CheckFinding) -> bool:
    return finding.severity is FindingSeverity.CRITICAL


def _check_blocker(action: StopQuery, session: Session, findings: Sequence[CheckFinding]) -> None:
    about = (it for it in findings if it.check == BLOCKED.id and it.object == session.object)
    target = next((it.session for it in about if _is_critical(it)), None)
    if target is None:
        raise ActionRefusedError("the session does not block other queries")
    _check_target(target)
    if target.is_early:
        raise ActionRefusedError("the session runs a migration that may still finish")
    if target.has_writes and not action.has_writes:
        raise ActionRefusedError("the transaction may have written data, which needs approval")
    if not (action.end_session or session.is_active):
        raise ActionRefusedError("the session runs no query")


def _check_target(target: SessionTarget) -> None:
    if not target.is_permitted:
        raise ActionRefusedError("fixes may not end these sessions")
