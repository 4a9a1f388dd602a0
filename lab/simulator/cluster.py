"""A simulated cluster in one thread. One seed determines every delay, loss, crash and attack."""

import random
from collections.abc import Callable
from functools import partial

from engine.consensus.cluster.catalogues import NEWEST, Catalogue
from engine.consensus.effects import Receive, Submit, Tick
from engine.consensus.settings import ConsensusSettings
from engine.core.types import AgentId
from lab.simulator.adversary import TWINS, SimulatedAttacker
from lab.simulator.checker import Checker
from lab.simulator.event_queue import VirtualEventQueue
from lab.simulator.members import Members
from lab.simulator.network import Network
from lab.simulator.node import Node
from lab.simulator.trace import Tracer

SETTINGS = ConsensusSettings(checkpoint_period=8, in_flight=4, batch_submissions=4)
TICK_MS = 50


class SimulatedCluster:
    """``n`` nodes, a network and a clock, all driven by one ``random.Random``."""

    def __init__(
        self, n: int, f: int, seed: int, *,
        byzantine_count: int = 0, quorum: int | None = None, settings: ConsensusSettings = SETTINGS,
        chance: random.Random | None = None, tracer: Tracer | None = None,
        catalogue: Catalogue = NEWEST,
    ) -> None:  # fmt: skip
        self.random = chance or random.Random(seed)
        self.members = Members(n, f, catalogue=catalogue)
        self.settings = settings
        self.quorum = quorum
        self.network = Network()
        self.checker = Checker(self.members, settings, quorum)
        self.tracer = tracer or Tracer()
        self.marks: set[str] = set()
        self._agenda = VirtualEventQueue(now_ms=1_000_000)
        self.at = self._agenda.at
        """Schedules an action after a delay in milliseconds."""
        self.on_tick: Callable[[Node], None] = lambda _: None
        """A callback that runs the agent's logic on a node at each tick."""
        self._twinned = False
        """Whether any key is used by two nodes."""
        self.ghosts: list[Node] = []
        """Nodes whose key was replaced but that keep running."""
        self.nodes: dict[AgentId, list[Node]] = {it: [Node(self, it)] for it in self.members.ids}
        for agent in self.random.sample(self.members.ids, byzantine_count):
            self.make_byzantine(agent, TWINS)
        self._waiting: list[Node] = []
        """All successor nodes that were ever created."""
        self.sides = {agent: self.random.randrange(2) for agent in self.members.ids}
        for twins in self.nodes.values():
            self._begin(twins[0])

    def _begin(self, node: Node) -> None:
        self.at(self.random.randrange(TICK_MS), partial(self._tick, node))

    def make_byzantine(self, agent: AgentId, attack: str) -> SimulatedAttacker:
        """Make ``agent`` Byzantine and add the given attack to its behavior."""
        self.checker.byzantine.add(agent)
        first = self.nodes[agent][0]
        if first.attacker is None:
            first.attacker = SimulatedAttacker(self.members, agent, self.random)
        first.attacker.attacks.add(attack)
        if attack == TWINS and len(self.nodes[agent]) == 1:
            twin = Node(self, agent, side=1)
            self.nodes[agent].append(twin)
            self._twinned = True
            self._begin(twin)
        return first.attacker

    def mark(self, what: str) -> None:
        """Record that a situation, such as a view change, occurred, for the simulation's coverage statistics."""
        self.marks.add(what)

    def all_nodes(self) -> list[Node]:
        """Return all simulated nodes, including the duplicates (twins) that Byzantine agents run."""
        return [node for twins in self.nodes.values() for node in twins]

    def honest(self) -> list[Node]:
        """Return the nodes that are not Byzantine, whose logs must agree."""
        return [twins[0] for twins in self.nodes.values() if twins[0].honest]

    def succeed(self, agent: AgentId) -> Node:
        """Start a node with a new key to replace ``agent``, and return it.

        The new node only copies the log until its key becomes active.
        """
        successor = Node(self, agent, key_version=len(self._waiting) + 1)
        self._waiting.append(successor)
        self.at(TICK_MS, partial(self._wait, successor))
        return successor

    def _wait(self, successor: Node) -> None:
        if successor.lost:
            return
        alive = [node for node in self.honest() if node.replica is not None]
        if alive:
            successor.follow(self.random.choice(alive))
        if successor.replica is None:
            self.at(TICK_MS, partial(self._wait, successor))
            return
        self.ghosts += self.nodes[successor.agent]
        self.nodes[successor.agent] = [successor]
        self._begin(successor)

    # --- time --------------------------------------------------------------------------------

    @property
    def now_ms(self) -> int:
        """The current virtual time in milliseconds."""
        return self._agenda.now_ms

    def _tick(self, node: Node) -> None:
        node.step(Tick(self.now_ms))
        if node.attacker is not None and node.replica is not None:
            node.attacker.keep_up(node.replica.epoch_config)
            self._noise(node, node.attacker)
        self.on_tick(node)
        self.at(TICK_MS, partial(self._tick, node))

    def _noise(self, node: Node, attacker: SimulatedAttacker) -> None:
        if node.replica is not None and attacker.attacks:
            view, number = node.replica.view, node.replica.executed
            for peer in self.members.ids:
                if peer != node.agent:
                    for frame in attacker.noise(peer, view, number):
                        self._carry(node, peer, frame, 0)

    def run(self, for_ms: int, until: Callable[[], bool] = lambda: False) -> bool:
        """Advance virtual time by up to ``for_ms``. Return True as soon as the given condition holds."""
        return self._agenda.run(for_ms, until, every_ms=TICK_MS)

    # --- messages ----------------------------------------------------------------------------

    def post(self, sender: Node, receiver: AgentId, frame: bytes) -> None:
        """Send a frame over the network, after applying the sender's attacks if it is Byzantine."""
        if sender.agent == receiver:
            return
        attacker = sender.attacker or (self._mates(sender)[0].attacker if sender.side else None)
        if attacker is None:
            self.checker.sent(sender.agent, frame, sender.person)
            self._carry(sender, receiver, frame, 0)
            return
        for delay_ms, altered in attacker.alter(receiver, frame):
            self.checker.submitted.update(attacker.made_up)
            attacker.made_up.clear()
            self.checker.sent(sender.agent, altered, sender.person)
            self._carry(sender, receiver, altered, delay_ms)

    def _carry(self, sender: Node, receiver: AgentId, frame: bytes, more_ms: int) -> None:
        network = self.network
        if (network.lost or network.cut) and not network.can_deliver(sender.agent, receiver):
            return
        event, now_ms = Receive(sender.agent, frame), self._agenda.now_ms
        for node in self.nodes[receiver]:
            if not self._twinned or self._faces(sender, node):
                for delay_ms in network.delays(self.random):
                    self.at(delay_ms + more_ms, partial(node.receive, event, now_ms))

    def _faces(self, sender: Node, receiver: Node) -> bool:
        # Each twin communicates with a different part of the cluster.
        twins = len(self._mates(sender)) > 1, len(self.nodes[receiver.agent]) > 1
        if twins == (True, False):
            return sender.side == self.sides[receiver.agent]
        if twins == (False, True):
            return receiver.side == self.sides[sender.agent] or self.random.random() < 0.5
        return True

    def _mates(self, node: Node) -> list[Node]:
        """Return the nodes that share the key of ``node``: itself and its duplicate (twin), if any.

        This also works after the key has been replaced.
        """
        now = self.nodes[node.agent]
        return now if node in now else [it for it in self.ghosts if it.person == node.person]

    def submit(self, submission: bytes, to: list[Node] | None = None) -> None:
        """Deliver a client's submission directly to the given nodes, or to all nodes by default."""
        self.checker.submitted.add(submission)
        for node in to or self.all_nodes():
            node.step(Submit(submission))

    def publish(self, author: Node, submission: bytes) -> None:
        """Deliver a submission to its author at once and to the other replicas over the network."""
        self.checker.submitted.add(submission)
        author.step(Submit(submission))
        for receiver in self.members.ids:
            if receiver != author.agent and self.network.can_deliver(author.agent, receiver):
                for node in self.nodes[receiver]:
                    for delay_ms in self.network.delays(self.random):
                        self.at(delay_ms, partial(node.step, Submit(submission)))

    # --- faults ------------------------------------------------------------------------------

    def crash(self, node: Node) -> None:
        """Kill a node immediately."""
        node.die()

    def restart(self, node: Node) -> None:
        """Restart a node from the bytes on its simulated disk."""
        node.restart()

    def heal(self) -> None:
        """Repair the network and restart crashed nodes. Byzantine agents stay Byzantine."""
        self.network = Network()
        for node in self.all_nodes():
            self.restart(node)
