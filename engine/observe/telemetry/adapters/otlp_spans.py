"""Conversion of OTLP spans to records, for old and new semantic conventions. No I/O.

Attribute names changed when the conventions became stable: ``net.peer.name`` became
``server.address``, ``http.url`` became ``url.full``, ``peer.service`` became ``service.peer.name``,
and ``rpc.method`` now includes the service. One fleet often has SDKs of both generations.
"""

from functools import lru_cache
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from opentelemetry.proto.trace.v1 import trace_pb2

from engine.observe.telemetry.adapters.otlp_attributes import seconds_of, text_of
from engine.observe.telemetry.adapters.series import Unusable
from engine.observe.telemetry.calls.client_errors import is_client_error_message
from engine.observe.telemetry.calls.outcomes import failed
from engine.observe.telemetry.records import MAX_NAME, Record, SpanKind, TraceSpan

if TYPE_CHECKING:
    from opentelemetry.proto.trace.v1.trace_pb2 import Span as OtlpSpan

MAX_SPAN_ATTRIBUTES = 128
"""Maximum number of attributes read per span, which is also the SDKs' default limit."""
CACHE_SIZE = 2_048
_KINDS = {
    trace_pb2.Span.SPAN_KIND_INTERNAL: SpanKind.INTERNAL,
    trace_pb2.Span.SPAN_KIND_SERVER: SpanKind.SERVER,
    trace_pb2.Span.SPAN_KIND_CLIENT: SpanKind.CLIENT,
    trace_pb2.Span.SPAN_KIND_PRODUCER: SpanKind.PRODUCER,
    trace_pb2.Span.SPAN_KIND_CONSUMER: SpanKind.CONSUMER,
}
_CALLERS = frozenset({SpanKind.CLIENT, SpanKind.PRODUCER})
_URLS = ("url.full", "http.url")
_HOSTS = ("server.address", "net.peer.name", "http.host", "network.peer.address", "net.peer.ip")
"""Attributes that name the called host: the requested address first, then the resolved one."""
_PORTS = ("server.port", "net.peer.port", "network.peer.port")
_OWN_HOSTS = ("server.address", "http.host", "net.host.name")
_OWN_PORTS = ("server.port", "net.host.port")
"""Attributes with a server span's own port. Its ``peer`` attributes describe the caller."""
_SYSTEMS = ("db.system.name", "db.system", "messaging.system")
_HTTP_STATUS = ("http.response.status_code", "http.status_code")
_RPC_STATUS = (
    *("rpc.response.status_code", "rpc.grpc.status_code", "rpc.jsonrpc.error_code"),
    "rpc.connect_rpc.error_code",
)
_OUTCOMES = frozenset(
    [
        *(*_HTTP_STATUS, *_RPC_STATUS),
        *("rpc.system.name", "rpc.system", "db.response.status_code", "error.type"),
    ]
)
_NAMES = ("service.peer.name", "peer.service")
_PEERS = frozenset((*_URLS, *_HOSTS, *_PORTS, *_SYSTEMS, *_NAMES, "rpc.service", "rpc.method"))
_OWN = frozenset((*_OWN_HOSTS, *_OWN_PORTS))
_CLIENT_ATTRIBUTES, _SERVER_ATTRIBUTES = _OUTCOMES | _PEERS, _OUTCOMES | _OWN


AttributePairs = tuple[tuple[str, str], ...]
"""Pairs of attribute name and text value."""


def span_of(service: str, row: OtlpSpan) -> list[Record]:
    """Convert one OTLP span to a record.

    Raises:
        Unusable: The span has no service, no valid times or no valid IDs.
    """
    lasted_ns = row.end_time_unix_nano - row.start_time_unix_nano
    if not service or not row.start_time_unix_nano or lasted_ns < 0:
        raise Unusable("a span has no service or start time, or ends before it starts")
    if len(row.trace_id) != 16 or len(row.span_id) != 8 or len(row.parent_span_id) not in (0, 8):
        raise Unusable("a span needs a trace ID of 16 bytes and span IDs of 8 bytes")
    kind = _KINDS.get(row.kind, SpanKind.UNKNOWN)
    wanted = _CLIENT_ATTRIBUTES if kind in _CALLERS else _SERVER_ATTRIBUTES
    attribute_pairs = tuple(
        (pair.key, text_of(pair.value)[:MAX_NAME])
        for pair in row.attributes[:MAX_SPAN_ATTRIBUTES]
        if pair.key in wanted
    )
    peer, names = _peer_of(attribute_pairs) if kind in _CALLERS else ("", ())
    span = TraceSpan(
        seconds_of(row.start_time_unix_nano),
        service,
        row.name[:MAX_NAME],
        row.trace_id.hex(),
        row.span_id.hex(),
        row.parent_span_id.hex(),
        lasted_ns / 1e6,
        row.status.code == trace_pb2.Status.STATUS_CODE_ERROR
        and not (kind in _CALLERS and is_client_error_message(row.status.message)),
        kind=kind,
        peer=peer,
        peer_names=names,
        failed=_failed(attribute_pairs),
        reached=_server_address(attribute_pairs) if kind is SpanKind.SERVER else "",
    )
    return [span]


# Most spans repeat a few attribute combinations, so the results are cached.
@lru_cache(maxsize=CACHE_SIZE)
def _failed(attribute_pairs: AttributePairs) -> bool | None:
    """Return whether a span's status attributes show a failure, or None if they give no outcome.

    HTTP status 0, which browsers report, is ignored.
    """
    attributes = {
        key.replace(".", "_"): value
        for key, value in attribute_pairs
        if key in _OUTCOMES and not (key in _HTTP_STATUS and value == "0")
    }
    return failed(attributes)


@lru_cache(maxsize=CACHE_SIZE)
def _peer_of(attribute_pairs: AttributePairs) -> tuple[str, tuple[str, ...]]:
    """Return the peer of a client span as ``host:port``, and all other names given for it."""
    attributes = dict(attribute_pairs)
    addresses = [attributes[key] for key in _HOSTS if attributes.get(key)]
    found = [_host_and_port(it) for it in addresses if "://" not in it]
    found += [_of_url(attributes[key]) for key in _URLS if attributes.get(key)]
    hosts = [host for host, _ in found if host]
    ports = [attributes[key] for key in _PORTS if attributes.get(key)] + [
        port for _, port in found if port
    ]
    host = hosts[0] if hosts else ""
    peer = f"{host}:{ports[0]}" if host and ports else host
    rpc_service = (
        attributes.get("rpc.service", "") or attributes.get("rpc.method", "").rpartition("/")[0]
    )
    rpc = rpc_service.rpartition(".")[2]
    registered = [_registered(it) for it in addresses if "://" in it]
    called, systems = ([attributes.get(key, "") for key in keys] for keys in (_NAMES, _SYSTEMS))
    names = [*called, *hosts[1:], *registered, rpc, *systems]
    return peer, tuple(name for name in dict.fromkeys(names) if name and name != host)


@lru_cache(maxsize=CACHE_SIZE)
def _server_address(attribute_pairs: AttributePairs) -> str:
    """Return the address at which a server span was called: ``host:port``, or only the host."""
    attributes = dict(attribute_pairs)
    found = [_host_and_port(attributes[key]) for key in _OWN_HOSTS if attributes.get(key)]
    ports = [attributes[key] for key in _OWN_PORTS if attributes.get(key)] + [
        it for _, it in found if it
    ]
    host = found[0][0] if found else ""
    return f"{host}:{ports[0]}" if host and ports else host


def _registered(target: str) -> str:
    """Return the service in a Dubbo or gRPC registry URL.

    An example is ``zookeeper://10.0.0.9:2181/com.shop.Payments:1.0.0``.
    """
    return target.partition("://")[2].partition("/")[2].partition(":")[0].rpartition(".")[2]


def _host_and_port(text: str) -> tuple[str, str]:
    """Split ``payments:80`` into host and port. An IPv6 address is not split."""
    host, _, port = text.partition(":")
    return (host, port) if text.count(":") == 1 else (text, "")


def _of_url(text: str) -> tuple[str, str]:
    """Return a URL's host and port without credentials, or empty strings if the URL is invalid."""
    try:
        url = urlsplit(text)
        return url.hostname or "", str(url.port or "")
    except ValueError:
        return "", ""
