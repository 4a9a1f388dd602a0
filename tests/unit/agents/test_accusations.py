"""Proof of equivocation is submitted only while it can still get an agent quarantined."""

from pathlib import Path

import pytest

from engine.agents.planning.records.accusations import Accusations
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.replay import Replay
from engine.consensus.messages import Commit
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.types import AgentId, EquivocationProven
from tests.cluster_harness import (
    AGENTS,
    COMMUNICATION,
    DETECTION,
    MANIFEST,
    VERIFIER,
    ClusterHarness,
)
from tests.unit.consensus.ledger.chronicle import Chronicle


class Pressing:
    """One agent's pending accusations, and the two-epoch log that the agent follows."""

    def __init__(self, directory: Path) -> None:
        self.chronicle = Chronicle(directory)
        rules, genesis = ClusterHarness().rules, self.chronicle.genesis
        self.state_machine = IncidentStateMachine(
            genesis, rules, MANIFEST, VERIFIER, make_evidence_checker(VERIFIER)
        )
        self.replay = Replay(self.state_machine)
        self.charges = Accusations(self.replay)

    def begin_epoch(self) -> None:
        """Apply the log up to the epoch in which the fifth agent has a new key."""
        for entry in self.chronicle.entries:
            self.replay.apply(entry)
        self.charges.begin_epoch()

    def two_commits(self, culprit: AgentId, epoch: int = 0) -> EquivocationProven:
        """Return two conflicting votes for one log position, signed by ``culprit`` in ``epoch``."""
        cluster, index = self.chronicle.genesis.cluster, AGENTS.index(culprit)
        votes = (Commit(cluster, epoch, index, 0, 1, digest * 32) for digest in (b"a", b"b"))
        return EquivocationProven(culprit, "double-commit", *sorted(map(self._signed, votes)))

    def _signed(self, vote: Commit) -> bytes:
        return self.chronicle.sign(vote.replica, vote)


@pytest.fixture
def pressing(tmp_path: Path) -> Pressing:
    return Pressing(tmp_path)


def test_a_proof_is_submitted_once(pressing: Pressing) -> None:
    charge = pressing.two_commits(DETECTION)
    pressing.charges.bring(charge)
    assert pressing.charges.due() == [charge]

    pressing.charges.mark_submitted(charge)
    assert pressing.charges.due() == []

    pressing.charges.ordered(charge)
    assert pressing.charges.due() == []


def test_a_proof_against_a_replaced_key_is_dropped_when_the_new_epoch_begins(
    pressing: Pressing,
) -> None:
    kept = pressing.two_commits(DETECTION)
    pressing.charges.bring(kept)
    pressing.charges.bring(pressing.two_commits(COMMUNICATION))

    pressing.begin_epoch()

    assert pressing.charges.due() == [kept]


def test_a_proof_that_arrives_after_its_key_was_replaced_is_never_submitted(
    pressing: Pressing,
) -> None:
    """The findings of a step are reported only after its log entries have been applied."""
    pressing.begin_epoch()

    pressing.charges.bring(pressing.two_commits(COMMUNICATION))

    assert pressing.charges.due() == []


def test_an_equivocating_successor_is_accused_once_the_proof_against_its_predecessor_is_ordered(
    pressing: Pressing,
) -> None:
    old, new = (pressing.two_commits(COMMUNICATION, epoch) for epoch in (0, 1))
    pressing.charges.bring(old)
    pressing.charges.mark_submitted(old)
    pressing.begin_epoch()

    pressing.charges.bring(new)
    assert pressing.charges.due() == []
    pressing.charges.ordered(old)

    assert pressing.charges.due() == [new]
