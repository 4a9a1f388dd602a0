"""The message types of the stream between the engine and UI clients, and their JSON form. No I/O.

The protocol ``controlroom.v1`` has two encodings. In ``controlroom.v1.bin``, the server's states,
events, status and replies are binary frames (``engine.stream.binary``). In ``controlroom.v1.json``,
every message is JSON text.

The server sends ``Hello``, and the client answers with ``StartStream``. It then gets a ``StateSnapshot``
followed by ``Delta`` messages. Each delta names its base sequence number, so a client detects a
missed one and sends ``Resync``. A ``SignedCommand`` is the client's only way to change anything. It
carries bytes signed by an operator, which the server relays and cannot forge.

docs/reference/stream.md is the specification for writing a client in another language.
"""

from enum import StrEnum

import msgspec
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.io.bounded_json import gc_paused
from engine.core.types import TraceEvent
from engine.stream.state import (
    AgentRow,
    ChangeRow,
    DeployRow,
    DrillRow,
    ExternalRow,
    GapRow,
    HostRow,
    IncidentRow,
    LedgerRow,
    LinkRow,
    MapRow,
    MuteRow,
    MuteTargetRow,
    NodeRow,
    QuestionRow,
    ScreenState,
    ServiceRow,
    SiteRow,
    SloRow,
    SourceRow,
    SwarmRow,
    TimelineEntry,
    TrendRow,
    WarningRow,
    WorkRow,
)

BINARY = "controlroom.v1.bin"
"""Name of the binary WebSocket subprotocol, which clients should prefer."""
JSON = "controlroom.v1.json"
"""Name of the human-readable JSON subprotocol. An incompatible change needs a new version number."""
RATE_CLASSES = (60, 20, 5, 1)
"""The available update rates per second. Each costs one encoding, however many clients use it."""
DEFAULT_HZ = 20
MAX_UPSTREAM_BYTES = 1 << 16
"""Maximum size of a client message. A signed plan approval takes a few hundred bytes."""
MAX_DOWNSTREAM_BYTES = 1 << 22
"""Maximum size of a server message: many times a snapshot with 200 timeline rows and 50 batches."""
MAX_COMMAND_BYTES = 1 << 14
"""Maximum size of the signed submission in a ``SignedCommand``."""
ABOUT_REQUEST = "wish"
"""Value of ``SignedCommand.about`` for a signed request to the engine. The reply's ``reason`` is the answer."""
ABOUT_NODE_REQUEST = "place"
"""Marks a node's request to join or to fetch its configuration."""
ABOUT_NODE_QUERY = "node-query"
"""Marks a node's poll for queries, its answer to one, or its own question to the engine."""
ABOUT_QUERY = "reading"
"""Value of ``SignedCommand.about`` for a read-only query, which may be slow. ``reason`` is its output."""
MAX_QUERY_BYTES = 1 << 11
"""Maximum size of the query in a ``QueryRequest``."""
MAX_ANSWER_BYTES = 1 << 20
"""Maximum size of the result in a ``QueryAnswer``."""
MAX_PENDING_QUERIES = 8
"""Maximum number of unanswered queries per client."""
QUERIES_PER_SECOND = 10.0
QUERY_BURST = 40.0
MAX_NAME = 128
"""Maximum length in characters of a command's ID, key and digest."""


class StreamMessage(msgspec.Struct, frozen=True, tag_field="op", omit_defaults=True):
    """Base class of stream messages. The field ``op`` gives the type. Readers ignore unknown fields."""


# --- from the server ---------------------------------------------------------------------------


class Hello(StreamMessage, frozen=True, tag="hello"):
    """The server's first message, which describes the protocol's options and limits."""

    protocol: str
    epoch: int
    """Identifier of this engine start. If it changes, the client must discard its state."""
    hz: tuple[int, ...] = RATE_CLASSES
    """The available update rates, from which ``StartStream`` selects one."""
    lanes: tuple[str, ...] = ()
    """The available event lanes, to which ``StartStream`` can subscribe."""
    scope: str = ""
    """The scope of the client's token: viewer, operator or admin."""
    limits: dict[str, int] = {}
    """Server limits: ``message`` and ``command`` sizes in bytes, kept states (``ring``) and ``events``."""
    columns: dict[str, tuple[str, ...]] = {}
    """The ordered column names of each row type, which the binary encoding omits."""
    cluster_epoch: int = 0
    """The cluster epoch for which commands must currently be signed."""
    queries: tuple[str, ...] = ()
    """The kinds of query that the server answers."""


class StateSnapshot(StreamMessage, frozen=True, tag="snapshot"):
    """A message with the complete UI state, and that state's sequence number ``seq``."""

    epoch: int
    seq: int
    state: ScreenState
    gap: bool = False
    """Whether updates were skipped before this snapshot because the client was too slow."""
    skipped: int = 0
    """Number of skipped updates."""


class TimelineGrowth(msgspec.Struct, frozen=True, omit_defaults=True):
    """A change to the timeline: remove the ``drop`` oldest entries, then add those in ``append``."""

    drop: int = 0
    append: tuple[TimelineEntry, ...] = ()


class LedgerGrowth(msgspec.Struct, frozen=True, omit_defaults=True):
    """A change to the ledger list: remove the ``drop`` oldest rows, then add those in ``append``."""

    drop: int = 0
    append: tuple[LedgerRow, ...] = ()


class StateChanges(msgspec.Struct, frozen=True, omit_defaults=True):
    """The differences between two states. An absent section is unchanged."""

    at_ms: int
    swarm: SwarmRow | msgspec.UnsetType | None = msgspec.UNSET
    slo: SloRow | msgspec.UnsetType | None = msgspec.UNSET
    drill: DrillRow | msgspec.UnsetType | None = msgspec.UNSET
    incident: IncidentRow | msgspec.UnsetType | None = msgspec.UNSET
    services: dict[str, ServiceRow] = {}
    links: dict[str, LinkRow] = {}
    agents: dict[str, AgentRow] = {}
    gone_services: tuple[str, ...] = ()
    gone_links: tuple[str, ...] = ()
    gone_agents: tuple[str, ...] = ()
    deploys: dict[str, DeployRow] = {}
    gone_deploys: tuple[str, ...] = ()
    timeline: TimelineGrowth = TimelineGrowth()
    ledger: LedgerGrowth = LedgerGrowth()
    notices: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    sources: dict[str, SourceRow] = {}
    gone_sources: tuple[str, ...] = ()
    questions: dict[str, QuestionRow] = {}
    gone_questions: tuple[str, ...] = ()
    beside: dict[str, IncidentRow] = {}
    gone_beside: tuple[str, ...] = ()
    nodes: dict[str, NodeRow] = {}
    gone_nodes: tuple[str, ...] = ()
    warnings: dict[str, WarningRow] = {}
    gone_warnings: tuple[str, ...] = ()
    changes: dict[str, ChangeRow] = {}
    gone_changes: tuple[str, ...] = ()
    trends: dict[str, TrendRow] = {}
    gone_trends: tuple[str, ...] = ()
    hosts: dict[str, HostRow] = {}
    gone_hosts: tuple[str, ...] = ()
    gaps: dict[str, GapRow] = {}
    gone_gaps: tuple[str, ...] = ()
    mutes: dict[str, MuteRow] = {}
    gone_mutes: tuple[str, ...] = ()
    mute_targets: dict[str, MuteTargetRow] = {}
    gone_mute_targets: tuple[str, ...] = ()
    map: MapRow | msgspec.UnsetType | None = msgspec.UNSET
    sites: dict[str, SiteRow] = {}
    gone_sites: tuple[str, ...] = ()
    externals: dict[str, ExternalRow] = {}
    gone_externals: tuple[str, ...] = ()
    work: dict[str, WorkRow] = {}
    gone_work: tuple[str, ...] = ()

    @property
    def only_time(self) -> bool:
        """Whether only the timestamp has changed."""
        return self == StateChanges(at_ms=self.at_ms)


class Delta(StreamMessage, frozen=True, tag="delta"):
    """The changes from the state numbered ``base`` to the state numbered ``seq``."""

    epoch: int
    base: int
    seq: int
    changes: StateChanges


class CommandReply(StreamMessage, frozen=True, tag="reply"):
    """The reply to a ``SignedCommand``: whether it was accepted for submission and, if not, the reason."""

    id: str
    accepted: bool
    reason: str = ""


class Lane(StrEnum):
    """The event channels that a client can subscribe to. Any lost events are reported to the client."""

    TIMELINE = "timeline"
    LEDGER = "ledger"
    TRACE = "trace"


LANES = tuple(Lane)


class LaneEvent(msgspec.Struct, frozen=True, omit_defaults=True):
    """One timeline, ledger or trace event.

    ``lane`` says which of the three it is, and the field of that name holds the content.
    """

    lane: Lane
    incident: str = ""
    """The incident's key, for timeline events."""
    timeline: TimelineEntry | None = None
    ledger: LedgerRow | None = None
    trace: TraceEvent | None = None


class LaneEventBatch(StreamMessage, frozen=True, tag="events"):
    """A message with the events to which a client subscribed.

    The fields ``after`` (exclusive) and ``upto`` (inclusive) give the range of sequence numbers
    that it covers.
    """

    epoch: int
    after: int
    upto: int
    events: tuple[LaneEvent, ...]
    """The events in order. Only the events of unsubscribed lanes are omitted."""


class EventsLost(StreamMessage, frozen=True, tag="events_lost"):
    """Notice that the server no longer has the events numbered ``first`` to ``last``."""

    first: int
    last: int


class RateStatus(StreamMessage, frozen=True, tag="status"):
    """Notice that the server has changed this client's update rate."""

    hz: int
    """The client's new number of updates per second."""
    reason: str = ""


class QueryAnswer(StreamMessage, frozen=True, tag="answer"):
    """The answer to a ``QueryRequest``. It is a text frame in both encodings."""

    id: int
    result: msgspec.Raw = msgspec.Raw(b"null")
    """The result as JSON. Its type depends on the query (see ``engine.stream.queries``)."""
    error: str = ""
    """Why the query has no result, in words for the user."""


ServerMessage = (
    Hello
    | StateSnapshot
    | Delta
    | LaneEventBatch
    | EventsLost
    | RateStatus
    | CommandReply
    | QueryAnswer
)


# --- from the client ------------------------------------------------------------------------------


class ResumePosition(msgspec.Struct, frozen=True):
    """The position from which a reconnecting client wants to continue."""

    epoch: int
    seq: int = 0
    """Sequence number of the last state that the client applied, or 0 if it has none."""
    eseq: int = 0
    """Sequence number of the last event that the client received."""


class StartStream(StreamMessage, frozen=True, tag="start"):
    """The client's subscription request, which asks for a snapshot or resumes an earlier position."""

    hz: int = DEFAULT_HZ
    """The requested maximum number of updates per second."""
    lanes: tuple[Lane, ...] = ()
    resume: ResumePosition | None = None
    """The position to resume from. If None, the client gets only future events."""


class Ack(StreamMessage, frozen=True, tag="ack"):
    """The client's report, sent once a second, of the state and event that it has actually processed."""

    seq: int
    eseq: int = 0
    lag_ms: int = 0


class Resync(StreamMessage, frozen=True, tag="resync"):
    """The client's request for a new snapshot after it has missed an update."""


class SignedCommand(StreamMessage, frozen=True, tag="command"):
    """An operator's signed submission, which the server relays unchanged."""

    id: str
    """The operation's ``command`` ID, by which the client matches the reply."""
    payload: bytes
    """The encoded ``Signed`` submission, deployment command or drill command."""
    key: str = ""
    """Idempotency key. Commands with the same key run once and get the same reply."""
    seen: str = ""
    """Hexadecimal digest of the plan that the operator saw, if the command concerns a plan."""
    about: str = ""
    """The kind of payload. Empty for a submission to the consensus log.

    It is ``deploy`` for a signed ``DeployCommand``, ``drill`` for a ``DrillCommand``, and ``wish`` or
    ``reading`` for a CLI request to the engine.
    """


class QueryRequest(StreamMessage, frozen=True, tag="query"):
    """A read-only query, which any subscribed client may send."""

    id: int
    """A number of the client's choice, which the ``QueryAnswer`` repeats."""
    query: msgspec.Raw
    """A query of ``engine.stream.queries`` as JSON. An unknown one gets an answer with an error."""


ClientMessage = StartStream | Resync | Ack | SignedCommand | QueryRequest

_encoder = msgspec.json.Encoder()
_from_server = msgspec.json.Decoder(ServerMessage)
_from_client = msgspec.json.Decoder(ClientMessage)


class _ServiceManager(msgspec.Struct):
    managed_by: str | None = None


class _ServiceManagers(msgspec.Struct):
    services: dict[str, _ServiceManager] = {}


class _ManagersInMessage(msgspec.Struct):
    """The column ``managed_by`` of a snapshot or a delta, which ``ServiceRow`` does not decode."""

    state: _ServiceManagers | None = None
    changes: _ServiceManagers | None = None


def with_json_services[Part: (ScreenState, StateChanges)](part: Part) -> Part:
    """Return ``part`` for JSON, whose key ``managed_by`` is ``mended_by`` in stored and binary rows."""
    if not part.services:
        return part
    services = msgspec.to_builtins(part.services)
    for row in services.values():
        row["managed_by"] = row.pop("mended_by")
    return replace(part, services=services)


def _with_managers[Part: (ScreenState, StateChanges)](part: Part, data: bytes | str) -> Part:
    """Return the decoded ``part`` of the JSON message ``data`` with each service's ``managed_by``."""
    if not part.services:
        return part
    message = msgspec.json.decode(data, type=_ManagersInMessage)
    managers = (message.state or message.changes or _ServiceManagers()).services
    services = dict(part.services)
    for name in services.keys() & managers.keys():
        services[name] = replace(services[name], managed_by=managers[name].managed_by)
    return replace(part, services=services)


def encode_message(message: ServerMessage | ClientMessage) -> bytes:
    """Encode a message as JSON. All numbers in it must be finite."""
    if isinstance(message, StateSnapshot):
        message = replace(message, state=with_json_services(message.state))
    elif isinstance(message, Delta):
        message = replace(message, changes=with_json_services(message.changes))
    return _encoder.encode(message)


def decode_from_server(data: bytes | str) -> ServerMessage:
    """Decode a JSON message from the server.

    Raises:
        Malformed: The data is not JSON, does not match a message type or is too long.
    """
    if len(data) > MAX_DOWNSTREAM_BYTES:
        raise Malformed(f"the message has {len(data)} bytes; the limit is {MAX_DOWNSTREAM_BYTES}")
    try:
        with gc_paused():
            message: ServerMessage = _from_server.decode(data)
            if isinstance(message, StateSnapshot):
                message = replace(message, state=_with_managers(message.state, data))
            elif isinstance(message, Delta):
                message = replace(message, changes=_with_managers(message.changes, data))
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise Malformed(f"invalid controlroom.v1 message: {error}") from None
    return message


def decode_from_client(data: bytes | str) -> ClientMessage:
    """Decode a JSON message from a client.

    Raises:
        Malformed: The data is not JSON, does not match a message type or is too long.
    """
    if len(data) > MAX_UPSTREAM_BYTES:
        raise Malformed(f"the message has {len(data)} bytes; the limit is {MAX_UPSTREAM_BYTES}")
    try:
        message: ClientMessage = _from_client.decode(data)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise Malformed(f"invalid controlroom.v1 message: {error}") from None
    if isinstance(message, SignedCommand) and len(message.payload) > MAX_COMMAND_BYTES:
        raise Malformed(
            f"the command has {len(message.payload)} bytes; the limit is {MAX_COMMAND_BYTES}"
        )
    if isinstance(message, QueryRequest) and not 0 <= message.id < 1 << 53:
        raise Malformed("the id of a query must be between 0 and 2^53 - 1")
    if (
        isinstance(message, SignedCommand)
        and max(map(len, (message.id, message.key, message.seen, message.about))) > MAX_NAME
    ):
        raise Malformed(
            f"id, key, seen and about of a command have at most {MAX_NAME} characters each"
        )
    return message
