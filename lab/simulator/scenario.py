"""Generation of a simulation's random faults from its seed.

The whole list of faults is generated before the run starts, so removing one does not change the
others. A failing run can therefore be reduced to the few faults that matter.
"""

import random

import msgspec

from engine.consensus.cluster.catalogues import FIRST, NEWEST, SECOND, Catalogue
from lab.simulator.adversary import AMNESIAC, ATTACKS

FAULT_PHASE_MS = 4000
REPLACEMENT_SHARE = 0.3
"""Fraction of seeds in which an agent gets a new key."""
NOTES = 6
"""Number of client submissions in addition to those that incidents cause."""
DELAYS = (5, 50, 400)
"""Choices for the maximum message delay in ms. One of them exceeds the resend interval."""


class Item(msgspec.Struct, frozen=True):
    """One fault or event of a scenario. Which fields apply depends on ``kind``."""

    at_ms: int
    kind: str
    """The kind of item.

    One of ``lie``, ``weather``, ``partition``, ``deaf``, ``mute``, ``crash``, ``faces``,
    ``trouble``, ``note``, ``freeze``, ``lose``, ``replace`` or ``upgrade``.
    """
    replica_indexes: tuple[int, ...] = ()
    """Indexes of the affected replicas."""
    lasts_ms: int = 0
    attack: str = ""
    """The name of the attack, for a ``lie`` item."""
    number: int = 0
    shares: tuple[float, ...] = ()
    """The fractions that the item uses.

    For ``weather``, the rates of loss, duplication and late delivery. For ``crash``, the fraction
    of a write that reaches the disk.
    """

    def in_words(self) -> str:
        """Return a one-line description with the item's time, kind and affected agents."""
        whom = ", ".join(f"agent-{index}" for index in self.replica_indexes)
        rest = " ".join(it for it in (self.attack, whom and f"({whom})") if it)
        span = f" for {self.lasts_ms} ms" if self.lasts_ms else ""
        return f"{self.at_ms:5} ms  {self.kind} {rest}{span}".rstrip()


class Scenario(msgspec.Struct, frozen=True):
    """The generated faults and events for one seed and cluster size."""

    n: int
    f: int
    seed: int
    byzantine_agents: tuple[int, ...]
    items: tuple[Item, ...]

    def only(self, kept: frozenset[int]) -> Scenario:
        """Return a copy of the scenario with only the faults and events that have the given indexes."""
        items = tuple(item for index, item in enumerate(self.items) if index in kept)
        return msgspec.structs.replace(self, items=items)


def draw(n: int, f: int, seed: int, chance: random.Random) -> Scenario:
    """Generate the random faults and events for a simulation of ``n`` replicas.

    They are drawn from the given seeded random generator, which the simulation then continues to use.
    """
    byzantine_agents = tuple(
        sorted(chance.sample(range(n), chance.randrange(f + 1) or min(f, seed % 2)))
    )
    items: list[Item] = []
    for replica_index in byzantine_agents:
        items += _attack_items(replica_index, chance)
    items += (_network_conditions(chance) for _ in range(chance.randrange(1, 4)))
    items += (_split(n, chance) for _ in range(chance.randrange(1, 4)))
    items += (_crash(n, chance) for _ in range(chance.randrange(0, 4)))
    items += (Item(chance.randrange(2000), "trouble") for _ in range(1))
    items += (_note(n, number, chance) for number in range(1, NOTES + 1))
    items += _replacements(n, f, byzantine_agents, chance)
    if chance.random() < 0.15:
        items.append(Item(chance.randrange(2000), "freeze", lasts_ms=chance.randrange(200, 1500)))
    if initial_catalogue(seed) is not NEWEST:
        items.append(Item(seed * 37 % 2000, "upgrade"))
    return Scenario(n, f, seed, byzantine_agents, tuple(items))


def initial_catalogue(seed: int) -> Catalogue:
    """Return the action catalog, and with it the log format, that the simulation ``seed`` starts with.

    Even seeds start with an older format and upgrade during the run.
    """
    return {0: FIRST, 2: SECOND}.get(seed % 4, NEWEST)


def _replacements(
    n: int, f: int, byzantine_agents: tuple[int, ...], chance: random.Random
) -> list[Item]:
    """Randomly decide whether an agent's key is replaced, and return the scenario items for it.

    The agent may be honest, Byzantine, or one that loses its disk first.
    """
    if chance.random() >= REPLACEMENT_SHARE:
        return []
    at_ms, replica_index = chance.randrange(2500), chance.randrange(n)
    if byzantine_agents and chance.random() < 0.5:
        replica_index = chance.choice(byzantine_agents)
    # A lost disk counts toward f, because a replica that forgot its votes must not vote again.
    loses = (
        len(byzantine_agents) < f
        and replica_index not in byzantine_agents
        and chance.random() < 0.7
    )
    found = [Item(at_ms, "replace", (replica_index,), attack="lost" if loses else "")]
    if loses:
        found.append(Item(chance.randrange(at_ms + 1), "lose", (replica_index,)))
    return found


def _attack_items(replica_index: int, chance: random.Random) -> list[Item]:
    attacks = chance.sample(ATTACKS, chance.choice((1, 1, 2, 3)))
    found = [
        Item(chance.choice((0, 0, 1000)), "lie", (replica_index,), attack=attack)
        for attack in attacks
    ]
    if AMNESIAC in attacks:
        found += (_crash_of(replica_index, chance) for _ in range(2))
    found += (
        Item(
            chance.randrange(FAULT_PHASE_MS),
            "faces",
            (replica_index,),
            number=chance.randrange(1 << 16),
        )
        for _ in range(chance.randrange(2))
    )
    return found


def _network_conditions(chance: random.Random) -> Item:
    return Item(
        chance.randrange(FAULT_PHASE_MS), "weather", number=chance.choice(DELAYS),
        shares=(
            chance.choice((0.0, 0.0, 0.1, 0.3)),
            chance.choice((0.0, 0.2)),
            chance.choice((0.0, 0.0, 0.05)),
        ),
    )  # fmt: skip


def _split(n: int, chance: random.Random) -> Item:
    kind = chance.choice(("partition", "partition", "deaf", "mute"))
    # Isolate a group or a single replica. An isolated primary is the most revealing case.
    size = chance.choice((1, chance.randrange(1, n)))
    group = tuple(sorted(chance.sample(range(n), size)))
    return Item(chance.randrange(FAULT_PHASE_MS), kind, group, lasts_ms=chance.randrange(200, 2500))


def _crash(n: int, chance: random.Random) -> Item:
    return _crash_of(chance.randrange(n), chance)


def _crash_of(replica_index: int, chance: random.Random) -> Item:
    return Item(
        chance.randrange(FAULT_PHASE_MS), "crash", (replica_index,), lasts_ms=chance.randrange(50, 2000),
        number=chance.randrange(5), shares=(chance.random(),),
    )  # fmt: skip


def _note(n: int, number: int, chance: random.Random) -> Item:
    size = chance.randrange(1, n + 1)
    chosen = tuple(sorted(chance.sample(range(n), size)))
    return Item(chance.randrange(FAULT_PHASE_MS), "note", chosen, number=number)
