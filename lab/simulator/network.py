"""The simulated network: partitions, delays, loss and duplication from a seeded generator."""

import random
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from engine.core.types import AgentId


@dataclass
class Network:
    """The current fault settings of the simulated network."""

    delay_ms: tuple[int, int] = (1, 10)
    loss: float = 0.0
    duplication: float = 0.0
    late: float = 0.0
    """Fraction of messages that the network delivers a second time, seconds later."""
    cut: set[frozenset[AgentId]] = field(default_factory=set)
    """Pairs of agents that are partitioned from each other."""
    lost: Counter[tuple[AgentId, AgentId]] = field(default_factory=Counter)
    """For each (sender, receiver) pair, the number of active faults that drop its messages."""

    def can_deliver(self, sender: AgentId, receiver: AgentId) -> bool:
        """Check whether a message from ``sender`` can reach ``receiver``."""
        if self.lost and self.lost.get((sender, receiver), 0) > 0:
            return False
        return not self.cut or frozenset((sender, receiver)) not in self.cut

    def lose(self, pairs: Iterable[tuple[AgentId, AgentId]], change: int) -> None:
        """Start or stop dropping the messages of each (sender, receiver) pair in ``pairs``.

        ``change`` is 1 to start and -1 to stop.
        """
        for pair in pairs:
            self.lost[pair] += change

    def delays(self, chance: random.Random) -> Sequence[int]:
        """Return the delay of each delivered copy of a message. The result is empty if it is lost."""
        low, high = self.delay_ms
        span = high - low + 1
        if not (self.loss or self.duplication or self.late):
            return (low + int(chance.random() * span),)
        if self.loss and chance.random() < self.loss:
            return ()
        found = [low + int(chance.random() * span)]
        if self.duplication and chance.random() < self.duplication:
            found.append(low + int(chance.random() * span))
        if self.late and chance.random() < self.late:
            found.append(500 + int(chance.random() * 2500))
        return found
