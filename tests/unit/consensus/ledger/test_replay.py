"""Replay of batches into the state machine. A repeated submission is applied once."""

from pathlib import Path

from engine.consensus.ledger.replay import Replay
from engine.core.types import AutomationFrozen
from tests.court import DETECTION, OPERATOR, Court, restart
from tests.unit.consensus.ledger.notary import Notary


def resolved_incident() -> Court:
    court = Court()
    court.run_to_acted(restart())
    court.recover()
    return court


def test_a_replay_reaches_the_same_state_as_the_original(tmp_path: Path) -> None:
    court = resolved_incident()
    notary = Notary(court, tmp_path)
    replay = Replay(court.new_council())

    happenings = [one for entry in notary.entries for one in replay.apply(entry)]

    assert replay.council.digest() == court.council.digest()
    assert "closed" in {one.kind for one in happenings}


def test_a_repeated_submission_is_applied_once(tmp_path: Path) -> None:
    court = resolved_incident()
    notary = Notary(court, tmp_path)
    replay = Replay(court.new_council())
    batches = [entry.batch for entry in notary.entries]
    repeated = (*batches[0], *batches[1], *batches[0])

    first = replay.apply(notary.entry(1, *repeated))
    again = replay.apply(notary.entry(2, *batches[1], *batches[0]))

    assert [one.kind for one in first].count("opened") == 1
    assert again == []


def test_a_null_batch_has_no_effect(tmp_path: Path) -> None:
    court = Court()

    assert Replay(court.new_council()).apply(Notary(court, tmp_path).entry(1)) == []


def test_counters_are_those_of_the_log(tmp_path: Path) -> None:
    court = resolved_incident()
    court.say(OPERATOR, AutomationFrozen(court.command()))
    replay = Replay(court.new_council())
    assert replay.newest_counter(DETECTION) == 0

    for entry in Notary(court, tmp_path).entries:
        replay.apply(entry)

    own = [submission.counter for _, submission, _ in court.log if submission.author == DETECTION]
    assert replay.newest_counter(DETECTION) == max(own)
    assert replay.holds(DETECTION, own[0])
    assert not replay.holds(DETECTION, max(own) + 1)
    assert replay.council.frozen
