"""Tracks which nodes were recently disconnected and what they did meanwhile. No I/O."""

from collections.abc import Iterable, Iterator, Mapping

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.check_findings import active_findings
from engine.core.quantities import format_time_span
from engine.core.types import ActedWhilePartitioned, AuthorId
from engine.observe.checks.network.catalogue import HOST_DOWN, HOST_ISOLATED
from engine.observe.fleet.finding_refs import finding_digest
from engine.observe.fleet.manifest import Manifest
from engine.outputs.notify.engine_status import UnreachableNode
from engine.outputs.summary.findings import ledger_findings
from engine.server.nodes.join_protocol import FRESH_MS
from engine.server.nodes.permits import PARTITION_AFTER_MS

SILENT_MS = 60_000
"""Silence after which a node is reported. A reboot or a network restart takes less."""
INCIDENT_DELAY_MS = 45_000
"""How much longer the agents get to open the incident of a host that they have found to be down."""
NOTICE_TTL_MS = 600_000
"""How long the notice about a reconnected node is shown."""


def unexplained(
    silent: Iterable[UnreachableNode], state_machine: IncidentStateMachine, now_ms: int
) -> tuple[UnreachableNode, ...]:
    """Return the silent nodes that no incident reports as down, and for which none is about to open."""
    if not (nodes := tuple(silent)):
        return ()
    active = active_findings(state_machine)
    recorded = (
        it for each in state_machine.open_incidents for it in ledger_findings(each, state_machine)
    )
    cited, agreed = [it for it in recorded if finding_digest(it) in active], active.values()

    def is_reported(node: UnreachableNode) -> bool:
        is_recent = now_ms - node.since_ms < SILENT_MS + INCIDENT_DELAY_MS
        return any(
            it.check == HOST_ISOLATED.id or (it.check, it.object.node) == (HOST_DOWN.id, node.node)
            for it in (agreed if is_recent else cited)
        )

    return tuple(it for it in nodes if not is_reported(it))


class NodeAbsenceTracker:
    """The last contact with each node, and the actions it reported after reconnecting."""

    def __init__(self) -> None:
        self._last_seen_ms: dict[AuthorId, int] = {}
        self._back: dict[AuthorId, tuple[int, int]] = {}
        """For each node, when it reconnected and how long it was disconnected."""
        self._did: dict[AuthorId, list[ActedWhilePartitioned]] = {}

    def record_contact(self, node_id: AuthorId, now_ms: int) -> None:
        """Record that a message has arrived from the given node."""
        away_ms = now_ms - self._last_seen_ms.get(node_id, now_ms)
        self._last_seen_ms[node_id] = now_ms
        if away_ms > PARTITION_AFTER_MS:
            self._back[node_id] = now_ms, away_ms

    def silent(
        self, fleet: Manifest, node_names: Mapping[AuthorId, str], now_ms: int
    ) -> Iterator[UnreachableNode]:
        """Yield the nodes that run monitored services and have sent nothing for over a minute.

        The caller passes a mapping from each node's author ID to its name in the fleet.
        """
        for author, node in node_names.items():
            services = tuple(str(it.name) for it in fleet.service if node and it.node == node)
            since_ms = self._last_seen_ms.setdefault(author, now_ms)
            if services and now_ms - since_ms > SILENT_MS:
                yield UnreachableNode(node, since_ms, services)

    def acted(self, node_id: AuthorId, action: ActedWhilePartitioned) -> None:
        """Record an action that a node took while it was disconnected."""
        # A node repeats its report, and the outcome of an action may become known later.
        others = [
            it
            for it in self._did.get(node_id, ())
            if (it.service, it.at_ms) != (action.service, action.at_ms)
        ]
        self._did[node_id] = sorted([*others, action], key=lambda it: it.at_ms)[-8:]

    def notices(self, now_ms: int) -> Iterator[str]:
        """Yield one notice for each node that has recently reconnected."""
        for node_id, (back_ms, away_ms) in self._back.items():
            if now_ms - back_ms > NOTICE_TTL_MS:
                continue
            since_ms = back_ms - away_ms - FRESH_MS  # Actions are timed by the node's clock.
            actions = [it for it in self._did.get(node_id, ()) if it.at_ms >= since_ms]
            did = ", ".join(f"{it.repair} {it.service} ({it.outcome})" for it in actions)
            # A missing report does not prove that no action was taken: it needs a quorum and may be
            # delayed.
            what = f"; while disconnected, it used a permit: {did}" if did else ""
            yield f"{node_id} is reachable again after {format_time_span(away_ms)}{what}"
