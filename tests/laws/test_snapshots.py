"""Starting from a snapshot gives the same state as replaying the whole log."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.consensus.ledger.replay import Replay
from engine.core.types import LedgerEntry
from engine.reports.incidents.views.timelines import IncidentTimelines
from tests.cluster_harness import AGENTS, OPERATOR, ClusterHarness
from tests.laws.test_state_machine_laws import arbitrary, play
from tests.unit.consensus.ledger.chronicle import Chronicle
from tests.unit.consensus.ledger.ledger_writer import Notary


class Restarted:
    """A replay that is saved and restored after each entry."""

    def __init__(self, harness: ClusterHarness) -> None:
        self.harness = harness
        self.replay, self.story = self.begin()

    def begin(self) -> tuple[Replay, IncidentTimelines]:
        council = self.harness.new_council()
        return Replay(council), IncidentTimelines(council)

    def restart(self) -> None:
        kept, told = self.replay.state(), self.story.state()
        self.replay, self.story = self.begin()
        self.replay.resume(kept)
        self.story.resume(told)


def check(harness: ClusterHarness, entries: list[LedgerEntry]) -> Restarted:
    whole, parted = Restarted(harness), Restarted(harness)
    for entry in entries:
        happenings = whole.replay.apply(entry)
        assert parted.replay.apply(entry) == happenings
        for it in (whole, parted):
            it.story.ordered(entry, happenings, entry.sequence_number)
        assert parted.replay.state() == whole.replay.state()
        assert parted.story.state() == whole.story.state()
        parted.restart()
    council = whole.replay.council
    assert parted.replay.council.digest() == council.digest()
    assert parted.replay.council.constitutions == council.constitutions
    assert parted.replay.council.law == council.law
    assert parted.replay.epochs.head == whole.replay.epochs.head
    return parted


def entries_of(harness: ClusterHarness) -> list[LedgerEntry]:
    with TemporaryDirectory() as folder:
        return Notary(harness, Path(folder) / "n").entries


@settings(max_examples=25, deadline=None)
@given(st.integers(0, 1 << 32), st.integers(0, 80))
def test_a_restart_at_any_point_changes_nothing(seed: int, lines: int) -> None:
    harness = play(seed, lines)
    harness.genesis = harness.council.constitutions[0]

    check(harness, entries_of(harness))


@settings(max_examples=25, deadline=None)
@given(st.lists(st.tuples(st.sampled_from((*AGENTS, OPERATOR)), arbitrary), max_size=20))
def test_any_state_can_be_saved_in_a_snapshot(script: list) -> None:
    harness = ClusterHarness(probe=True)
    harness.open()
    for author, operation in script:
        harness.say(author, operation)

    check(harness, entries_of(harness))


def test_a_restart_around_a_new_epoch_changes_nothing(tmp_path: Path) -> None:
    chronicle = Chronicle(tmp_path)

    parted = check(chronicle.harness, chronicle.entries)

    assert parted.replay.council.genesis.epoch == 1


SUM_IN_A_PROCESS = """
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import digest_of_state
from tests.laws.test_state_machine_laws import play
from tests.laws.test_snapshots import entries_of
harness = play(7, 60)
replay = Replay(harness.new_council())
for entry in entries_of(harness):
    replay.apply(entry)
print(digest_of_state(replay.state()).hex())
"""


def test_agents_compute_the_same_digest_under_every_hash_seed() -> None:
    digests = {
        subprocess.run(
            [sys.executable, "-c", SUM_IN_A_PROCESS],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": "."},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("0", "1", "4711")
    }

    assert len(digests) == 1
