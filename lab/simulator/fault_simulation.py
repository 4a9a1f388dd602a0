"""One seeded simulation of consensus: a phase of concurrent faults, then a recovery phase.

In the recovery phase, a quorum must decide all pending submissions.
"""

import random
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.epoch_config import amendments_of, claim
from engine.consensus.cluster.fleet_edits import Edits, edits_between
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import DRILL_RULES, Limits, PlanLifetimes
from engine.consensus.effects import Receive, Tick
from engine.consensus.messages import RelayPacket
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import encode
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AssessmentVerdict,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    CatalogueUpgraded,
    CommandId,
    EquivocationProven,
    FleetEdited,
    FleetReplaced,
    InvitationAccepted,
    MemberMoved,
    Operation,
    OperatorInvited,
    OperatorRole,
    PlanAssessed,
    PolicyChanged,
    ServiceDiscovered,
    ServiceName,
)
from engine.observe.fleet.manifest import ServiceSpec
from lab.simulator.adversary import FRAMING, TWO_ANSWERS
from lab.simulator.cluster import TICK_MS, SimulatedCluster
from lab.simulator.fleet import SimulatorFleet
from lab.simulator.members import MANIFEST, OPERATOR, HashSigner
from lab.simulator.network import Network
from lab.simulator.node import Node
from lab.simulator.outbox import Outbox
from lab.simulator.scenario import FAULT_PHASE_MS, Item, Scenario, draw, initial_catalogue
from lab.simulator.trace import Tracer
from lab.simulator.violation import Violation

if TYPE_CHECKING:
    from collections.abc import Callable

RECOVERY_TICKS = 800
"""Ticks within which a recovered quorum must decide everything.

This is 40 s, because a view change may have backed off to 2**5 timeouts.
"""
GUEST = AuthorId("guest")
NEWCOMER, GHOST = ServiceName("newcomer"), ServiceName("ghost")
"""A new service that all honest agents discover, and one that only Byzantine agents report."""
FINAL_COUNTER = 900
"""Counter of the submission that is sent at the start of the recovery phase."""
SETTINGS = ConsensusSettings(checkpoint_period=8, in_flight=4, batch_submissions=8)


class FaultSimulation:
    """One seeded simulation: random faults hit a consensus cluster, which must then recover.

    The faults last for ``FAULT_PHASE_MS``.
    """

    def __init__(
        self, n: int, f: int, seed: int, *,
        quorum: int | None = None, only: frozenset[int] | None = None, tracer: Tracer | None = None,
    ) -> None:  # fmt: skip
        self.random = random.Random(seed)
        self.drawn = draw(n, f, seed, self.random)
        self.scenario: Scenario = self.drawn if only is None else self.drawn.only(only)
        self.cluster = SimulatedCluster(
            n, f, seed, quorum=quorum, settings=SETTINGS, chance=self.random, tracer=tracer,
            catalogue=initial_catalogue(seed),
        )  # fmt: skip
        self.fleet = SimulatorFleet()
        members = self.cluster.members
        self.actuator = Outbox(members, ACTUATOR, members.actuator)
        self.operator = Outbox(members, OPERATOR, members.operator)
        self.calm_ticks = 0
        """Ticks that the recovered quorum needed to decide everything."""
        self._chosen: list[AgentId] = []
        self._cured = 0
        self._newcomer = False
        self._guest: Outbox | None = None
        self._reported_discoveries: set[tuple[AgentId, int]] = set()
        for replica_index in self.scenario.byzantine_agents:
            self.cluster.checker.byzantine.add(self._agent(replica_index))
        self.cluster.on_tick = self._agent_ticks

    def run(self) -> SimulatedCluster:
        """Run the fault phase and then the recovery phase.

        Raises:
            Violation: A safety or liveness property does not hold.
        """
        cluster = self.cluster
        for item in self.scenario.items:
            cluster.at(item.at_ms, partial(self._happen, item))
        cluster.run(FAULT_PHASE_MS)
        self._heal_a_quorum()
        began_ms = cluster.now_ms
        if not cluster.run(RECOVERY_TICKS * TICK_MS, until=self._all_decided):
            heads = {node.agent: node.head[0] for node in self._core}
            raise Violation(
                f"liveness: not all decided in {RECOVERY_TICKS} ticks without faults; {heads}"
            )
        self.calm_ticks = (cluster.now_ms - began_ms) // TICK_MS
        self._count()
        return cluster

    @property
    def _core(self) -> list[Node]:
        """The honest nodes that stay up in the recovery phase and must commit all pending submissions."""
        return [self.cluster.nodes[agent][0] for agent in self._chosen]

    @property
    def _epoch(self) -> int:
        """The configuration version (epoch) that simulated clients sign for: the latest in the agreed log."""
        return self.cluster.checker.reference.state_machine.genesis.epoch

    def _agent(self, replica_index: int) -> AgentId:
        return self.cluster.members.ids[replica_index]

    # --- recovery phase ---------------------------------------------------------------------------

    def _heal_a_quorum(self) -> None:
        """Repair the network and keep only a random quorum of the honest nodes running.

        Nodes in that quorum are restarted if they are down. All other honest nodes are crashed.
        """
        cluster = self.cluster
        honest = [node for node in cluster.honest() if not node.lost]
        quorum = cluster.members.genesis.quorum
        size = self.random.randrange(quorum, len(honest) + 1)
        chosen = sorted(self.random.sample(range(len(honest)), size))
        self._chosen = [honest[index].agent for index in chosen]
        cluster.network = Network()
        for node in honest:
            if node.agent in self._chosen:
                cluster.restart(node)
            else:
                cluster.crash(node)
        self.operator.put(FINAL_COUNTER, cluster.members.note(FINAL_COUNTER))

    def _all_decided(self) -> bool:
        reference = self.cluster.checker.reference
        if not reference.clients.knows((OPERATOR, FINAL_COUNTER)):
            return False
        core = self._core
        # Any epoch change must be complete, with all successors running.
        if reference.epochs.boundary is not None or any(
            node.replica is None or node.replica.epoch != self._epoch for node in core
        ):
            return False
        heads = {node.head for node in core}
        return len(heads) == 1 and not any(node.outbox.waiting for node in core)

    # --- agents, actuator and operator ------------------------------------------------------------

    def _agent_ticks(self, node: Node) -> None:
        cluster = self.cluster
        if node.replica is None or node.side:
            return
        if self._newcomer:
            self._report_discovery(node)
        for operation in node.planner.speak(node.state_machine, self.fleet, cluster.now_ms):
            if node.attacker is not None:
                self._lie(node, node.attacker.attacks, operation)
            else:
                node.outbox.write(operation)
        epoch = node.state_machine.genesis.epoch
        for frame in node.outbox.due(node.clients, cluster.now_ms, epoch):
            cluster.publish(node, frame)
        self._outsiders()

    def _lie(self, node: Node, attacks: set[str], operation: Operation) -> None:
        """Submit a Byzantine agent's operation, plus conflicting votes or false accusations."""
        node.outbox.write(operation)
        if TWO_ANSWERS in attacks and isinstance(operation, PlanAssessed):
            other = (
                AssessmentVerdict.ACCEPT
                if operation.verdict is AssessmentVerdict.REJECT
                else AssessmentVerdict.REJECT
            )
            node.outbox.write(
                PlanAssessed(
                    operation.incident, operation.proposal, other, operation.score_permille
                )
            )
        if (
            FRAMING in attacks
            and node.attacker is not None
            and len(node.attacker.received_frames) > 1
        ):
            victim = self.random.choice([it.agent for it in self.cluster.honest()])
            first, second = self.random.sample(list(node.attacker.received_frames), 2)
            node.outbox.write(
                EquivocationProven(victim, "double-prepare", first[:4096], second[:4096])
            )

    def _outsiders(self) -> None:
        cluster, reference = self.cluster, self.cluster.checker.reference
        for certificate in reference.certificates[self._cured :]:
            self._cured += 1
            acted = self.fleet.carry_out(certificate, reference, cluster.now_ms)
            if acted is not None:
                self.actuator.write(acted)
        self._guest_arrives()
        for outbox in filter(None, (self.actuator, self.operator, self._guest)):
            for frame in outbox.due(reference.clients, cluster.now_ms, self._epoch):
                cluster.submit(frame, [it for it in cluster.honest() if it.replica is not None])

    # --- scenario items ---------------------------------------------------------------------------

    def _happen(self, item: Item) -> None:
        events: dict[str, Callable[[Item], None]] = {
            "lie": self._lie_begins, "weather": self._weather, "partition": self._cut,
            "deaf": self._cut, "mute": self._cut, "crash": self._crash, "faces": self._faces,
            "trouble": self._break_fleet, "note": self._note, "freeze": self._freeze,
            "lose": self._lose, "replace": self._replace, "upgrade": self._upgrade,
        }  # fmt: skip
        events[item.kind](item)

    def _lie_begins(self, item: Item) -> None:
        agent = self._agent(item.replica_indexes[0])
        # If the agent was replaced before its attack starts, its successor stays honest.
        if self.cluster.nodes[agent][0].person == agent:
            self.cluster.make_byzantine(agent, item.attack)

    def _weather(self, item: Item) -> None:
        network = self.cluster.network
        network.delay_ms = (1, item.number)
        network.loss, network.duplication, network.late = item.shares

    def _pairs(self, item: Item) -> tuple[list[tuple[AgentId, AgentId]], ...]:
        ids = self.cluster.members.ids
        inside = [ids[index] for index in item.replica_indexes]
        outside = [agent for agent in ids if agent not in inside]
        to_them = [(other, one) for one in inside for other in outside]
        return to_them, [(one, other) for other, one in to_them]

    def _cut(self, item: Item) -> None:
        inbound, outbound = self._pairs(item)
        pairs = {"partition": inbound + outbound, "deaf": inbound, "mute": outbound}[item.kind]
        network = self.cluster.network
        network.lose(pairs, 1)
        self.cluster.at(item.lasts_ms, partial(network.lose, pairs, -1))

    def _crash(self, item: Item) -> None:
        """Crash a node partway through handling an event, or in the middle of a disk write."""
        node = self.cluster.nodes[self._agent(item.replica_indexes[0])][0]
        if node.replica is None:
            return
        # A relayed submission makes the node respond, so that it crashes with its votes partly
        # sent.
        note = self.cluster.members.submission(1000 + item.at_ms, epoch=self._epoch)
        self.cluster.checker.submitted.add(note)
        peer = self._agent((item.replica_indexes[0] + 1) % self.scenario.n)
        event = (
            Receive(peer, encode(RelayPacket((note,))))
            if item.number
            else Tick(self.cluster.now_ms)
        )
        node.die_in(event, item.number, item.shares[0])
        self.cluster.at(item.lasts_ms, partial(self.cluster.restart, node))

    def _faces(self, item: Item) -> None:
        """Change which peers receive which version of a Byzantine agent's messages."""
        agent = self._agent(item.replica_indexes[0])
        bits = [(item.number >> index) & 1 for index in range(self.scenario.n)]
        chosen = {self._agent(index) for index, bit in enumerate(bits) if bit}
        attacker = self.cluster.nodes[agent][0].attacker
        if attacker is not None:
            attacker.fooled = chosen
        self.cluster.sides = {it: int(it in chosen) for it in self.cluster.members.ids}

    def _break_fleet(self, _: Item) -> None:
        self.fleet.breaks(self.cluster.now_ms)

    def _note(self, item: Item) -> None:
        """Deliver a client's submission to a subset of the replicas."""
        cluster = self.cluster
        note = cluster.members.submission(item.number, epoch=self._epoch)
        alive = [cluster.nodes[self._agent(index)][0] for index in item.replica_indexes]
        cluster.submit(note, [node for node in alive if node.replica is not None] or alive[:1])

    def _freeze(self, item: Item) -> None:
        self.operator.write(AutomationFrozen(CommandId(f"freeze {item.at_ms}")))
        self.cluster.at(item.lasts_ms, partial(self._unfreeze, CommandId(f"thaw {item.at_ms}")))

    def _unfreeze(self, command: CommandId) -> None:
        self.operator.write(AutomationUnfrozen(command))

    def _lose(self, item: Item) -> None:
        """Destroy a node's disk, including its votes. The node must never vote again."""
        node = self.cluster.nodes[self._agent(item.replica_indexes[0])][0]
        node.lost = True
        self.cluster.crash(node)

    def _upgrade(self, item: Item) -> None:
        """Submit an operator's upgrade to the newest log format while faults are active."""
        command = CommandId(f"newest {item.at_ms}")
        self.operator.write(CatalogueUpgraded(command, encode(NEWEST)))

    def _replace(self, item: Item) -> None:
        """Start a replacement node for an agent, and submit the operator's command to change its key.

        In about half of the cases, a policy change is submitted too. The choice depends on the
        scenario item's time rather than on the random generator, so that later random values are
        unaffected.
        """
        reference = self.cluster.checker.reference
        agent = self._agent(item.replica_indexes[0])
        signer = self.cluster.succeed(agent).signer
        claimed = claim(agent, reference.state_machine.genesis, signer)
        command = CommandId(f"replace {item.at_ms}")
        self.operator.write(AgentKeyReplaced(command, agent, signer.public_key, claimed))
        if item.at_ms % 2:
            rules = replace(
                DRILL_RULES,
                limits=Limits(attempts=1 + item.at_ms % 5),
                plan_ttl=PlanLifetimes(auto_ms=30_000 + item.at_ms),
            )
            order = PolicyChanged(CommandId(f"configure {item.at_ms}"), rules.encoded)
            self.operator.write(order)
        self._change_config(item.at_ms)

    def _change_config(self, at_ms: int) -> None:
        """Submit further configuration changes, such as a new action catalog or a changed fleet.

        The time ``at_ms`` determines which of them are made.
        """
        if at_ms % 3:
            catalogue = replace(NEWEST, max_actions=1 + at_ms % 4)
            self.operator.write(CatalogueUpgraded(CommandId(f"upgrade {at_ms}"), encode(catalogue)))
        if at_ms % 5 < 3:
            third = ServiceSpec(ServiceName(f"third-{at_ms % 7}"), "http", "1.0.0")
            fleet = replace(MANIFEST, service=(*MANIFEST.service, third))
            self.operator.write(FleetReplaced(CommandId(f"arrange {at_ms}"), encode(fleet)))
        self._change_people(at_ms)
        self._newcomer = self._newcomer or at_ms % 2 == 0

    def _change_people(self, at_ms: int) -> None:
        """Submit the operations that log format 3 added.

        They move an agent to another node, edit the fleet concurrently with other changes, and
        invite a new operator.
        """
        members, epoch_config = (
            self.cluster.members,
            self.cluster.checker.reference.state_machine.genesis,
        )
        if at_ms % 2:
            away = self._agent(at_ms % members.genesis.n)
            self.operator.write(MemberMoved(CommandId(f"move {at_ms}"), away, "elsewhere"))
        edits = edits_between(MANIFEST, replace(MANIFEST, earns_trust=True))
        edited = encode(Edits(edits, encode(MANIFEST)))
        self.operator.write(FleetEdited(CommandId(f"edit {at_ms}"), edited))
        once = HashSigner(f"{members.name} guest".encode())
        held = claim(AgentId(GUEST), epoch_config, once)
        command = CommandId(f"invite {at_ms}")
        self.operator.write(
            OperatorInvited(command, GUEST, once.public_key, held, OperatorRole.ANSWER, at_ms)
        )
        self._guest = Outbox(members, GUEST, once)

    def _guest_arrives(self) -> None:
        """Make the invited operator accept the invitation, which replaces its one-time key."""
        guest, epoch_config = self._guest, self.cluster.checker.reference.state_machine.genesis
        if guest is None or GUEST not in amendments_of(epoch_config).invitations:
            return
        if not guest.waiting:
            own = HashSigner(f"{self.cluster.members.name} guest himself {self._epoch}".encode())
            held = claim(AgentId(GUEST), epoch_config, own)
            guest.write(InvitationAccepted(GUEST, own.public_key, held))

    def _report_discovery(self, node: Node) -> None:
        """Have the agent report a discovered service that is not in the fleet yet."""
        state_machine, epoch = node.state_machine, node.state_machine.genesis.epoch
        name = GHOST if node.attacker is not None else NEWCOMER
        discovery = (node.person, epoch)
        if (
            state_machine.effective_policy.format_version > 1
            and state_machine.manifest.spec(name) is None
            and discovery not in self._reported_discoveries
        ):
            self._reported_discoveries.add(discovery)
            node.outbox.write(ServiceDiscovered(name))

    # --- coverage ---------------------------------------------------------------------------------

    def _count(self) -> None:
        cluster = self.cluster
        if any(node.replica is not None and node.replica.view for node in cluster.honest()):
            cluster.mark("view change")
        if cluster.checker.equivocated:
            cluster.mark("equivocation")
        if cluster.checker.reference.state_machine.quarantined:
            cluster.mark("conviction")
        if self._epoch:
            cluster.mark("membership change")
        if cluster.checker.reference.certificates:
            cluster.mark("certificate")
        self._count_changes()

    def _count_changes(self) -> None:
        cluster = self.cluster
        state_machine = cluster.checker.reference.state_machine
        if state_machine.genesis.policy != cluster.members.genesis.policy:
            cluster.mark("policy change")
        if state_machine.effective_policy.catalogue != state_machine.bootstrap_policy.catalogue:
            cluster.mark("format change")
        if GUEST in state_machine.genesis.operators:
            cluster.mark("invitation accepted")
        if amendments_of(state_machine.genesis).nodes:
            cluster.mark("place")
        if state_machine.effective_policy.fleet != state_machine.bootstrap_policy.fleet:
            cluster.mark("fleet change")
        if state_machine.manifest.spec(NEWCOMER) is not None:
            cluster.mark("service joined")
        if state_machine.manifest.spec(GHOST) is not None:
            raise Violation("a service that only Byzantine agents reported joined the fleet")
