"""The engine's record of each node: last contact, version, freeze state and services. No I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress

import msgspec

from engine.consensus.clients import submission_in
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.consensus.cluster.node_status import FreezeStatus, NodeInfo, actuator_keys, node_name
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.types import AuthorId, EnrolledRole, ServiceName
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.outputs.notify.engine_status import EscalationAlarm, NotificationStage, OpenProblem
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.remediation.user_actions import UserAction
from engine.server.nodes.duplicates import DuplicateServiceDetector
from engine.server.nodes.permits import PARTITION_AFTER_MS
from engine.server.nodes.reports import ENGINE
from engine.stream.state import NodeRole, NodeRow

ROUND_TO_MS = 5_000
"""Contact times are rounded, so that rows rarely change."""
NOTIFY_AFTER_MS = 60_000
"""Time that an operator has to stop the old copy of a moved service before a notification is sent."""
DIFFERS_AFTER_MS = 5_000
"""Time after which a node's differing freeze state is reported. Connected nodes agree much sooner."""


class NodeRegistry:
    """The newest status of every node. Callers have checked the signatures."""

    def __init__(self, bootstrap_fleet: Manifest, version: str) -> None:
        """Start with the cluster's initial service list and the engine's software version."""
        self._bootstrap_fleet = self._fleet = bootstrap_fleet
        self._version = version
        self._epochs = 0
        self._posts: dict[AuthorId, EnrolledRole] = {}
        self._node_by_author: Mapping[AuthorId, str] = {}
        self._actuators: Collection[AuthorId] = ()
        self._contact_ms: dict[AuthorId, int] = {}
        self._freezes: dict[AuthorId, tuple[FreezeStatus, int]] = {}
        self._infos: dict[AuthorId, NodeInfo] = {}
        self._bindings: dict[str, Mapping[str, Binding]] = {}
        """Resource bindings by node. The empty name is the engine's host."""
        self._agreed_ms: dict[str, int] = {}
        self._duplicates = DuplicateServiceDetector(bootstrap_fleet)

    def follow(self, epoch_configs: Sequence[Genesis]) -> None:
        """Update the known nodes from the cluster configurations, and forget nodes that were removed."""
        if epoch_configs[-1].epoch < self._epochs:
            return
        for epoch_config in (it for it in epoch_configs if it.epoch >= self._epochs):
            amendments = amendments_of(epoch_config)
            self._fleet = amendments.fleet_in(self._bootstrap_fleet)
            self._duplicates.follow(self._fleet)
            self._posts = {name: it.post for name, it in amendments.posts.items() if name != ENGINE}
            self._node_by_author = amendments.nodes
            self._actuators = actuator_keys(epoch_config).keys()
            for gone in self._contact_ms.keys() - self._posts.keys() - {ACTUATOR}:
                for known in (self._contact_ms, self._freezes, self._infos):
                    known.pop(gone, None)
                self._bindings.pop(gone, None)
                self._agreed_ms.pop(gone, None)
        self._epochs = epoch_configs[-1].epoch + 1

    # --- Input ------------------------------------------------------------------------------------

    def contact(self, author: AuthorId, now_ms: int) -> None:
        """Record that a message has just arrived from the given node."""
        self._contact_ms[author] = now_ms

    def earlier_contact(self, author: AuthorId, at_ms: int) -> None:
        """Record that the given node was in contact at ``at_ms``, unless a later contact is known."""
        self._contact_ms[author] = max(at_ms, self._contact_ms.get(author, 0))

    def take_freeze(self, status: FreezeStatus, now_ms: int) -> None:
        """Record an actuator's freeze state."""
        self.contact(status.author, now_ms)
        self._freezes[status.author] = status, now_ms

    def take_info(self, info: NodeInfo, now_ms: int) -> None:
        """Record a node's software version and how it controls its services."""
        self.contact(info.author, now_ms)
        if info != self._infos.get(info.author) and info.author != ACTUATOR:
            self._infos[info.author] = info
            self.take_bindings(self._node_of(info.author), dict(_decode(info.bindings)))

    def take_bindings(self, node: str, bindings: Mapping[str, Binding]) -> None:
        """Record how ``node`` controls its services."""
        self._bindings[node] = bindings
        self._duplicates.forget_unbound(node, bindings)

    def take_services(self, author: AuthorId, status: FleetStatus, now_ms: int) -> None:
        """Record which services run on the given node, to detect copies left behind after a move."""
        node = "" if author == ENGINE else self._node_of(author)
        shared = [
            name
            for name, binding in self._bindings.get(node, {}).items()
            if not isinstance(binding, LocalBinding) or binding.is_in_cluster
        ]
        self._duplicates.observe(node, status, now_ms, shared)

    def _node_of(self, author: AuthorId) -> str:
        return self._node_by_author.get(author) or author

    # --- Output -----------------------------------------------------------------------------------

    def resources(self) -> dict[str, Binding]:
        """Return how each service is controlled (systemd unit, container and so on), where that is known."""
        found = dict(self._bindings.get("", {}))
        for spec in self._fleet.service:
            if spec.node:
                found.pop(spec.name, None)
                if (binding := self._bindings.get(spec.node, {}).get(spec.name)) is not None:
                    found[spec.name] = binding
        return found

    def actions(self) -> Iterator[UserAction]:
        """Yield the user-defined actions of all nodes, without any that this release cannot read."""
        for raw in (it for info in self._infos.values() for it in info.actions):
            with suppress(msgspec.DecodeError, RecursionError, UnicodeDecodeError):
                yield msgspec.json.decode(raw, type=UserAction)

    def active_freeze(self, now_ms: int) -> FreezeStatus | None:
        """Return the freeze that the actuators currently report, or None. The ledger may not have it yet.

        The actuator on the engine's host accepts every valid freeze, so its report is used if it is recent.
        """
        fresh = {
            name: it
            for name, (it, ms) in self._freezes.items()
            if now_ms - ms <= PARTITION_AFTER_MS
        }
        newest = fresh.get(ACTUATOR) or max(
            fresh.values(), key=lambda it: (it.counter, not it.frozen), default=None
        )
        return newest if newest is not None and newest.frozen else None

    def rows(
        self, now_ms: int, *, frozen: bool, bus_servers: Collection[str]
    ) -> dict[str, NodeRow]:
        """Return a UI status row for the engine's host and for each node.

        ``frozen`` says whether automation is frozen for the whole fleet.
        """
        own = NodeRow(
            ENGINE,
            NodeRole.ENGINE,
            reachable=True,
            last_contact_ms=now_ms // ROUND_TO_MS * ROUND_TO_MS,
            version=self._version,
            # Without nodes the actuator publishes nothing, and the ledger has the state.
            frozen=self._is_frozen(ACTUATOR) if len(self._actuators) > 1 else frozen,
            bus_server=True,
            services=self._services(""),
            duplicates=tuple(it.service for it in self._duplicates.on("")),
        )
        others = (self._row(it, now_ms, bus_server=it in bus_servers) for it in sorted(self._posts))
        return {row.name: row for row in (own, *others)}

    def _row(self, author: AuthorId, now_ms: int, *, bus_server: bool) -> NodeRow:
        if self._contact_ms.get(author, 0) > now_ms:  # The clock was set back.
            self._contact_ms[author] = now_ms
        info, contact_ms = self._infos.get(author), self._contact_ms.get(author, 0)
        is_monitor, node = (
            self._posts[author] is EnrolledRole.EXTERNAL_MONITOR,
            self._node_of(author),
        )
        return NodeRow(
            author,
            NodeRole.MONITOR if is_monitor else NodeRole.NODE,
            reachable=bool(contact_ms) and now_ms - contact_ms <= PARTITION_AFTER_MS,
            last_contact_ms=contact_ms // ROUND_TO_MS * ROUND_TO_MS,
            version=info.version if info is not None else "",
            frozen=self._is_frozen(author),
            bus_server=bus_server,
            services=self._services(node),
            duplicates=tuple(it.service for it in self._duplicates.on(node)),
        )

    def _is_frozen(self, author: AuthorId) -> bool | None:
        return self._freezes[author][0].frozen if author in self._freezes else None

    def _services(self, node: str) -> tuple[str, ...]:
        return tuple(str(it.name) for it in self._fleet.service if it.node == node)

    def notices(self, rows: Mapping[str, NodeRow], now_ms: int, *, frozen: bool) -> list[str]:
        """Return console notices about frozen nodes and about moved services still on their old node.

        ``frozen`` says whether automation is frozen for the whole fleet.
        """
        found = []
        if (freeze := self.active_freeze(now_ms)) is not None:
            with suppress(Malformed):
                if (author := submission_in(freeze.freeze).author) in self._actuators:
                    found.append(
                        f"frozen from node {node_name(author)}; to resume, run {COMMAND} unfreeze"
                    )
        for row in rows.values():
            if row.frozen in (None, frozen) or not row.reachable:
                self._agreed_ms[row.name] = now_ms
            elif now_ms - self._agreed_ms.setdefault(row.name, now_ms) > DIFFERS_AFTER_MS:
                state = "still frozen" if row.frozen else "not frozen"
                found.append(
                    f"{row.name} is {state}, unlike the rest of the fleet; run {COMMAND} doctor"
                )
        return [*found, *(f"{it.title}; {it.do}" for it in self._duplicate_problems())]

    def open_problems(self, now_ms: int) -> tuple[OpenProblem, ...]:
        """Return a problem to notify for each moved service still on its old node after ``NOTIFY_AFTER_MS``."""
        found = self._duplicate_problems()
        return tuple(it for it in found if now_ms - it.since_ms >= NOTIFY_AFTER_MS)

    def alarms(self, now_ms: int) -> tuple[EscalationAlarm, ...]:
        """Return an escalation alert for each moved service still on its old node after ``NOTIFY_AFTER_MS``."""
        return tuple(
            EscalationAlarm(
                it.key, "handed-over", it.title, service=ServiceName(it.fault), remedy=it.do
            )
            for it in self.open_problems(now_ms)
        )

    def _duplicate_problems(self) -> Iterator[OpenProblem]:
        for node in ("", *map(self._node_of, sorted(self._posts))):
            for it in self._duplicates.on(node):
                old, new = it.node or ENGINE, it.moved_to or ENGINE
                yield OpenProblem(
                    f"duplicate-{it.service}-{old}-{it.since_ms}",
                    f"duplicate {it.service} {old}",
                    f"{it.service} was moved to {new}, but a second copy runs on {old}",
                    NotificationStage.PEOPLE,
                    since_ms=it.since_ms,
                    is_own=True,
                    do=f"stop and disable it on {old}",
                    fault=it.service,
                )


def _decode(bindings: Mapping[str, bytes]) -> Iterator[tuple[str, Binding]]:
    """Decode a node's descriptions of how it controls each service, skipping invalid or unprintable ones."""
    for name, raw in bindings.items():
        with suppress(msgspec.DecodeError, RecursionError, UnicodeDecodeError):
            binding: Binding = _BINDING.decode(raw)
            if _is_printable(msgspec.to_builtins(binding)):
                yield name, binding


def _is_printable(value: object) -> bool:
    match value:
        case str():
            return "".join(value.split("\n")).replace("\t", "").isprintable()
        case dict():
            return all(map(_is_printable, [*value, *value.values()]))
        case list() | tuple():
            return all(map(_is_printable, value))
        case _:
            return True


_BINDING = msgspec.json.Decoder(Binding)
