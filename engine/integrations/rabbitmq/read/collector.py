"""The collector for RabbitMQ, which reads the HTTP API of the management plugin."""

import base64
from functools import partial
from pathlib import Path
from typing import TypeVar

import msgspec

from engine.checks.collector import CheckContext, CollectorResult
from engine.checks.datastores.queues import MAX_QUEUES, QUEUE_CHECKS, QueueHistory, QueueReading
from engine.checks.datastores.read.access import (
    STORE_ERRORS,
    AccessDeniedError,
    Login,
    LoginRejectedError,
    StoreAccess,
    StoreError,
)
from engine.checks.datastores.read.base import PacedReading, StoreCollector
from engine.checks.datastores.read.clients import ClientDirectory
from engine.checks.datastores.read.worker_activity import WorkerActivity
from engine.checks.datastores.settings import DatastoreConfig, StoreType
from engine.checks.debounce import Debouncer
from engine.host.readings import reading
from engine.integrations.rabbitmq.checks import ALARM
from engine.integrations.rabbitmq.findings import SETTLE_MS, BrokerNode, alarm_findings

MAX_RESPONSE_BYTES = 4 << 20
"""Enough for about 8,000 consumers."""
AMQP_PORT = 5672
_NODES = f"nodes?columns={','.join(BrokerNode.__struct_fields__)}"
_QUEUES = (
    f"queues?page=1&page_size={MAX_QUEUES}&sort=messages_ready&sort_reverse=true"
    "&columns=name,vhost,type,messages_ready,consumers,message_stats.deliver_get"
)

ReplyT = TypeVar("ReplyT")


class _Deliveries(msgspec.Struct):
    deliver_get: int = 0


class _Queue(msgspec.Struct):
    name: str
    vhost: str
    type: str = ""
    messages_ready: int = 0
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


class ManagementApi:
    """A client of the management API. All methods raise ``StoreError``."""

    def __init__(self, access: StoreAccess, login: Login) -> None:
        self._access = access
        self.login = login
        self.ping()

    def get(self, path: str, reply: type[ReplyT]) -> ReplyT:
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

    def ping(self) -> None:
        self.get("whoami", msgspec.Raw)

    def close(self) -> None:
        """Do nothing, because no connection stays open."""


class RabbitmqCollector(StoreCollector[ManagementApi]):
    """Reads the alarms and the queues of one RabbitMQ cluster."""

    type = StoreType.RABBITMQ
    permission = (
        "a RabbitMQ user with the monitoring tag and empty permissions in each virtual host"
    )
    checks = tuple(it.id for it in (ALARM, *QUEUE_CHECKS))
    interval_s = 10.0
    deep_interval_s = 5.0
    """RabbitMQ updates its statistics every 5 s."""

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        # Findings of queues belong to the consuming services, so the status must cover those too.
        self.service = ""
        self._alarms = Debouncer(SETTLE_MS)
        self._history, self._activity = QueueHistory(), WorkerActivity()
        self._consumers = PacedReading[dict[str, set[str]]]({}, 60_000, 15_000)
        self._visibility = PacedReading[None](None, 60_000, 60_000)

    def open(self, access: StoreAccess, login: Login) -> ManagementApi:
        return ManagementApi(access, login)

    def read(
        self, connection: ManagementApi, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        nodes = connection.get(_NODES, list[BrokerNode])
        if not any(it.mem_alarm is not None for it in nodes):
            raise StoreError("the management API has no statistics. Enable its metrics collector")
        consumers = self._consumers.get(context, partial(_consumers, connection, access, context))
        queues = [
            QueueReading(
                name=it.label,
                system="RabbitMQ",
                length=it.messages_ready,
                position=getattr(it.message_stats, "deliver_get", 0),
                consumers=tuple(sorted(consumers.get(it.label, ()))),
                consumer_count=it.consumers,
                command=self.store.command(
                    *("list_queues", f"--vhost={it.vhost}", "name", "messages_ready", "consumers")
                ),
            )
            for it in connection.get(_QUEUES, _QueuePage).items
            if it.type != "stream"  # A stream keeps its messages after they are read.
        ]
        self._visibility.get(context, partial(_require_all_queues, connection))
        alarms = alarm_findings(self.store, nodes)
        stalls = self._history.findings(self.store, queues, context.now_ms)
        return CollectorResult(
            (
                *self._alarms.apply(alarms, context.now_ms, once=context.once),
                *self._activity.classify(stalls, context),
            ),
            unavailable=self.unavailable(
                [it.id for it in QUEUE_CHECKS], self._visibility.error, self.permission
            ),
        )


def _require_all_queues(api: ManagementApi) -> None:
    """Raise ``AccessDeniedError`` if the API silently leaves out the queues of a virtual host."""
    before = api.get("overview", _Overview).object_totals.queues
    visible = api.get("queues?page=1&page_size=1&columns=name,vhost", _QueuePage).total_count
    if visible < min(before, api.get("overview", _Overview).object_totals.queues):
        raise AccessDeniedError(
            f"the account sees only {visible} of {before} queues. Run `rabbitmqctl set_permissions "
            "-p VHOST USER '^$' '^$' '^$'` for each virtual host"
        )


def _consumers(
    api: ManagementApi, access: StoreAccess, context: CheckContext
) -> dict[str, set[str]]:
    """Return the services that consume each queue."""
    directory = ClientDirectory(context.services, access.server, AMQP_PORT)
    found: dict[str, set[str]] = {}
    for it in api.get("consumers", list[_Consumer]):
        channel, name = it.channel_details, ""
        if isinstance(channel, _Channel) and isinstance(channel.peer_port, int):
            name = directory.service_at(channel.peer_host or "", channel.peer_port)
        found.setdefault(it.queue.label, set()).add(name)
    return found
