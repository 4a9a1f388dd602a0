"""The collector for RabbitMQ, which reads the management API or, without that plugin, the node itself."""

import base64
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.integrations.rabbitmq.checks import ALARM
from engine.integrations.rabbitmq.findings import SETTLE_MS, BrokerNode, alarm_findings
from engine.integrations.rabbitmq.read.node_query import NodeCommand, node_command
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, CollectorResult
from engine.observe.checks.datastores.consumers import CELERY, DRAMATIQ, UNNAMED
from engine.observe.checks.datastores.profile import ServerProcess
from engine.observe.checks.datastores.queue_reading import MAX_QUEUES, QueueReading
from engine.observe.checks.datastores.queues import QUEUE_CHECKS
from engine.observe.checks.datastores.read.access import (
    STORE_ERRORS,
    AccessDeniedError,
    Login,
    LoginRejectedError,
    StoreAccess,
    StoreError,
)
from engine.observe.checks.datastores.read.base import PacedReading, StoreCollector
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.read.processes import find_server
from engine.observe.checks.datastores.read.rejections import RETRY_DENIED_MS
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.debounce import Debouncer
from engine.observe.host import clock
from engine.observe.host.processes import name_of
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.work.read.consumers import BrokerCollector, ConsumerReader, QueueWatch

MAX_RESPONSE_BYTES = 4 << 20
"""Enough for about 8,000 consumers."""
AMQP_PORT = 5672
_NODES = f"nodes?columns={','.join(BrokerNode.__struct_fields__)}"
_QUEUES = (
    f"queues?page=1&page_size={MAX_QUEUES}&sort=messages_ready&sort_reverse=true"
    "&columns=name,vhost,type,messages_ready,consumers,message_stats.deliver_get"
)
_ACKNOWLEDGEMENTS = f"{_QUEUES},messages_unacknowledged,message_stats.ack,message_stats.redeliver"
_CHANNELS = "channels?columns=vhost,connection_details,message_stats.publish"
SECOND_READING_S = 7.0
"""RabbitMQ updates its statistics every 5 s."""
RELOCATE_MS = 60_000
"""How long a node is queried before the collector looks for a management API again."""
NODE_PACE_S, COSTLY_PACE_S = (10.0, 20.0, 5.0), (20.0, 30.0, 15.0)
"""The normal, idle and deep intervals of node queries. A pause of 55 s would reset the queues' history."""
MANY_QUEUES = 50
DELETED_MS = 900_000
"""How long the consumers of a deleted queue are remembered."""


class _Deliveries(msgspec.Struct):
    deliver_get: int = 0
    ack: int = 0
    redeliver: int = 0
    publish: int = 0


class _Queue(msgspec.Struct):
    name: str
    vhost: str
    type: str = ""
    messages_ready: int = 0
    messages_unacknowledged: int = 0
    consumers: int | None = None
    message_stats: _Deliveries | list[object] | None = None

    @property
    def label(self) -> str:
        return self.name if self.vhost == "/" else f"{self.name} (vhost {self.vhost})"


class _QueuePage(msgspec.Struct):
    items: list[_Queue]
    total_count: int = 0


class _Totals(msgspec.Struct):
    queues: int = 0


class _Overview(msgspec.Struct):
    object_totals: _Totals = msgspec.field(default_factory=_Totals)


class _Channel(msgspec.Struct):
    peer_host: str | None = None
    peer_port: int | str | None = None


class _Consumer(msgspec.Struct):
    queue: _Queue
    channel_details: _Channel | list[object] | None = None
    ack_required: bool = False


class _Publisher(msgspec.Struct):
    vhost: str = ""
    connection_details: _Channel | list[object] | None = None
    message_stats: _Deliveries | list[object] | None = None


class _Clients(NamedTuple):
    consumers: dict[str, set[str]]
    """The services by queue."""
    producers: dict[str, set[str]]
    """The services by virtual host."""
    without_acks: set[str]
    """The queues that have a consumer with automatic acknowledgements."""


class _Uncounted(_Deliveries):
    """A stand-in for the counters of a queue that has none."""


class _NodeState(msgspec.Struct):
    node: BrokerNode | None = None
    queues: list[_Queue] = []
    consumers: list[_Consumer] = []
    is_complete: bool = True


class _LocalNode:
    """The source of readings for a broker without a management API. Methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, command: NodeCommand) -> None:
        self.access, self._command = access, command
        self._state, self._is_fresh = _NodeState(), False

    def status(self) -> tuple[BrokerNode, bool]:
        """Query the node. Return its resources, and whether all of its queues have responded."""
        self._state, self._is_fresh = self._query(), True
        if self._state.node is None:
            raise StoreError("the RabbitMQ application of its node is stopped or does not respond")
        return self._state.node, self._state.is_complete

    def queues(self) -> list[_Queue]:
        """Return the queues. The first call after ``status`` needs no further query."""
        if not self._is_fresh:
            self.status()
        self._is_fresh = False
        # Without a counter, a queue that has a consumer must count as moving.
        moving = _Uncounted(ack=clock.time_ns())
        return [
            replace(it, message_stats=moving) if it.consumers and not it.message_stats else it
            for it in self._state.queues
        ]

    def clients(self) -> tuple[list[_Consumer], list[_Publisher]]:
        """Return the consumers at the last query. The node does not count what a channel publishes."""
        return self._state.consumers, []

    @reading(
        "rabbitmq.node_state",
        key=lambda self: self.access.service,
        classes=STORE_ERRORS,
        is_optional=True,
    )
    def _query(self) -> _NodeState:
        try:
            return msgspec.json.decode(self._command.run(), type=_NodeState)
        except (msgspec.DecodeError, RecursionError) as error:
            raise StoreError(f"its node sent an unexpected response ({error})") from None


class ManagementApi:
    """A client of the management API. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login) -> None:
        self._access = access
        self.login = login
        self.ping()

    def get[ReplyT](self, path: str, reply: type[ReplyT]) -> ReplyT:
        """Request ``/api/PATH`` and decode the response. Redirects are not followed."""
        status, body = self._request(path)
        if status in (401, 403):
            kind = LoginRejectedError if status == 401 else AccessDeniedError
            raise kind(f"the management API rejects the user {self.login.user}")
        if status != 200:
            raise StoreError(f"the management API responds with HTTP {status}")
        try:
            return msgspec.json.decode(body, type=reply)
        except (msgspec.DecodeError, RecursionError) as error:
            raise StoreError(f"the management API sent an unexpected response ({error})") from None

    @reading(
        "rabbitmq.request", key=lambda self, path: (self.login.key, path), classes=STORE_ERRORS
    )
    def _request(self, path: str, /) -> tuple[int, bytes]:
        import http.client

        login = self.login
        secret = base64.b64encode(f"{login.user}:{login.password}".encode()).decode()
        # The server closes idle connections sooner than the next run, so each request has its own.
        connection = http.client.HTTPConnection(login.endpoint.host, login.endpoint.port)
        context = self._access.tls_context(login)
        connection.sock = self._access.open_socket(login)
        try:
            if context:
                host = login.endpoint.host
                connection.sock = context.wrap_socket(connection.sock, server_hostname=host)
            connection.request("GET", f"/api/{path}", headers={"Authorization": f"Basic {secret}"})
            with connection.getresponse() as response:
                return response.status, response.read(MAX_RESPONSE_BYTES)
        except (OSError, http.client.HTTPException) as error:
            raise StoreError(f"the management API does not respond ({error})") from None
        finally:
            connection.close()

    def queues(self, path: str = _ACKNOWLEDGEMENTS) -> list[_Queue]:
        """Return the longest queues."""
        return self.get(path, _QueuePage).items

    def clients(self) -> tuple[list[_Consumer], list[_Publisher]]:
        """Return the consumers and the channels."""
        return self.get("consumers", list[_Consumer]), self.get(_CHANNELS, list[_Publisher])

    def ping(self) -> None:
        self.get("whoami", msgspec.Raw)

    def close(self) -> None:
        """Do nothing, because no connection stays open."""


class RabbitmqCollector(StoreCollector[ManagementApi], BrokerCollector):
    """Reads the alarms and the queues of one RabbitMQ cluster."""

    type = StoreType.RABBITMQ
    permission = (
        "a RabbitMQ user with the monitoring tag and empty permissions in each virtual host"
    )
    checks = tuple(it.id for it in (ALARM, *QUEUE_CHECKS))
    timeout_s = 30.0
    interval_s = 10.0
    deep_interval_s = 5.0
    """RabbitMQ updates its statistics every 5 s."""

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        # Findings of queues belong to the consuming services, so the status must cover those too.
        self.service = ""
        self._alarms = Debouncer(SETTLE_MS)
        self._watch = QueueWatch(SECOND_READING_S)
        self.workers = ConsumerReader(service, generic=(DRAMATIQ,))
        self._clients = PacedReading(_Clients({}, {}, set()), 60_000, 15_000)
        self._counts: dict[str, int | None] = {}
        self._visibility = PacedReading[None](None, 60_000, 60_000)
        self._node: _LocalNode | None = None
        self._located_ms = 0
        self._rejection: tuple[int, int, StoreError] | None = None
        """The broker's pid, the time and the error of the last login that its node has rejected."""
        self._consumed: list[tuple[int, QueueReading]] = []
        """The queues with known consumers, and when each was last listed."""

    def collect(self, context: CheckContext) -> CollectorResult:
        node, self._node = self._node, None
        if node and 0 <= context.now_ms - self._located_ms < RELOCATE_MS:
            server = node.access.server
            # After a restart, the broker may have another user, cookie or container.
            if server and name_of(server.pid):
                return self._collect_from(node, context)
        try:
            return super().collect(context)
        except CheckUnavailableError:
            try:
                found = self._locate_node(context)
            except NotRecordedError:
                found = None
            except StoreError as error:
                raise self._unreadable(error) from None
            if found is None:
                raise
        access = StoreAccess(
            service=self.store.service,
            type=self.type,
            config=self._config,
            server=found[0],
            endpoints=(),
        )
        self.store, self._located_ms = access.describe(), context.now_ms
        return self._collect_from(_LocalNode(access, found[1]), context)

    @reading("rabbitmq.node", key=lambda self, _: self.name, classes=STORE_ERRORS, is_optional=True)
    def _locate_node(self, context: CheckContext, /) -> tuple[ServerProcess, NodeCommand] | None:
        """Find a node without an API. An address or an account in the settings forbids its login."""
        config, target = self._config, context.service(self.store.service)
        if config.address or config.user or config.password_file or config.password_env:
            return None
        if target is None or (server := find_server(target, context.services)) is None:
            return None
        if self._rejection is not None:
            pid, at_ms, error = self._rejection
            if pid == server.pid and 0 <= context.now_ms - at_ms < RETRY_DENIED_MS:
                raise error.with_traceback(None)
        return (server, command) if (command := node_command(server)) else None

    def _collect_from(self, node: _LocalNode, context: CheckContext) -> CollectorResult:
        try:
            resources, is_complete = node.status()
            queues = self._watch.result(
                self.store, context, list, lambda _: self._survey(node, node.access, context)
            )
        except StoreError as error:
            is_first = self._located_ms == context.now_ms
            if is_first and isinstance(error, LoginRejectedError) and node.access.server:
                self._rejection = (node.access.server.pid, context.now_ms, error)
            raise self._unreadable(error) from None
        self._node = node
        is_costly = len(queues.work) > MANY_QUEUES or (
            node.access.server and node.access.server.container
        )
        self.interval_s, self.idle_interval_s, self.deep_interval_s = (
            COSTLY_PACE_S if is_costly else NODE_PACE_S
        )
        gap = None if is_complete else StoreError("some queues do not respond")
        return self._with_alarms(queues, [resources], gap, context)

    def _unreadable(self, error: StoreError) -> CheckUnavailableError:
        return CheckUnavailableError(
            f"{self.store.service} has no management API, and {error}",
            remedy="If the broker works, run `rabbitmq-plugins enable rabbitmq_management`.",
        )

    def open(self, access: StoreAccess, login: Login) -> ManagementApi:
        return ManagementApi(access, login)

    def read(
        self, connection: ManagementApi, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        nodes = connection.get(_NODES, list[BrokerNode])
        if not any(it.mem_alarm is not None for it in nodes):
            raise StoreError("the management API has no statistics. Enable its metrics collector")
        queues = self._watch.result(
            self.store,
            context,
            # Only a recording of an earlier release needs this shorter listing.
            lambda: (
                list(map(self._reading, _job_queues(connection.queues(_QUEUES))))
                if context.once
                else []
            ),
            lambda _: self._survey(connection, access, context),
        )
        self._visibility.get(context, partial(_require_all_queues, connection))
        return self._with_alarms(queues, nodes, self._visibility.error, context)

    def _with_alarms(
        self,
        queues: CollectorResult,
        nodes: list[BrokerNode],
        gap: StoreError | None,
        context: CheckContext,
    ) -> CollectorResult:
        alarms = alarm_findings(self.store, nodes)
        return replace(
            queues,
            findings=(
                *self._alarms.apply(alarms, context.now_ms, once=context.once),
                *queues.findings,
            ),
            unavailable=self.unavailable([it.id for it in QUEUE_CHECKS], gap, self.permission),
        )

    def _reading(self, queue: _Queue) -> QueueReading:
        stats = (
            queue.message_stats if isinstance(queue.message_stats, _Deliveries) else _Deliveries()
        )
        return QueueReading(
            name=queue.label,
            plain_name=queue.name,
            system="RabbitMQ",
            length=queue.messages_ready,
            # A message that only returns to the queue is no progress.
            position=stats.deliver_get - stats.redeliver + stats.ack,
            consumer_count=queue.consumers,
            unacknowledged=queue.messages_unacknowledged,
            redeliveries=stats.redeliver,
            has_counter=not isinstance(stats, _Uncounted),
            command=self.store.command(
                *("list_queues", f"--vhost={queue.vhost}", "name", "messages_ready", "consumers")
            ),
        )

    @reading(
        "rabbitmq.queue_workers",
        key=lambda self, *_: self.name,
        classes=STORE_ERRORS,
        is_optional=True,
    )
    def _survey(
        self, api: ManagementApi | _LocalNode, access: StoreAccess, context: CheckContext, /
    ) -> list[QueueReading]:
        """Return the queues with their workers. As one reading, it keeps their logs out of a recording."""
        queues = _job_queues(api.queues())
        if (counts := {it.label: it.consumers for it in queues}) != self._counts:
            self._counts = counts
            self._clients.expire()
        clients = self._clients.get(context, partial(_clients, api, access, context))
        commands, found = self.workers.recognise(context), list[QueueReading]()
        # Celery's workers publish events.
        workers = {key for key, it in commands.items() if not it.is_scheduler}
        for it in queues:
            names = clients.consumers.get(it.label, set())
            senders = clients.producers.get(it.vhost, set()) - {"", *names, *workers}
            queue = replace(
                self._reading(it), consumers=tuple(sorted(names)), producers=tuple(sorted(senders))
            )
            if not any(names) and (it.consumers or 0) <= 1:
                # The broker lists a consumer for some seconds after its process has ended.
                expected = self.workers.expected(queue, CELERY)
                queue = queue if names and expected.is_guess else expected
            if any(queue.consumers) and workers.isdisjoint(queue.consumers):
                is_counted = bool(names) and it.label not in clients.without_acks
                queue = _with_unacknowledged(queue, it, is_counted=is_counted)
            found.append(queue)
        deleted = self._deleted(found, context.now_ms)
        return self.workers.with_workers([*found, *deleted])[: len(found)]

    def _deleted(self, queues: list[QueueReading], now_ms: int) -> list[QueueReading]:
        """Return the queues that have recently gone, so that they keep their consumers if they return."""
        listed = {it.name for it in queues}
        gone = [
            (at_ms, replace(it, length=0))
            for at_ms, it in self._consumed
            if it.name not in listed and now_ms - at_ms < DELETED_MS
        ][:MAX_QUEUES]
        self._consumed = [(now_ms, it) for it in queues if any(it.consumers)] + gone
        return [it for _, it in gone]


def _with_unacknowledged(queue: QueueReading, raw: _Queue, *, is_counted: bool) -> QueueReading:
    """Count the unacknowledged messages as held and as backlog. Celery keeps its delayed jobs that way."""
    held = queue.unacknowledged
    # Without a prefetch limit, the deliveries to a hung consumer continue.
    settled = getattr(raw.message_stats, "ack", 0) if is_counted or not raw.consumers else 0
    return replace(
        queue,
        length=queue.length + held,
        position=settled or queue.position,
        jobs=(UNNAMED,) * bool(held) if is_counted else None,
    )


def _job_queues(queues: list[_Queue]) -> list[_Queue]:
    """List the queues, except streams, which keep what was read, and those of Celery's remote control."""
    return [
        it
        for it in queues
        if not (
            it.type == "stream" or it.name.endswith(".pidbox") or it.name.startswith("celeryev.")
        )
    ]


def _require_all_queues(api: ManagementApi) -> None:
    """Raise ``AccessDeniedError`` if the API silently leaves out the queues of a virtual host."""
    before = api.get("overview", _Overview).object_totals.queues
    visible = api.get("queues?page=1&page_size=1&columns=name,vhost", _QueuePage).total_count
    if visible < min(before, api.get("overview", _Overview).object_totals.queues):
        raise AccessDeniedError(
            f"the account sees only {visible} of {before} queues. Run `rabbitmqctl set_permissions "
            "-p VHOST USER '^$' '^$' '^$'` for each virtual host"
        )


def _clients(
    api: ManagementApi | _LocalNode, access: StoreAccess, context: CheckContext
) -> _Clients:
    directory = ClientDirectory(context.services, access.server, AMQP_PORT)

    def service_of(channel: object) -> str:
        if isinstance(channel, _Channel) and isinstance(channel.peer_port, int):
            return directory.service_at(channel.peer_host or "", channel.peer_port)
        return ""

    found = _Clients({}, {}, set())
    consumers, channels = api.clients()
    for it in consumers:
        found.consumers.setdefault(it.queue.label, set()).add(service_of(it.channel_details))
        if not it.ack_required:
            found.without_acks.add(it.queue.label)
    for each in channels:
        if getattr(each.message_stats, "publish", 0):
            found.producers.setdefault(each.vhost, set()).add(service_of(each.connection_details))
    return found
