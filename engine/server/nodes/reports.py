"""The signed telemetry reports that nodes send, and how receivers validate them. No I/O.

A node's report is accepted only for the services on that node. Its clock need not be synchronised,
because each receiver converts the times to its own clock.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import takewhile
from typing import Annotated

import msgspec

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import MAX_FRAME_BYTES, Malformed, decode, encode
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AuthorId, ChangeObserved, Digest, Signed
from engine.observe.changes.model import MAX_REPORTED_CHANGES, MAX_UNREADABLE, ChangeReport
from engine.observe.checks.model import MAX_FINDINGS, MAX_ROUTES, MAX_WORK, CheckReport
from engine.observe.checks.reachability import MAX_PROBES
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    AlertObservation,
    ChangesObservation,
    ChecksObservation,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    RelayMarker,
    ServiceMetricsObservation,
    StatusObservation,
    UsageObservation,
)
from engine.observe.topology.builder import MAX_SITES
from engine.observe.topology.nodes import on_node

ENGINE = AuthorId("engine")
"""The author ID under which the engine signs reports about its own host, which is not a node."""
KINDS: tuple[type[Observation], ...] = (
    LinkObservation,
    ServiceMetricsObservation,
    HealthObservation,
    StatusObservation,
    LogObservation,
    AlertObservation,
    UsageObservation,
    RelayMarker,
    ChecksObservation,
    ChangesObservation,
)
"""The observation types, indexed by their number on the wire. Only append to this tuple."""
STATUS_WITH_REPLICAS = 127
"""The number of a frame that replaces the status before it, and adds the states of the replicas.

Nodes are upgraded before the engine, and an older engine rejects a status with that field.
"""
STATUS_WITH_HEALTH = 126
"""The number of a further such frame, which also has the health of containers."""
STATUS_WITH_RESTARTS = 125
"""The number of a further such frame, which also says whether a restart stops a service first."""
_FULLER_STATUSES = (STATUS_WITH_REPLICAS, STATUS_WITH_HEALTH, STATUS_WITH_RESTARTS)
MAX_REPORT_ITEMS = 4_096
"""Maximum number of observations, of samples, and of spans in one report."""
JUMP_MS = 2_000
"""If a node's clock offset grows by more than this, its clock is assumed to have been set."""
_NUMBER: dict[type[Observation], int] = {kind: number for number, kind in enumerate(KINDS)}
_readers: tuple[Callable[[bytes], Observation], ...] = tuple(
    msgspec.msgpack.Decoder(kind).decode for kind in KINDS
)


class NodeTelemetryReport(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The telemetry that a node has collected since its last report."""

    cluster: Digest
    author: AuthorId
    reported_ms: int = msgspec.field(name="said_ms")
    """The time of the report by the node's clock. It increases strictly."""
    seen: Annotated[tuple[tuple[int, bytes], ...], msgspec.Meta(max_length=MAX_REPORT_ITEMS)] = ()
    points: Annotated[tuple[MetricPoint, ...], msgspec.Meta(max_length=MAX_REPORT_ITEMS)] = ()
    spans: Annotated[tuple[TraceSpan, ...], msgspec.Meta(max_length=MAX_REPORT_ITEMS)] = ()
    dropped: int = 0
    """Number of items dropped because of overflow since the node started."""


def encode_observations(seen: Iterable[Observation]) -> tuple[tuple[int, bytes], ...]:
    """Encode observations for a report, leaving out types that are only of local use."""
    return tuple(frame for it in seen if type(it) in _NUMBER for frame in _frames(it))


def _frames(seen: Observation) -> Iterator[tuple[int, bytes]]:
    if not isinstance(seen, StatusObservation):
        yield _NUMBER[type(seen)], encode(seen)
        return
    plain = msgspec.msgpack.decode(encode(seen))
    services = plain["status"]["services"]
    stops_first = [service.pop("stops_first") for service in services]
    with_health = msgspec.msgpack.encode(plain)
    health = [(it["life"] or {}).pop("health", "") for it in services]
    with_replicas = msgspec.msgpack.encode(plain)
    replicas = [it.pop("replicas") for it in services]
    yield _NUMBER[StatusObservation], msgspec.msgpack.encode(plain)
    if any(replicas):
        yield STATUS_WITH_REPLICAS, with_replicas
    if any(health):
        yield STATUS_WITH_HEALTH, with_health
    if any(stops_first):
        yield STATUS_WITH_RESTARTS, encode(seen)


def signed_report(report: NodeTelemetryReport, signer: Signer) -> bytes:
    """Sign a node's telemetry report, and return it as an encoded message."""
    payload = encode(report)
    return encode(Signed(payload, signer.sign(Domain.REPORT, payload)))


def read_report(raw: bytes, epoch_config: Genesis, verifier: Verifier) -> NodeTelemetryReport:
    """Decode a telemetry report, and check that a node of this cluster has signed it.

    Raises:
        Malformed: The report is invalid. The message gives the reason.
    """
    if len(raw) > MAX_FRAME_BYTES:
        raise Malformed(f"the report is too large: {len(raw)} bytes")
    signed = decode(raw, Signed)
    try:
        report = msgspec.msgpack.decode(signed.payload, type=NodeTelemetryReport)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
        raise Malformed(f"invalid report: {error}") from None
    post = amendments_of(epoch_config).posts.get(report.author)
    if post is None or report.cluster != epoch_config.cluster:
        raise Malformed(f"{report.author[:64]!r} is not a node of this cluster")
    if not verifier.verify(post.public_key, Domain.REPORT, signed.payload, signed.signature):
        raise Malformed("the signature is invalid")
    return report


class NodeClockOffsets:
    """Estimates how far each node's clock is behind the receiver's, and rejects replayed reports."""

    def __init__(self) -> None:
        self._behind: dict[AuthorId, int] = {}
        self._reported_ms: dict[AuthorId, int] = {}

    def is_new(self, report: NodeTelemetryReport) -> bool:
        """Check whether ``report`` is later than its author's previous one, and record its time if so."""
        if report.reported_ms <= self._reported_ms.get(report.author, 0):
            return False
        self._reported_ms[report.author] = report.reported_ms
        return True

    def behind_ms(self, report: NodeTelemetryReport, now_ms: int) -> int:
        """Return the milliseconds to add to the times in a node's ``report`` to match the local clock.

        ``now_ms`` is when the report arrived. The smallest observed clock difference is the best
        estimate, because network delay only adds to it.
        """
        behind = now_ms - report.reported_ms
        known = self._behind.get(report.author, behind)
        if behind < known or behind > known + JUMP_MS:
            known = behind
        self._behind[report.author] = known
        return known


def unpack_report(
    report: NodeTelemetryReport, epoch_config: Genesis, fleet: Manifest, behind_ms: int
) -> tuple[list[Observation], list[MetricPoint | TraceSpan]]:
    """Return the observations, metric samples and spans in a node's report, converted to the local clock.

    Data about services that run on other nodes is dropped.

    Raises:
        Malformed: An observation cannot be decoded.
    """
    node = amendments_of(epoch_config).nodes.get(report.author, "")
    is_known = node or report.author == ENGINE
    here = set(fleet.services_on(node) if is_known else ())
    reported = list(_observations(report.seen))
    # Clamp future times, which would make all other sources' data look out of date.
    seen = [
        moved
        for it in reported
        if (moved := _if_local(it, here, min(it.at_ms, report.reported_ms) + behind_ms)) is not None
    ]
    seen += [
        _checks_of_node(it, node, here, min(it.at_ms, report.reported_ms) + behind_ms)
        for it in reported
        if is_known and isinstance(it, ChecksObservation)
    ]
    seen += [
        ChangesObservation(
            min(it.at_ms, report.reported_ms) + behind_ms, _changes_of_node(it.report, node, here)
        )
        for it in reported
        if is_known and isinstance(it, ChangesObservation)
    ]
    # A caller's data about a remote callee reaches all agents from one source, so mark it as
    # relayed.
    seen += [
        RelayMarker(it.at_ms, it.caller, it.callee)
        for it in seen
        if isinstance(it, LinkObservation) and it.callee not in here
    ]
    if report.author == ENGINE:
        # This mark names no service. Without it, the engine's metrics and spans would count as
        # first-hand even if they were sent with the shared token.
        seen += [
            RelayMarker(min(it.at_ms, report.reported_ms) + behind_ms, "", "")
            for it in reported
            if isinstance(it, RelayMarker) and not it.callee
        ]
    records: tuple[MetricPoint | TraceSpan, ...] = (*report.points, *report.spans)
    return seen, [*_records(records, here, report.reported_ms / 1_000, behind_ms / 1_000)]


def statuses_in(report: NodeTelemetryReport) -> list[StatusObservation]:
    """Return the service states in ``report``, including those of services that belong to other nodes.

    Raises:
        Malformed: one of them cannot be read.
    """
    frames = [frame for frame in report.seen if frame[0] == _NUMBER[StatusObservation]]
    return [it for it in _observations(frames) if isinstance(it, StatusObservation)]


def without_moved(seen: Observation, fleet: Manifest, node: str) -> Observation:
    """Return a node's observation without the status of services that are assigned to other nodes.

    The stopped old copy of a moved service would otherwise make the service look dead.
    """
    if not isinstance(seen, StatusObservation):
        return seen
    away = {it.name for it in fleet.service if it.node != node}
    if not away:
        return seen
    left = tuple(it for it in seen.status.services if it.name not in away)
    return StatusObservation(seen.at_ms, FleetStatus(left))


def _observations(frames: Sequence[tuple[int, bytes]]) -> Iterator[Observation]:
    for at, (number, data) in enumerate(frames):
        following = frames[at + 1 : at + 4] if number == _NUMBER[StatusObservation] else ()
        fuller = list(takewhile(lambda it: it[0] in _FULLER_STATUSES, following))
        if 0 <= number < len(KINDS):  # Skip types added by later releases.
            try:
                yield _readers[number](fuller[-1][1] if fuller else data)
            except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
                raise Malformed(f"invalid observation: {error}") from None


def _if_local(seen: Observation, here: set[str], at_ms: int) -> Observation | None:
    match seen:
        case StatusObservation():
            services = tuple(it for it in seen.status.services if it.name in here)
            return StatusObservation(at_ms, FleetStatus(services)) if services else None
        case LinkObservation() | RelayMarker():
            is_here = seen.callee in here or seen.caller in here
        case (
            ServiceMetricsObservation()
            | HealthObservation()
            | LogObservation()
            | AlertObservation()
            | UsageObservation()
        ):
            is_here = seen.service in here
        case _:
            is_here = False
    return msgspec.structs.replace(seen, at_ms=at_ms) if is_here else None


def _checks_of_node(
    seen: ChecksObservation, node: str, here: set[str], at_ms: int
) -> ChecksObservation:
    """Label a node's check results with the node's name, and convert their times to the local clock.

    Results about services that do not belong to the node are dropped.
    """
    report, shift_ms, own = seen.report, at_ms - seen.at_ms, {"", *here}
    findings = tuple(
        msgspec.structs.replace(it, since_ms=min(it.since_ms + shift_ms, at_ms))
        for it in report.findings[:MAX_FINDINGS]
        if it.service in own
    )
    return ChecksObservation(
        at_ms,
        CheckReport(
            at_ms=at_ms,
            findings=findings,
            collectors=tuple(it for it in report.collectors if it.service in own),
            traffic=tuple(it for it in report.traffic if it.service in here),
            node=node,
            routes=tuple(it for it in report.routes[:MAX_ROUTES] if it.service in here),
            usage=report.usage,
            failed=tuple(it for it in report.failed if it.service in here),
            sockets=tuple(it for it in report.sockets if it.service in here),
            system_map=report.system_map and on_node(report.system_map, node, here),
            sites=report.sites[:MAX_SITES],
            externals=report.externals[:MAX_SITES],
            work=tuple(
                msgspec.structs.replace(
                    it,
                    succeeded_ms=it.succeeded_ms and it.succeeded_ms + shift_ms,
                    next_ms=it.next_ms and it.next_ms + shift_ms,
                )
                for it in report.work[:MAX_WORK]
                if it.service in own
            ),
            servers=tuple(it for it in report.servers if it.proxy in here),
            roles=tuple(it for it in report.roles if it.service in here),
            delayed=tuple(it for it in report.delayed if it.service in here),
            walked_ms=report.walked_ms and report.walked_ms + shift_ms,
            paths=tuple(
                msgspec.structs.replace(it, callers=tuple(one for one in it.callers if one in here))
                for it in report.paths[:MAX_PROBES]
            ),
        ),
    )


def _changes_of_node(report: ChangeReport, node: str, here: set[str]) -> ChangeReport:
    """Label a node's change report with the node's name, and drop what concerns other services.

    Its times stay those of the node's clock, because a change's id depends on its time.
    """
    changes = tuple(
        msgspec.structs.replace(it, node=node, diff="")
        for it in report.changes[:MAX_REPORTED_CHANGES]
        if it.record.service in here and isinstance(it.record, ChangeObserved)
    )
    ids = {it.id for it in changes}
    return msgspec.structs.replace(
        report,
        changes=changes,
        readings=tuple(it for it in report.readings if it.change in ids and it.service in here),
        states=tuple(it for it in report.states if it.service in here),
        unreadable=report.unreadable[:MAX_UNREADABLE],
        limitations=report.limitations[:MAX_UNREADABLE],
        node=node,
    )


def _records(
    records: Iterable[MetricPoint | TraceSpan], here: set[str], reported_s: float, behind_s: float
) -> Iterator[MetricPoint | TraceSpan]:
    for it in records:
        if it.service in here:
            yield msgspec.structs.replace(it, t=min(it.t, reported_s) + behind_s)
