"""Receives the nodes' telemetry reports from the bus, in agents and in the engine."""

from collections.abc import Callable, Sequence

import structlog

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.interfaces import Bus
from engine.core.signing import Verifier
from engine.core.types import AuthorId
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import Observation, StatusObservation
from engine.observe.telemetry.source_register import SourceRegister, SourceTracker
from engine.outputs.notify.engine_status import UnreachableNode
from engine.server.nodes.absences import NodeAbsenceTracker
from engine.server.nodes.reports import (
    ENGINE,
    NodeClockOffsets,
    read_report,
    statuses_in,
    unpack_report,
)

REPORT_INTERVAL_MS = 1_000
"""A healthy node sends a report at this interval."""
log = structlog.get_logger()


class ReportIntake:
    """The receiver of nodes' telemetry reports.

    It verifies each report, and passes on only the data about services that run on the sending node.
    """

    def __init__(
        self,
        effective_policy: Callable[[], tuple[Genesis, Manifest]],
        verifier: Verifier,
        clock: Clock,
        see: Callable[[Observation], None],
        remember: Callable[[MetricPoint | TraceSpan], None],
        register: SourceRegister | None = None,
        listener: AuthorId = ENGINE,
    ) -> None:
        """Set up to receive nodes' telemetry in the agent or engine with the given ID.

        The given function returns the effective configuration, which determines which node may
        report on which services.
        """
        self._effective_policy = effective_policy
        self._verifier = verifier
        self._clock = clock
        self._see = see
        self._remember = remember
        self._register = register
        self._listener = listener
        self._sources: dict[AuthorId, SourceTracker] = {}
        self._dropped: dict[AuthorId, int] = {}
        self._clocks = NodeClockOffsets()
        self.absences = NodeAbsenceTracker()
        self.on_report: Callable[[AuthorId, Sequence[StatusObservation]], None] | None = None
        """Called for each valid report with its unfiltered service states."""
        self._refused = ""

    async def listen(self, bus: Bus) -> None:
        """Subscribe to the nodes' telemetry reports on ``bus``."""
        await bus.subscribe("seen.*", self._on_message)

    def await_all(self) -> None:
        """Register every node as an expected telemetry source, so that a silent node is noticed."""
        if self._register is None:
            return
        amendments = amendments_of(self._effective_policy()[0])
        # Skip the engine's own reporting key, which belongs to no node.
        for name in amendments.nodes.keys() & amendments.posts.keys() - self._sources.keys():
            self._sources[name] = self._register.add(f"place {name}", REPORT_INTERVAL_MS)

    def silent(self) -> tuple[UnreachableNode, ...]:
        """Return the nodes that have been silent for long enough to notify people."""
        epoch_config, fleet = self._effective_policy()
        amendments = amendments_of(epoch_config)
        node_names = {it: amendments.nodes.get(it, "") for it in amendments.posts}
        return tuple(self.absences.silent(fleet, node_names, self._clock.unix_ms()))

    def forget_all(self) -> None:
        """Forget which nodes are registered as telemetry sources. Call this after the register is reset."""
        self._sources.clear()

    def _on_message(self, _subject: str, payload: bytes) -> None:
        epoch_config, fleet = self._effective_policy()
        now_ms = self._clock.unix_ms()
        try:
            report = read_report(payload, epoch_config, self._verifier)
            if not self._clocks.is_new(report):
                return
            if report.author == ENGINE and self._listener not in amendments_of(epoch_config).nodes:
                return  # Processes on the engine's host observe it directly.
            behind_ms = self._clocks.behind_ms(report, now_ms)
            seen, records = unpack_report(report, epoch_config, fleet, behind_ms)
        except Malformed as error:
            if str(error) != self._refused:
                self._refused = str(error)
                log.warning("report_refused", why=self._refused)
            return
        for it in seen:
            self._see(it)
        for record in records:
            self._remember(record)
        self.absences.record_contact(report.author, now_ms)
        if self.on_report is not None:
            self.on_report(report.author, statuses_in(report))
        self.await_all()
        source = self._sources.get(report.author)
        if source is not None:
            source.spoke(now_ms, len(seen))
            lost = report.dropped - self._dropped.get(report.author, 0)
            self._dropped[report.author] = report.dropped
            if lost > 0:
                source.drop(now_ms, lost, "the node has more telemetry than its reports can hold")
