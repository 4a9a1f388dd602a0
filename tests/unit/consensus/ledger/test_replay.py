"""Replay of batches into the state machine. A repeated submission is applied once."""

from pathlib import Path

from engine.consensus.ledger.replay import Replay
from engine.core.types import AutomationFrozen
from tests.cluster_harness import DETECTION, OPERATOR, ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary


def resolved_incident() -> ClusterHarness:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()
    return harness


def test_a_replay_reaches_the_same_state_as_the_original(tmp_path: Path) -> None:
    harness = resolved_incident()
    notary = Notary(harness, tmp_path)
    replay = Replay(harness.new_state_machine())

    events = [one for entry in notary.entries for one in replay.apply(entry)]

    assert replay.state_machine.digest() == harness.state_machine.digest()
    assert "closed" in {one.kind for one in events}


def test_a_repeated_submission_is_applied_once(tmp_path: Path) -> None:
    harness = resolved_incident()
    notary = Notary(harness, tmp_path)
    replay = Replay(harness.new_state_machine())
    batches = [entry.batch for entry in notary.entries]
    repeated = (*batches[0], *batches[1], *batches[0])

    first = replay.apply(notary.entry(1, *repeated))
    again = replay.apply(notary.entry(2, *batches[1], *batches[0]))

    assert [one.kind for one in first].count("opened") == 1
    assert again == []


def test_a_null_batch_has_no_effect(tmp_path: Path) -> None:
    harness = ClusterHarness()

    assert Replay(harness.new_state_machine()).apply(Notary(harness, tmp_path).entry(1)) == []


def test_counters_are_those_of_the_log(tmp_path: Path) -> None:
    harness = resolved_incident()
    harness.submit(OPERATOR, AutomationFrozen(harness.command()))
    replay = Replay(harness.new_state_machine())
    assert replay.newest_counter(DETECTION) == 0

    for entry in Notary(harness, tmp_path).entries:
        replay.apply(entry)

    own = [submission.counter for _, submission, _ in harness.log if submission.author == DETECTION]
    assert replay.newest_counter(DETECTION) == max(own)
    assert replay.holds(DETECTION, own[0])
    assert not replay.holds(DETECTION, max(own) + 1)
    assert replay.state_machine.frozen
