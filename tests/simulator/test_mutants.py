"""The simulator catches deliberately broken versions of the consensus code."""

import pytest

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.messages import PrePrepare, ProposalPacket
from engine.consensus.ordering import NormalCaseProtocol
from lab.simulator.fault_simulation import FaultSimulation
from lab.simulator.node import Node
from lab.simulator.violation import Violation
from tests.simulator.mutants import (
    MUTANTS,
    OWN_KILLERS,
    SEEDS,
    Killer,
    Mutant,
    applied,
)


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda it: it.name)
def test_a_mutant_is_killed(mutant: Mutant) -> None:
    with applied(mutant), pytest.raises((AssertionError, ReplicaDiverged, ValueError)):
        mutant.killer()


@pytest.mark.parametrize("killer", OWN_KILLERS, ids=lambda it: it.__name__)
def test_the_unmodified_core_passes_every_killer(killer: Killer) -> None:
    killer()


def test_there_are_at_least_twenty_mutants() -> None:
    assert len({mutant.name for mutant in MUTANTS}) >= 20


def _caught(first: int, quorum: int | None = None) -> str:
    """Return the result of storms, starting at the seed that originally caught the mutant."""
    for seed in range(first, first + SEEDS):
        try:
            FaultSimulation(5, 1, seed, quorum=quorum).run()
        except (Violation, ReplicaDiverged) as error:
            return str(error)
    return "survived"


def test_a_quorum_of_three_of_five_is_caught_by_storms() -> None:
    assert _caught(0, quorum=3) != "survived"


def test_losing_the_vote_log_is_caught_by_storms(monkeypatch: pytest.MonkeyPatch) -> None:
    start = Node.start

    def amnesia(node: Node) -> None:
        node.records = []
        start(node)

    monkeypatch.setattr(Node, "start", amnesia)

    assert "signed two different" in _caught(21)


def test_preparing_whatever_the_primary_sends_last_is_caught_by_storms(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    on_proposal = NormalCaseProtocol.on_proposal

    def gullible(
        ordering: NormalCaseProtocol, proposal: ProposalPacket, header: PrePrepare
    ) -> None:
        slot = ordering._state.slot(header.sequence_number)
        if slot is not None:
            slot.header = slot.first_header = None
            slot.own.pop("prepare", None)
        on_proposal(ordering, proposal, header)

    monkeypatch.setattr(NormalCaseProtocol, "on_proposal", gullible)

    assert "signed two different" in _caught(35)
