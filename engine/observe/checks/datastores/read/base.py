"""The base class of the data store collectors, which keeps one connection open."""

from abc import abstractmethod
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol
from urllib.parse import quote

from engine.core.limitation import Limitation
from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.datastores.connections import CONNECTIONS, refusal_finding
from engine.observe.checks.datastores.latency import (
    NETWORK_DELAY,
    NETWORK_THRESHOLDS,
    RESPONSE_THRESHOLDS,
    LatencyHistory,
    network_findings,
    response_findings,
)
from engine.observe.checks.datastores.read.access import (
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
    StoreFullError,
    locate,
)
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.read.processes import find_server
from engine.observe.checks.datastores.read.rejections import RETRY_DENIED_MS
from engine.observe.checks.datastores.settings import PRODUCT_NAMES, DatastoreConfig, StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckFinding, CollectorStatus
from engine.observe.checks.stored_value import StoredValue
from engine.observe.host import clock
from engine.observe.host.socket_tables import tcp_connections

MAX_RETRY_MS = 60_000
"""The longest pause between other failed attempts. It grows with the duration of the failure."""
BUSY_CONNECTION_MS = 10_000
"""A connection's round-trip time counts if it has sent data within this time."""
DIRECTORY_MS = 60_000
"""How long the owners of addresses and ports are reused while the network is fast."""
REST_FACTOR = 200
"""An expensive reading rests for this multiple of its duration, which limits its load to 0.5 %."""


class StoreConnection(Protocol):
    """An open connection to a store."""

    def ping(self) -> None:
        """Run the cheapest command that the server itself must respond to."""

    def close(self) -> None:
        """Close the connection. This never fails."""


class _Failure(NamedTuple):
    """A series of failed attempts to connect. A new process or password starts a new series."""

    logins: list[Login]
    error: StoreError
    since_ms: int
    retry_ms: int


class _Baselines(NamedTuple):
    response_ms: float | None = None
    network_ms: float | None = None


class PacedReading[ValueT]:
    """The last result of an expensive reading, which is repeated less often than the cheap ones."""

    def __init__(self, initial: ValueT, interval_ms: int, deep_interval_ms: int) -> None:
        self._value = initial
        self._intervals_ms = (interval_ms, deep_interval_ms)
        self._read_ms: int | None = None
        self._rest_ms = 0
        self.error: StoreError | None = None
        """Why the last attempt failed. The value is then that of an earlier attempt."""

    def get(self, context: CheckContext, read: Callable[[], ValueT]) -> ValueT:
        """Return the last result, after calling ``read`` if it is due."""
        wait_ms = max(self._intervals_ms[context.deep], self._rest_ms)
        if self._read_ms is None or not 0 <= context.now_ms - self._read_ms < wait_ms:
            started = clock.monotonic_s()
            try:
                self._value, self.error = read(), None
            except StoreError as error:
                self.error = error
            self._read_ms = context.now_ms
            elapsed_ms = int((clock.monotonic_s() - started) * 1000)
            # On a busy machine most of the time is spent waiting, so the rest has an upper limit.
            self._rest_ms = min(REST_FACTOR * elapsed_ms, 10 * self._intervals_ms[context.deep])
        return self._value

    def expire(self) -> None:
        """Make the next call of ``get`` read again."""
        self._read_ms = None


class StoreCollector[ConnectionT: StoreConnection](Collector):
    """A collector that keeps one connection open, so that it can read a store that has run out of connections."""

    type: StoreType
    permission: str
    """The privileges that the account needs."""
    interval_s = 5.0
    timeout_s = 20.0

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        product = PRODUCT_NAMES[self.type]
        self.name = product if service == product.lower() else f"{product} {service}"
        self.service = service
        self.store = Store(service, self.type)
        if config.address:
            # The round trips are read at the server's end. The trivial query crosses the network.
            self.checks = tuple(it for it in self.checks if it != NETWORK_DELAY.id)
        self._config = config
        self._credentials_dir = credentials_dir
        self._open: tuple[StoreAccess, ConnectionT] | None = None
        self._failure: _Failure | None = None
        self._response = LatencyHistory(RESPONSE_THRESHOLDS)
        self._network = LatencyHistory(NETWORK_THRESHOLDS)
        self._baselines = StoredValue(None, "", _Baselines)
        self._has_baselines = False
        self._accepted = frozenset[Acceptance]()
        self._directory: tuple[int, ClientDirectory] | None = None

    def keep_baselines_in(self, state_dir: Path | None) -> None:
        """Store the usual latencies, so that a restart does not make a slow store normal."""
        name = f"latency-{quote(self.name, safe='')}.json"
        self._baselines = StoredValue(state_dir, name, _Baselines)

    @abstractmethod
    def open(self, access: StoreAccess, login: Login) -> ConnectionT:
        """Log in to the store.

        Raises:
            StoreError: The login failed.
        """

    @abstractmethod
    def read(
        self, connection: ConnectionT, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        """Read the store and return its findings.

        Raises:
            StoreError: The store cannot be read.
        """

    def collect(self, context: CheckContext) -> CollectorResult:
        if self._has_found_process(context):
            self.close()
        if self._open is not None:
            try:
                return self.read(self._open[1], self._open[0], context)
            except StoreError:
                # The store may have been restarted, with another process and address.
                self.close()
        name = self.store.service
        access = locate(
            name, self.type, self._config, context.services, self._credentials_dir, context.now_ms
        )
        self.store = access.describe()
        try:
            self._open = (access, self._connect(access, context))
            return self.read(self._open[1], access, context)
        except StoreError as error:
            self.close()
            if isinstance(error, StoreFullError) and CONNECTIONS.id in self.checks:
                others = [it for it in self.checks if it != CONNECTIONS.id]
                return CollectorResult(
                    (refusal_finding(self.store),), unavailable=self.unavailable(others, error)
                )
            if isinstance(error, AccessDeniedError):
                raise CheckUnavailableError(
                    f"No access to {name}: {error}", self.permission, remedy=access.how_to_grant()
                ) from None
            raise CheckUnavailableError(f"{name} cannot be read: {error}.") from None

    def close(self) -> None:
        if self._open is not None:
            self._open[1].close()
            self._open = None

    def retry_save(self) -> None:
        """Make a store that rejects writes after a failed save try again. Only a fix calls this.

        Raises:
            StoreError: The store has refused.
        """

    def _has_found_process(self, context: CheckContext) -> bool:
        """Check whether the connection is from before the server's process and its socket were known."""
        if self._open is None or self._open[0].server is not None or self._config.address:
            return False
        own = (it for it in context.services if it.name == self.service and it.pids)
        return any(find_server(it, context.services) for it in own)

    def _connect(self, access: StoreAccess, context: CheckContext) -> ConnectionT:
        logins, now_ms = access.account_logins() + access.administrator_logins(), context.now_ms
        earlier = self._failure if self._failure and self._failure.logins == logins else None
        # An anonymous attempt cannot lock an account, and shows whether the store is full.
        is_anonymous = not any(it.user or it.password for it in logins)
        is_denied = earlier is not None and isinstance(earlier.error, AccessDeniedError)
        is_urgent = context.deep and is_anonymous and is_denied and CONNECTIONS.id in self.checks
        if earlier is not None and earlier.since_ms <= now_ms < earlier.retry_ms and not is_urgent:
            raise earlier.error.with_traceback(None)
        self._failure = None
        try:
            return access.connect(self.open, logins)
        except StoreFullError:
            raise
        except StoreError as error:
            since_ms = earlier.since_ms if earlier else now_ms
            wait_ms = min((now_ms - since_ms) // 4, MAX_RETRY_MS)
            if isinstance(error, AccessDeniedError):
                wait_ms = RETRY_DENIED_MS
                # A rejected password has left the list, and is tried as soon as it returns.
                logins = access.account_logins() + access.administrator_logins()
            self._failure = _Failure(logins, error, since_ms, now_ms + wait_ms)
            raise

    def unavailable(
        self, checks: Sequence[str], error: Exception | None, permission: str = ""
    ) -> tuple[CollectorStatus, ...]:
        """Return the status of checks that could not run, or nothing if there is no error."""
        if error is None:
            return ()
        status = CollectorStatus(
            name=self.name,
            checks=tuple(checks),
            service=self.service,
            error=f"{self.store.service} cannot be read completely: {error}.",
            permission=permission if isinstance(error, AccessDeniedError | PermissionError) else "",
        )
        return (status,)

    def unsupported(
        self, subject: str, reason: str, checks: Sequence[str] = (), remedy: str = ""
    ) -> CollectorStatus:
        """Return the status of a capability that the store lacks. ``checks`` cannot run at all without it."""
        return CollectorStatus(
            name=f"{subject} of {self.service}",
            checks=tuple(checks),
            service=self.service,
            is_unsupported=True,
        ).because(Limitation(reason, remedy))

    def latency(
        self, connection: ConnectionT, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        """Time a trivial query, and read the round-trip times of the callers' connections."""
        if not (self._has_baselines or context.once):
            stored, self._has_baselines = self._baselines.load(), True
            self._response.restore(stored.response_ms)
            self._network.restore(stored.network_ms)
        if any(each.covers("", [self.service]) for each in context.accepted - self._accepted):
            self._response.accept()
            self._network.accept()
        self._accepted = context.accepted
        elapsed_ms = _ping_ms(connection)
        if elapsed_ms >= RESPONSE_THRESHOLDS.warning_ms:
            # This process may have been the one that was delayed.
            elapsed_ms = min(elapsed_ms, _ping_ms(connection))
        findings = response_findings(
            self.store, self._response, elapsed_ms, context.now_ms, once=context.once
        )
        if not context.once:
            learned = _Baselines(self._response.baseline_ms, self._network.baseline_ms)
            self._baselines.save(learned, [it is None for it in learned], context.now_ms)
        try:
            findings += self._network_findings(access, context)
        except OSError as error:
            missing = self.unavailable([NETWORK_DELAY.id], error, NETWORK_DELAY.permission)
            return CollectorResult(tuple(findings), unavailable=missing)
        return CollectorResult(tuple(findings))

    def _network_findings(self, access: StoreAccess, context: CheckContext) -> list[CheckFinding]:
        if context.once or self._config.address or not access.port or access.server is None:
            return []
        busy = [
            it
            for it in tcp_connections(access.server.pid, port=access.port)
            if it.last_sent_ms <= BUSY_CONNECTION_MS
        ]
        if self._directory is None or not 0 <= context.now_ms - self._directory[0] < DIRECTORY_MS:
            directory = ClientDirectory(context.services, access.server, access.port)
            self._directory = (context.now_ms, directory)
        # Other clients, such as a laptop that downloads a dump, may be far away.
        round_trips = [
            (name, it.round_trip_ms)
            for it in busy
            if (name := self._directory[1].service_at(it.peer_address, it.peer_port))
        ]
        pid = access.server.pid
        return network_findings(self.store, self._network, round_trips, pid, context.now_ms)


def _ping_ms(connection: StoreConnection) -> float:
    started = clock.monotonic_s()
    connection.ping()
    return (clock.monotonic_s() - started) * 1000
