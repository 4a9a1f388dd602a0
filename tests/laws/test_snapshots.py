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
        self.replay, self.timelines = self.begin()

    def begin(self) -> tuple[Replay, IncidentTimelines]:
        state_machine = self.harness.new_state_machine()
        return Replay(state_machine), IncidentTimelines(state_machine)

    def restart(self) -> None:
        kept, timeline_state = self.replay.state(), self.timelines.state()
        self.replay, self.timelines = self.begin()
        self.replay.resume(kept)
        self.timelines.resume(timeline_state)


def check(harness: ClusterHarness, entries: list[LedgerEntry]) -> Restarted:
    whole, parted = Restarted(harness), Restarted(harness)
    for entry in entries:
        events = whole.replay.apply(entry)
        assert parted.replay.apply(entry) == events
        for it in (whole, parted):
            it.timelines.ordered(entry, events, entry.sequence_number)
        assert parted.replay.state() == whole.replay.state()
        assert parted.timelines.state() == whole.timelines.state()
        parted.restart()
    state_machine = whole.replay.state_machine
    assert parted.replay.state_machine.digest() == state_machine.digest()
    assert parted.replay.state_machine.epoch_configs == state_machine.epoch_configs
    assert parted.replay.state_machine.effective_policy == state_machine.effective_policy
    assert parted.replay.epochs.head == whole.replay.epochs.head
    return parted


def entries_of(harness: ClusterHarness) -> list[LedgerEntry]:
    with TemporaryDirectory() as directory:
        return Notary(harness, Path(directory) / "n").entries


@settings(max_examples=25, deadline=None)
@given(st.integers(0, 1 << 32), st.integers(0, 80))
def test_a_restart_at_any_point_changes_nothing(seed: int, lines: int) -> None:
    harness = play(seed, lines)
    harness.genesis = harness.state_machine.epoch_configs[0]

    check(harness, entries_of(harness))


@settings(max_examples=25, deadline=None)
@given(st.lists(st.tuples(st.sampled_from((*AGENTS, OPERATOR)), arbitrary), max_size=20))
def test_any_state_can_be_saved_in_a_snapshot(script: list) -> None:
    harness = ClusterHarness(probe=True)
    harness.open()
    for author, operation in script:
        harness.submit(author, operation)

    check(harness, entries_of(harness))


def test_a_restart_around_a_new_epoch_changes_nothing(tmp_path: Path) -> None:
    chronicle = Chronicle(tmp_path)

    parted = check(chronicle.harness, chronicle.entries)

    assert parted.replay.state_machine.genesis.epoch == 1


SUM_IN_A_PROCESS = """
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import digest_of_state
from tests.laws.test_state_machine_laws import play
from tests.laws.test_snapshots import entries_of
harness = play(7, 60)
replay = Replay(harness.new_state_machine())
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
