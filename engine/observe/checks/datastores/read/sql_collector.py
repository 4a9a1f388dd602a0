"""The base class of the SQL collectors, whose open connection also carries out fixes."""

import threading
from abc import abstractmethod
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, CheckUnavailableError, CollectorResult
from engine.observe.checks.datastores.database import DatabaseHistory
from engine.observe.checks.datastores.read.access import StoreAccess
from engine.observe.checks.datastores.read.base import StoreCollector, StoreConnection
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.model import CheckFinding
from engine.observe.host import clock

CACHE_S = 0.11
"""InnoDB refreshes its list of transactions only if nobody has read it for 0.1 s."""


class SqlCollector[ConnectionT: StoreConnection](StoreCollector[ConnectionT]):
    """A collector that can also stop sessions. A full server would refuse a second connection."""

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        self.history = DatabaseHistory()
        self._lock = threading.RLock()
        self._context: CheckContext | None = None
        self._last: tuple[CheckContext, StoreAccess, tuple[Session, ...]] | None = None

    @abstractmethod
    def stop_session(self, session: Session, *, end: bool, may_have_writes: bool) -> bool:
        """Cancel a session's query or end the session. Call this only inside ``fresh_reading``.

        Return False, without any effect, if the session has changed since it was read.

        Raises:
            StoreError: The statement failed.
        """

    @abstractmethod
    def close_idle(self, sessions: Sequence[Session]) -> int:
        """End those of ``sessions`` that are still idle, and count them. Call this only inside ``fresh_reading``.

        Raises:
            StoreError: The statement failed.
        """

    def collect(self, context: CheckContext) -> CollectorResult:
        with self._lock:
            self._context = context
            result = super().collect(context)
            if self._open is not None:
                self._last = (context, self._open[0], self.history.sessions)
            return result

    def last_sessions(self) -> tuple[int, list[Session]] | None:
        """Return the time and the sessions of the last successful reading, or None without one.

        This sends nothing to the server and does not wait for a reading, but it reads ``/proc``.
        """
        if self._last is None:
            return None
        context, access, sessions = self._last
        named = ClientDirectory(context.services, access.server, access.port).name_sessions(
            sessions
        )
        return context.now_ms, [
            old if old.service or old.pooler else new
            for old, new in zip(sessions, named, strict=True)
        ]

    @contextmanager
    def fresh_reading(self, now_ms: int) -> Generator[tuple[CheckFinding, ...]]:
        """Read the server, yield the findings, and keep the connection from other threads meanwhile.

        Raises:
            CheckUnavailableError: The server cannot be read.
        """
        if self._context is None or not self._lock.acquire(timeout=self.timeout_s):
            raise CheckUnavailableError(f"{self.service} has not responded to the checks")
        try:
            clock.sleep(CACHE_S)
            result = self.collect(replace(self._context, now_ms=max(now_ms, self._context.now_ms)))
            if self._open is None:
                raise CheckUnavailableError(f"{self.service} refuses the monitor's connection")
            yield result.findings
        finally:
            self._lock.release()

    @property
    def _connected(self) -> tuple[StoreAccess, ConnectionT]:
        assert self._open is not None, "only valid inside fresh_reading"
        return self._open
